// Package clusterfile reads and edits cluster.toml, the file that names a cluster's machines and settings. It touches no machine.
//
// A node's settings come from three layers, and a later layer overrides an earlier one: the settings that are derived from the
// node's address, the table [settings], and the exceptions in the node's own table. A key in capitals is a variable of the node's
// environment. A relative path starts at the directory of cluster.toml, and names a file that is copied to /etc/syllecta on the
// node.
package clusterfile

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// Name is the name of the file, both on the nodes and on the operator's machine, where it lies next to the directory tls.
const Name = "cluster.toml"

const (
	// MaxNodes is the largest number of machines that a file or a command line may name.
	MaxNodes    = 64
	maxRevision = 1 << 30
)

// File is a valid cluster.toml. It is immutable.
type File struct {
	// Revision rises with each change that is applied to the nodes. A file with a lower revision than the nodes' copy has
	// missed a change.
	Revision int
	Nodes    []Node
	Shared   settings.Values

	document *tomlfile.Document
}

// Node is a table [[nodes]].
type Node struct {
	ID         string
	Login      string // the destination for ssh
	Address    string // the host name or IP address at which clients and the other nodes reach the machine
	Exceptions settings.Values
}

// Parse reads a file, and checks the settings of each node.
func Parse(text []byte) (*File, error) { return fromDocument(tomlfile.ParseSettings(text)) }

// fromDocument checks a document and returns it as a File. It passes err on, so that it can wrap a call that returns a
// document.
func fromDocument(document *tomlfile.Document, err error) (*File, error) {
	if err != nil {
		return nil, err
	}
	f := &File{document: document}
	if err := f.readTop(); err != nil {
		return nil, err
	}

	tables, _ := document.Values["nodes"].([]any)
	if len(tables) != len(f.nodeSections()) {
		return nil, errors.New("begin the table of each node with the line [[nodes]]")
	}
	if len(tables) == 0 {
		return nil, errors.New("no nodes are defined; add a [[nodes]] table with id and ssh for each node")
	}
	if len(tables) > MaxNodes {
		return nil, fmt.Errorf("too many nodes: %d (the limit is %d)", len(tables), MaxNodes)
	}

	for i, table := range tables {
		if err := f.readNode(table.(map[string]any)); err != nil {
			return nil, fmt.Errorf("the node on line %d: %w", f.nodeSections()[i].From+1, err)
		}
	}
	return f, nil
}

// readTop reads the revision and the shared settings.
func (f *File) readTop() (err error) {
	top := f.document.Values
	for _, key := range slices.Sorted(maps.Keys(top)) {
		if key != "revision" && key != "nodes" && key != "settings" {
			return fmt.Errorf("unknown top-level key %q; the file can contain only revision, [[nodes]] and [settings]", cli.Shorten(key))
		}
	}

	if given, ok := top["revision"]; ok {
		revision, isNumber := given.(int64)
		if !isNumber || revision < 0 || revision > maxRevision {
			return fmt.Errorf("revision must be a whole number from 0 to %d", maxRevision)
		}
		f.Revision = int(revision)
	}

	shared, isTable := top["settings"].(map[string]any)
	if !isTable && top["settings"] != nil {
		return errors.New("settings must be a TOML table; put them under the line [settings]")
	}
	f.Shared, err = readValues(shared, "[settings]")
	return err
}

// readNode checks one table [[nodes]], and appends it to f.Nodes.
func (f *File) readNode(table map[string]any) (err error) {
	table = maps.Clone(table)
	var n Node
	for key, field := range map[string]*string{"id": &n.ID, "ssh": &n.Login, "address": &n.Address} {
		if value, given := table[key]; given {
			*field = fmt.Sprint(value)
		}
		delete(table, key)
	}
	if !settings.IsName(n.ID) {
		return fmt.Errorf(`id must have 1 to 63 letters, digits, dots, dashes or underscores, as in id = "node1"; got %q`,
			cli.Shorten(n.ID))
	}

	named, valid := ParseMachine(n.Login)
	if !valid || named.ID != "" {
		return errors.New(`ssh must be [USER@]HOST, as in ssh = "admin@node1"; set any SSH port in ~/.ssh/config`)
	}
	n.Login = named.Login
	if n.Address == "" {
		n.Address = named.Address
	}
	if !IsHost(n.Address) {
		return fmt.Errorf("address must be a host name or an IP address, without a port; got %q", cli.Shorten(n.Address))
	}

	if n.Exceptions, err = readValues(table, "its table"); err != nil {
		return err
	}
	if err := f.checkNode(n); err != nil {
		return err
	}
	f.Nodes = append(f.Nodes, n)
	return nil
}

// checkNode checks a node's settings, and refuses an id or an address that an earlier node has.
func (f *File) checkNode(n Node) error {
	for _, other := range f.Nodes {
		if strings.EqualFold(other.ID, n.ID) {
			return fmt.Errorf("%s is listed twice", n.ID)
		}
		if strings.EqualFold(other.Address, n.Address) {
			return fmt.Errorf("%s has the same address as %s", n.ID, other.ID)
		}
	}
	if _, err := f.SettingsOf(n).Check(n.ID); err != nil {
		return err
	}

	localPaths := map[string]string{} // by the path on the node
	for _, local := range f.FilesOf(n) {
		if other, taken := localPaths[PathOnNode(local)]; taken && other != local {
			return fmt.Errorf("%s and %s would both be copied to %s; rename one", min(local, other), max(local, other), PathOnNode(local))
		}
		localPaths[PathOnNode(local)] = local
	}
	return nil
}

// Variables lists the environment variables that the file may set for a node. None of them is a secret.
var Variables = []string{
	"AWS_CONFIG_FILE", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_PROFILE", "AWS_REGION",
	"AWS_SHARED_CREDENTIALS_FILE", "SSL_CERT_DIR", "SSL_CERT_FILE",
}

// Owned lists the settings that `cluster up` sets itself, and that the file must not have. A node needs them only until it
// has the cluster's data.
var Owned = []string{"bootstrap", "bootstrap_expect", "join", "node_id"}

// readValues reads the settings and variables of a table.
func readValues(table map[string]any, name string) (settings.Values, error) {
	table = maps.Clone(table)
	variables := settings.Values{}
	for _, key := range slices.Sorted(maps.Keys(table)) {
		if key != strings.ToUpper(key) {
			continue
		}
		if !slices.Contains(Variables, key) {
			return nil, fmt.Errorf("%q is not allowed in %s; settings are in lower case, secrets belong in files, "+
				"and the supported environment variables are %s",
				cli.Shorten(key), name, strings.Join(Variables, ", "))
		}
		variables[key] = fmt.Sprint(table[key])
		delete(table, key)
	}

	values, err := settings.ValuesOf(table, name)
	if err != nil {
		return nil, err
	}
	maps.Copy(values, variables)

	for _, key := range slices.Sorted(maps.Keys(values)) {
		if err := checkValue(key, values.Get(key)); err != nil {
			return nil, fmt.Errorf("%s in %s: %w", key, name, err)
		}
	}
	return values, nil
}

// checkValue refuses values that a node would accept, but that are not allowed in this file.
func checkValue(key, value string) error {
	needsEscapes := strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || strings.ContainsRune("\"\\$`", r) })
	isRelative := value != "" && !path.IsAbs(value)
	isCopied := isRelative && NamesFile(key)
	switch {
	case slices.Contains(Owned, key):
		return errors.New("this setting is managed by cluster up; delete the line")
	case needsEscapes && (IsVariable(key) || isCopied):
		return errors.New("quotes, backslashes, $ and control characters are not allowed")
	case key == "callback_proxy" && hasPassword(value):
		return errors.New("this file must not contain secrets; move the password to a file, " +
			"and set callback_proxy_password_file to its path")
	case isRelative && strings.HasSuffix(key, "_dir"):
		return errors.New("it must be an absolute path on the node")
	case isCopied:
		return checkCopied(key, value)
	}
	return nil
}

func hasPassword(proxy string) bool {
	u, err := url.Parse(proxy)
	if err != nil {
		return false // the check of the settings refuses an invalid URL
	}
	_, has := u.User.Password()
	return has
}

// checkCopied checks the path of a local file that is to be copied to the nodes.
func checkCopied(key, local string) error {
	if !Copies(key) {
		return errors.New("cluster up writes this file itself, so the setting can only be an absolute path on the node")
	}
	if name := path.Base(local); IsReserved(name) {
		return fmt.Errorf("the file name %s is reserved; rename your file", name)
	}
	if strings.HasPrefix(local, "~") {
		return errors.New("~ is not supported; use a path relative to " + Name)
	}
	return nil
}

// IsReserved reports whether a file's name is taken on the nodes or in the operator's directory.
func IsReserved(name string) bool {
	_, inBundle := machine.SettingFor[name]
	others := []string{machine.Settings, machine.Upgraded, Name, "ca.key", "api-key", "cluster-id", "founders"}
	return inBundle || slices.Contains(others, name)
}

// IsVariable reports whether a key is one of Variables.
func IsVariable(key string) bool { return slices.Contains(Variables, key) }

// NamesFile reports whether the value of a key is the path of a file.
func NamesFile(key string) bool { return settings.NamesFile(key) || strings.HasSuffix(key, "_FILE") }

// Copies reports whether a key may name a local file that is copied to the nodes. `cluster up` writes some files itself: a
// node's bundle of certificates and secrets. Of those files, a local file can replace only the API's certificate and its
// key.
func Copies(key string) bool {
	isOwn := slices.Contains(slices.Collect(maps.Values(machine.SettingFor)), key)
	return NamesFile(key) && (!isOwn || strings.HasPrefix(key, "http_"))
}

// PathOnNode returns where a node has its copy of a file.
func PathOnNode(local string) string { return machine.ConfigDir + path.Base(local) }

// Text returns the file's content.
func (f *File) Text() []byte { return f.document.Text() }

// Node returns the node with an id.
func (f *File) Node(id string) (Node, bool) {
	if at := f.index(id); at >= 0 {
		return f.Nodes[at], true
	}
	return Node{}, false
}

func (f *File) index(id string) int {
	return slices.IndexFunc(f.Nodes, func(n Node) bool { return n.ID == id })
}

// given returns the shared settings, overridden by a node's exceptions. Relative paths still refer to the operator's
// machine.
func (f *File) given(n Node) settings.Values {
	values := settings.Values{}
	maps.Copy(values, f.Shared)
	maps.Copy(values, n.Exceptions)
	return values
}

// FilesOf returns the relative paths of the local files that are copied to a node. The map's keys are the settings and
// variables that name the files.
func (f *File) FilesOf(n Node) map[string]string {
	files := map[string]string{}
	values := f.given(n)
	for key := range values {
		if local := values.Get(key); NamesFile(key) && local != "" && !path.IsAbs(local) {
			files[key] = local
		}
	}
	return files
}

// SettingsOf returns all settings that a node is to have, except those in Owned. The node need not be in the file.
func (f *File) SettingsOf(n Node) settings.Values {
	given := f.given(n)
	values := machine.SettingsAt(n.Address, given)
	maps.Copy(values, given)
	for key, local := range f.FilesOf(n) {
		values[key] = PathOnNode(local)
	}
	return values
}

// Agrees reports whether two files have the same nodes and settings. The logins may differ, because each operator has their own.
func (f *File) Agrees(other *File) bool {
	if len(f.Nodes) != len(other.Nodes) {
		return false
	}
	for _, n := range f.Nodes {
		twin, found := other.Node(n.ID)
		if !found || len(f.SettingsOf(n).Differing(other.SettingsOf(twin))) > 0 {
			return false
		}
	}
	return true
}

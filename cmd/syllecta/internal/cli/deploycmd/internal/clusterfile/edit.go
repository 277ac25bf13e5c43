package clusterfile

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	topComment = `# The machines and the settings of a Syllecta cluster. After a change, run: syllecta cluster up
# This file holds no secret, so you can keep it in git. Each node has a copy in /etc/syllecta.

# cluster up raises this number with each change, and refuses a file that is older than the nodes' copy.
`
	nodesComment = `
# A table for each node. Add address = "…" if clients and the other nodes reach the machine under another name than ssh does.
# A setting in such a table is an exception for that node. Deleting a table removes no node: cluster up --remove does.
`
	settingsComment = `
# The settings of all nodes, which "syllecta manual reference/settings.md" explains. Keep this table last, so that you can append to it.
# A relative path names a file on this machine, which cluster up copies to the nodes. Examples:
#   default_ttl_seconds = "7d"
#   public_url = "https://syllecta.example.com"
#   backup_url = "s3://example-backups/production"
#   AWS_SHARED_CREDENTIALS_FILE = "tls/aws-credentials"
[settings]
`
)

// Existing is a node that is already set up, with all its settings. If a setting holds a relative path, that path names the
// operator's copy of the file, on the operator's machine.
type Existing struct {
	Node
	Settings settings.Values
}

// Import returns a new cluster file that describes existing nodes. The settings on which all nodes agree go into the shared
// table. The other settings go into each node's own table, as exceptions. The shared table comes last, so that a line which
// is appended to the file applies to all nodes.
func Import(nodes []Existing) (*File, error) {
	f := new(File)
	first := f.exceptionsOf(nodes[0])
	f.Shared = maps.Clone(first)
	for _, n := range nodes[1:] {
		own := new(File).exceptionsOf(n)
		maps.DeleteFunc(f.Shared, func(key, _ string) bool { return !first.Agrees(own, key) })
	}
	maps.DeleteFunc(f.Shared, func(key, _ string) bool { return belongsToOneNode(key) })

	var tables []string
	for _, n := range nodes {
		tables = append(tables, f.tableOf(n))
	}
	text := topComment + tomlfile.Statement("revision", 0) +
		nodesComment + strings.Join(tables, "\n") +
		settingsComment + statements(f.Shared)
	return Parse([]byte(text))
}

// belongsToOneNode reports whether a setting would be wrong for a node that joins later, even if all present nodes agree on it.
func belongsToOneNode(key string) bool {
	return strings.HasSuffix(key, "_advertise") || key == "non_voter"
}

// exceptionsOf returns the settings that a node's table needs, so that the file describes the node as it is.
func (f *File) exceptionsOf(n Existing) settings.Values {
	given := f.given(Node{})
	implied := machine.SettingsAt(n.Address, n.Settings)
	maps.Copy(implied, given)
	exceptions := settings.Values{}
	for _, key := range implied.Differing(n.Settings) {
		sameCopy := NamesFile(key) && !path.IsAbs(given.Get(key)) && PathOnNode(given.Get(key)) == n.Settings.Get(key)
		if !sameCopy && !slices.Contains(Owned, key) {
			exceptions[key] = n.Settings.Get(key)
		}
	}
	return exceptions
}

func (f *File) tableOf(n Existing) string {
	table := "[[nodes]]\n" + tomlfile.Statement("id", n.ID) + tomlfile.Statement("ssh", n.Login)
	if named, _ := ParseMachine(n.Login); named.Address != n.Address {
		table += tomlfile.Statement("address", n.Address)
	}
	return table + statements(f.exceptionsOf(n))
}

func statements(values settings.Values) string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(values)) {
		b.WriteString(tomlfile.Statement(key, values.Typed(key)))
	}
	return b.String()
}

func (f *File) nodeSections() []tomlfile.Section {
	return slices.DeleteFunc(f.document.Sections(), func(s tomlfile.Section) bool { return s.Name != "nodes" })
}

// With returns a file that also describes n. If a node has the same id or address, n replaces that node.
func (f *File) With(n Existing) (*File, error) {
	sections := f.nodeSections()
	isReplaced := func(other Node) bool { return other.ID == n.ID || strings.EqualFold(other.Address, n.Address) }
	if at := slices.IndexFunc(f.Nodes, isReplaced); at >= 0 {
		return fromDocument(f.document.Replace(sections[at].Lines, f.tableOf(n)))
	}
	end := sections[len(sections)-1].To
	return fromDocument(f.document.Replace(tomlfile.Lines{From: end, To: end}, "\n"+f.tableOf(n)))
}

// Without returns a file that lacks the table of a node.
func (f *File) Without(id string) (*File, error) {
	at := f.index(id)
	if at < 0 {
		return f, nil
	}
	table := f.nodeSections()[at].Lines
	lines := strings.Split(string(f.document.Strict), "\n")
	if table.To < len(lines) && lines[table.To] == "" {
		table.To++ // remove the empty line after the table, too
	}
	return fromDocument(f.document.Replace(table, ""))
}

// Renamed returns a file in which one of its nodes has a new id.
func (f *File) Renamed(id, newID string) (*File, error) {
	return fromDocument(f.document.Set(f.nodeSections()[f.index(id)], "id", newID))
}

// WithRevision returns the file with another revision.
func (f *File) WithRevision(revision int) (*File, error) {
	if revision == f.Revision {
		return f, nil
	}
	return fromDocument(f.document.Set(f.document.Sections()[0], "revision", revision))
}

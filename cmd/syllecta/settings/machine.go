package settings

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/durable"
	"github.com/syllecta/syllecta/internal/input"
)

const (
	// serviceVariable is set by the systemd unit. It turns on the defaults of a machine.
	serviceVariable = "SYLLECTA_SYSTEMD"
	// hostNameFile is the file of the data directory that has the host name from which the defaults were derived.
	hostNameFile = "host-name"
)

// machine has what the defaults of the systemd service depend on.
type machine struct {
	hostName func() (string, error)
	dataDir  string
	// upgraded is a file that the package creates when it replaces a unit whose variables won over the settings file.
	upgraded string
}

var thisMachine = machine{os.Hostname, "/var/lib/syllecta", "/etc/syllecta/upgraded"}

// fillIn adds the defaults of the systemd service to the given values. It returns the host name that it used.
func (m machine) fillIn(values map[string]given) (host string, err error) {
	if host, err = m.hostName(); err != nil {
		return "", fmt.Errorf("reading the host name: %w", err)
	}
	_, err = os.Lstat(m.upgraded)
	upgraded := err == nil
	set := func(key, value string) {
		switch had, isGiven := values[key]; {
		case !isGiven:
			values[key] = given{value: value, name: "the default of " + key}
		case had.inFile && upgraded:
			values[key] = given{value: value, name: m.upgraded}
		}
	}
	set("data_dir", m.dataDir)

	// The node itself reports a path that is wrong, or a directory that it cannot read.
	dir, _ := input.Path(values["data_dir"].value)
	id, _, _ := cluster.IdentityIn(dir)
	kept, _ := os.ReadFile(filepath.Join(dir, hostNameFile))
	former := strings.TrimSpace(string(kept))
	if had, isGiven := values["node_id"]; upgraded && (!isGiven || had.inFile) {
		former = cmp.Or(former, id) // the earlier unit took the host name as the id
	}
	if former != "" && strings.EqualFold(withoutDomain(former), withoutDomain(host)) {
		host = former
	}

	if id == "" && values["node_cert_file"].value == "" {
		id = host
	}
	set("node_id", id)
	set("http_advertise", host+":4000")
	set("raft_advertise", host+":4100")
	set("gossip_advertise", host+":4200")
	return host, nil
}

func withoutDomain(host string) string {
	name, _, _ := strings.Cut(host, ".")
	return name
}

// KeepHostName saves the host name from which the systemd service has derived its addresses, so that a new domain does not change them.
// For any other node it does nothing.
func (n *Node) KeepHostName() error {
	path := filepath.Join(n.Cluster.DataDir, hostNameFile)
	if kept, _ := os.ReadFile(path); n.hostName == "" || string(kept) == n.hostName+"\n" {
		return nil
	}
	return durable.Replace(path, func(f *os.File) error {
		_, err := f.WriteString(n.hostName + "\n")
		return err
	})
}

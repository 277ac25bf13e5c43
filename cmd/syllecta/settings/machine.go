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
	// serviceVariable is set by the systemd unit. It turns on the defaults that [machine.fillIn] adds.
	serviceVariable = "SYLLECTA_SYSTEMD"
	// hostNameFile, in the data directory, records the host name from which the defaults were derived.
	hostNameFile = "host-name"
)

// machine holds the inputs for the defaults of the systemd service.
type machine struct {
	hostName func() (string, error)
	dataDir  string
	// upgraded is the path of a marker file.
	//
	// An older version of the systemd unit set the node's id, directory and addresses in environment variables, which
	// overrode the settings file. The installation package creates the marker when it replaces such a unit. While the marker
	// exists, the defaults of fillIn override the settings file in the same way, so that the node keeps those values.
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
		had, isGiven := values[key]
		if !isGiven {
			values[key] = given{value: value, name: "the default of " + key}
		} else if had.inFile && upgraded {
			values[key] = given{value: value, name: m.upgraded}
		}
	}
	set("data_dir", m.dataDir)

	// Ignore errors here: the node itself reports a wrong path, or a directory that it cannot read.
	dir, _ := input.Path(values["data_dir"].value)
	id, _, _ := cluster.IdentityIn(dir)
	kept, _ := os.ReadFile(filepath.Join(dir, hostNameFile))

	// Keep the former host name if only its domain or its case has changed.
	former := strings.TrimSpace(string(kept))
	givenID, isGiven := values["node_id"]
	if upgraded && (!isGiven || givenID.inFile) {
		former = cmp.Or(former, id) // the older unit used the host name as the id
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

// KeepHostName saves the host name from which the systemd service has derived its addresses, so that a change of the
// machine's domain does not change those addresses. It does nothing for a node that is not run by that service.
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

package rollout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// change is what a machine needs to have the settings and files that the run wants. Making one changes nothing.
type change struct {
	host   *Host
	want   settings.Values
	keys   []string          // the settings that change
	files  map[string][]byte // the new content, by path; nil deletes a file
	copies []string          // the paths in files that the settings name

	restart   bool     // a running node must restart
	lines     []string // the differences, for people
	conflicts []string // what somebody else has changed, and this change would undo
}

func (c *change) isEmpty() bool { return len(c.files) == 0 && !c.restart }

// changeFor compares a machine, as it was last read, with what the run wants.
func (r *Rollout) changeFor(ctx context.Context, h *Host) (*change, error) {
	c := &change{host: h, want: r.wanted(h), files: map[string][]byte{}}
	c.keys = h.settings.Differing(c.want)
	for _, key := range c.keys {
		c.lines = append(c.lines, fmt.Sprintf("%s: %s → %s", key, h.settings.Shown(key), c.want.Shown(key)))
	}
	c.restart = len(withoutOwned(c.keys)) > 0
	if h.hasData && h.DataDir != c.want.Plain("data_dir") && slices.Contains(c.keys, "data_dir") {
		return nil, cli.Fail(cli.ExitConflict, fmt.Errorf("%s has its data in %s, and would start empty in %s; give it that data_dir, or "+
			"move it to the new directory with --replace %[1]s", h.ID, h.settings.Get("data_dir"), c.want.Get("data_dir")))
	}
	if r.applies {
		c.compareWithCopy()
		if err := r.addSecrets(ctx, c); err != nil {
			return nil, err
		}
	}
	if err := r.addCopies(ctx, c); err != nil {
		return nil, err
	}
	if err := c.editSettings(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w", h.Login, err)
	}
	return c, nil
}

// wanted returns the settings that a node is to have now.
func (r *Rollout) wanted(h *Host) settings.Values {
	if r.applies {
		want := r.file.SettingsOf(r.nodeOf(h))
		var peers []string
		for _, n := range r.file.Nodes {
			peers = append(peers, r.file.SettingsOf(n).Get("raft_advertise"))
		}
		r.setForming(h, want, peers)
		return want
	}
	// A command line changes only how a node finds its cluster, and gives a new node its variables. The bundle has its other settings.
	want := maps.Clone(h.settings)
	switch {
	case h.hasData && r.bootstrapping() && want.Get("gossip_addr") != "":
		delete(want, "bootstrap_expect")
	case !h.hasData && h.SetUp && r.Bootstrap:
		var peers []string
		for _, peer := range r.Hosts {
			peers = append(peers, peer.At.Raft)
		}
		r.setForming(h, want, peers)
	case !h.SetUp && r.file != nil:
		for key, value := range r.file.SettingsOf(r.nodeOf(h)) {
			if _, own := want[key]; !own && clusterfile.IsVariable(key) {
				want[key] = value
			}
		}
	}
	return want
}

// setForming sets how a node without data finds or creates its cluster.
func (r *Rollout) setForming(h *Host, want settings.Values, peers []string) {
	maps.DeleteFunc(want, func(key, _ string) bool { return slices.Contains(clusterfile.Owned, key) })
	founds := slices.Contains(r.founders, h.ID)
	if founds {
		want["bootstrap_expect"] = strconv.Itoa(len(r.founders))
	}
	foundsAlone := founds && len(r.founders) == 1
	if len(peers) > 1 && !foundsAlone {
		want["join"] = strings.Join(peers, ",")
	}
}

// compareWithCopy finds what has happened on the machine since the file was last applied to it. Without a copy, each setting that is
// not at its default counts as somebody else's.
func (c *change) compareWithCopy() {
	h := c.host
	applied := settings.Values{}
	if h.copy != nil {
		applied = h.copy.SettingsOf(nodeIn(h.copy, h))
		at := slices.IndexFunc(h.copy.Nodes, func(n clusterfile.Node) bool { return n.Address == h.Address })
		if at >= 0 && !h.hasData { // the machine has had another node
			applied = h.copy.SettingsOf(h.copy.Nodes[at])
		}
	}
	for _, key := range withoutOwned(c.keys) {
		if !asImported(h.settings).Agrees(applied, key) {
			c.conflicts = append(c.conflicts, fmt.Sprintf("%s has %s = %s", h.ID, key, h.settings.Shown(key)))
		}
	}
	// A node may not have restarted since somebody edited its settings, although the file agrees with them now.
	if pending := withoutOwned(applied.Differing(c.want)); h.copy != nil && !c.restart && len(pending) > 0 {
		c.restart = true
		c.lines = append(c.lines, "restarts for "+strings.Join(pending, ", "))
	}
}

// addCopies adds the files that cluster.toml names. A command line only gives a new node those that it lacks.
func (r *Rollout) addCopies(ctx context.Context, c *change) error {
	h := c.host
	if r.file == nil || (!r.applies && h.SetUp) {
		return nil
	}
	named := r.file.FilesOf(r.nodeOf(h))
	for _, key := range sortedKeys(named) {
		path := clusterfile.PathOnNode(named[key])
		present, err := h.file(ctx, path)
		if err != nil {
			return err
		}
		inUse := present != nil && h.hasData && h.settings.Get(key) == path
		content, err := readLocal(r.localPath(named[key]))
		if errors.Is(err, fs.ErrNotExist) && inUse {
			continue // the member is the truth
		}
		if err != nil {
			return cli.UsageErrorf("%s in %s: %w", key, r.FilePath, err)
		}
		if present != nil && (!r.applies || bytes.Equal(present, content)) {
			continue
		}
		if inUse { // nothing tells whether the operator's file is the newer or the older one
			c.conflicts = append(c.conflicts, fmt.Sprintf("%s has another %s than %s", h.ID, path, named[key]))
		}
		c.addCopy(path, content, "gets "+named[key])
		c.restart = true
	}
	return nil
}

func (c *change) addCopy(path string, content []byte, line string) {
	c.files[path] = append([]byte{}, content...) // an empty file is not a deleted one
	c.copies = append(c.copies, path)
	c.lines = append(c.lines, line)
}

// addSecrets adds the shared secrets that a member lacks, and replaces those that an empty machine has kept from earlier times.
func (r *Rollout) addSecrets(ctx context.Context, c *change) error {
	h := c.host
	for _, name := range sharedSecrets {
		path := pathOf(c.want, name)
		ours := r.keysForNodes(name)
		if path == "" || len(ours) == 0 {
			continue
		}
		content, err := h.file(ctx, path)
		if err != nil {
			return err
		}
		present := keysIn(name, textOf(content))
		want := secretFor(name, present, ours, h.hasData)
		if want.equal(present) {
			continue
		}
		if _, err := envelope.ParseKEKs(want.text()); name == machine.KEK && err != nil {
			return cli.UsageErrorf("the keys in %s and those of %s do not fit into one file: %w; move the lines of retired keys to another file",
				r.Dir.Path(name), h.ID, err)
		}
		if len(r.members()) == 0 && len(present) > 0 && name != machine.KEK { // without members, the directory may be the stale one
			c.conflicts = append(c.conflicts, fmt.Sprintf("%s has another %s than %s", h.ID, path, r.Dir.Path(name)))
		}
		c.addCopy(path, want.text(), "gets "+r.Dir.Path(name))
	}
	return nil
}

// secretFor returns what a machine's shared file is to have. No key of a kek is ever dropped, and a member keeps the key that it uses.
func secretFor(name string, present, ours keyList, isMember bool) keyList {
	switch {
	case name == machine.KEK && isMember:
		return present.with(ours...)
	case name == machine.KEK:
		return ours.with(present...)
	case isMember && len(present) > 0:
		return present
	}
	return ours
}

package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/fsm"
)

// difference is one thing that a run changes on some nodes.
type difference struct {
	Nodes []string `json:"nodes"`
	Text  string   `json:"text"`
}

func (r *Rollout) addDifference(id, text string) {
	at := slices.IndexFunc(r.differences, func(d difference) bool { return d.Text == text })
	if at < 0 {
		r.differences = append(r.differences, difference{[]string{id}, text})
	} else if !slices.Contains(r.differences[at].Nodes, id) {
		r.differences[at].Nodes = append(r.differences[at].Nodes, id)
	}
}

// review shows what this run of `cluster up` will change, and which settings it ignores. It refuses conflicting changes
// unless the operator has given --overwrite. It also refuses a package that is too old for the cluster's feature level, and
// a run that would raise the level above the limit in cluster.toml.
func (r *Rollout) review(ctx context.Context) error {
	// A run that replaces nodes calls review twice. The second call shows only the new differences.
	shown := len(r.differences)
	if err := r.reviewRemovals(); err != nil {
		return err
	}

	if r.needsNewCA() {
		for _, h := range r.Hosts {
			r.addDifference(h.ID, "gets certificates of a new CA, which every client then needs")
		}
	}

	var conflicts []string
	for _, h := range r.Hosts {
		c, err := r.changeFor(ctx, h)
		if err != nil {
			return err
		}
		conflicts = append(conflicts, c.conflicts...)
		for _, line := range r.linesFor(c) {
			r.addDifference(h.ID, line)
		}
	}

	if r.applies || r.DryRun {
		for _, d := range r.differences[shown:] {
			r.say("  ~ %s: %s", strings.Join(d.Nodes, ", "), d.Text)
		}
	}
	if err := r.noteIgnored(); err != nil {
		return err
	}
	if err := r.reviewLevel(); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}

	conflicts = append(conflicts, r.downgradeConflicts()...)
	if r.Overwrite && len(conflicts) > 0 {
		r.Term.Note("this run overwrites these changes: " + strings.Join(conflicts, ", "))
	}
	return r.refuseConflicts(conflicts)
}

// downgradeConflicts reports downgrades that look accidental. For example, an operator passes an old package in order to add
// a node, and that package would undo a colleague's upgrade of the other nodes.
//
// An operator who wants to be able to undo an upgrade sets max_feature_level, so that the cluster stays at a level that the
// old release supports. So a downgrade counts as intended only if that setting is present and the run adds no node.
func (r *Rollout) downgradeConflicts() (conflicts []string) {
	addsNodes := len(r.lost) > 0 || slices.ContainsFunc(r.Hosts, func(h *Host) bool { return h.joins })
	for _, h := range r.where(func(h *Host) bool { return h.packages.GoesBack }) {
		if addsNodes || r.wanted(h).Plain("max_feature_level") == "0" {
			conflicts = append(conflicts, h.ID+" has the newer package "+h.packages.Installed)
		}
	}
	return conflicts
}

func (r *Rollout) linesFor(c *change) (lines []string) {
	h := c.host
	switch {
	case h.joins:
		return []string{"joins the cluster"}
	case !h.hasData:
		return []string{"bootstraps an empty cluster"}
	case !h.wasServing:
		lines = append(lines, "starts")
	}
	if h.outdated {
		lines = append(lines, fmt.Sprintf("package: %s → %s", cmp.Or(h.packages.Installed, "(none)"), h.packages.Offered))
	}
	if reason := r.renewalReason(h); reason != "" {
		if err := r.Dir.CanSign(); err != nil && !r.Renew {
			r.Term.Note(fmt.Sprintf("%s keeps a certificate %s: %v", h.ID, reason, err))
		} else {
			lines = append(lines, "replaces a certificate "+reason)
		}
	}
	return append(lines, c.lines...)
}

// renewalReason says why a member needs a new certificate from the cluster's CA, or returns "".
func (r *Rollout) renewalReason(h *Host) string {
	o := r.orderFor(h)
	for _, name := range sortedKeys(KeyOf) {
		certs := h.certificates(name)
		if len(certs) == 0 || !h.signedByItsCA(certs[0]) {
			continue
		}
		cert := certs[0]
		public := HostOf(o.PublicURL)
		switch {
		case name == machine.HTTPCert && public != "" && cert.VerifyHostname(public) != nil:
			return "that lacks " + public
		case o.Renew || cert.NotAfter.Before(o.RenewUntil):
			return "that ends on " + cert.NotAfter.Format(time.DateOnly)
		}
	}
	return ""
}

// noteIgnored says which lines of the operator's files the run does not apply.
func (r *Rollout) noteIgnored() error {
	forNew, err := r.Dir.ForNewNodes()
	if err != nil {
		return cli.UsageErrorf("%w", err)
	}

	ofDirectory := map[string]bool{}
	ofFile := map[string]bool{}
	for _, h := range r.where(func(h *Host) bool { return h.SetUp || r.applies }) {
		want := r.wanted(h)
		for key := range forNew {
			if !want.Agrees(forNew, key) {
				ofDirectory[key] = true
			}
		}
		if r.file != nil && r.isInFile(h) {
			for _, key := range withoutOwned(want.Differing(r.file.SettingsOf(r.nodeOf(h)))) {
				ofFile[key] = true
			}
		}
	}

	if len(ofDirectory) > 0 {
		r.Term.Note(fmt.Sprintf("%s applies only to new machines on a command line, so the other nodes ignore its %s; move that to %s, "+
			"and run cluster up without machines", r.Dir.Path(machine.Settings), strings.Join(sortedKeys(ofDirectory), ", "), r.FilePath))
	}
	if len(ofFile) > 0 {
		r.Term.Note(fmt.Sprintf("the nodes differ from %s in %s; cluster up applies that file only without machines",
			r.FilePath, strings.Join(sortedKeys(ofFile), ", ")))
	}
	return nil
}

// reviewLevel warns if the run will raise the feature level, because that cannot be undone. It refuses a package that is too
// old for the cluster's level.
func (r *Rollout) reviewLevel() error {
	members := r.members()
	goesBack := slices.IndexFunc(r.Hosts, func(h *Host) bool { return h.packages.GoesBack })
	if r.view == nil {
		if goesBack >= 0 && len(members) > 0 {
			return fmt.Errorf("no member reports the feature level, so it is unknown whether %s can run",
				r.Hosts[goesBack].packages.Offered)
		}
		if slices.ContainsFunc(members, func(h *Host) bool { return h.outdated }) {
			r.Term.Note("this upgrade may raise the feature level, and the older release then no longer starts")
		}
		return nil
	}

	now := r.view.FeatureLevel
	if goesBack >= 0 && r.Hosts[goesBack].supportedLevel() < now {
		return fmt.Errorf("the cluster is at feature level %d, which %s does not know; see: syllecta manual UPGRADING.md",
			now, r.Hosts[goesBack].packages.Offered)
	}

	after := r.levelWith(r.wanted)
	if after <= now {
		return nil
	}
	settingsOfFile := func(h *Host) settings.Values { return r.file.SettingsOf(r.nodeOf(h)) }
	if r.file != nil && r.levelWith(settingsOfFile) < after {
		return fmt.Errorf("max_feature_level in %s holds the level only if the run applies that file; leave out the machines",
			r.FilePath)
	}
	r.Term.Note(fmt.Sprintf("this run raises the feature level from %d to %d, and older releases then no longer start; "+
		"to keep the way back, stop now, and set max_feature_level = %[1]d in %[3]s", now, after, r.FilePath))
	return nil
}

// levelWith returns the highest feature level that all members would allow after the run. It assumes that each host has the
// settings that settingsOf returns for it.
func (r *Rollout) levelWith(settingsOf func(*Host) settings.Values) uint32 {
	level := uint32(fsm.MaxFeatureLevel)
	for _, n := range r.view.Nodes {
		named := r.where(func(h *Host) bool { return h.ID == n.ID })
		switch {
		case slices.Contains(r.Remove, n.ID) || slices.Contains(r.Replace, n.ID):
			// A node that leaves does not limit the level.
		case len(named) > 0:
			level = min(level, named[0].supportedLevel())
			limit, _ := strconv.ParseUint(settingsOf(named[0]).Plain("max_feature_level"), 10, 32) // the settings are valid
			if limit > 0 {
				level = min(level, fsm.UsableLevel(uint32(limit)))
			}
		case n.NodeReport != nil:
			level = min(level, n.FeatureLevel)
		default: // the level cannot rise while a member has never responded
			return r.view.FeatureLevel
		}
	}
	return level
}

// supportedLevel returns the highest feature level that a machine will support after the run. If the machine reports no
// level, its release is 0.7.0, which supports level 7.
func (h *Host) supportedLevel() uint32 { return cmp.Or(h.FeatureLevel, fsm.Level7) }

func (r *Rollout) printDryRun() error {
	out := struct {
		DryRun      bool         `json:"dryRun"`
		Differences []difference `json:"differences"`
	}{true, cli.OrEmpty(r.differences)}
	return r.Term.Print(out, func() error {
		if len(r.differences) == 0 {
			return r.Term.Say("There is nothing to change.")
		}
		return r.Term.Say("Nothing was changed. Run the command without --dry-run to make these changes.")
	})
}

package rollout

import (
	"errors"
	"slices"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
)

// plan is what a run has decided to do. It contains a copy of its survey, in which the field `file` is cluster.toml
// as it should be after the run.
type plan struct {
	survey
	newest   *clusterfile.File // the copy with the highest revision that the survey has found, or nil
	founders []string          // the ids of the nodes that bootstrap the cluster; nil if the cluster exists
	makesCA  bool              // a rebuild replaces the directory's CA before the first action
	// offline lists the members that a rotation of the CA changes over ssh alone, because their API may not work.
	offline []*Host
	actions []action

	// The operator sees the differences and the notes even if the run is rejected.
	differences []difference
	notes       []string
	closing     error // the last message of a rotation, which may be an [advice]
	unfinished  bool  // the rotation leaves work for the operator, so closing is the command's error
}

// action is one part of a plan.
type action int

const (
	replaceLost action = iota
	startStopped
	removeUnhealthy
	prepareForNewNodes
	addNew
	updateSettings
	updateSoftware
	removeHealthy
	finishRun
	welcome

	addCA
	renewFromNextCA
	dropOldCAs
	rotateKEK
	finishKEK
	rotateGossipKey
	rotateAdminToken
	awaitAll
)

func (p *plan) note(text string) { p.notes = append(p.notes, text) }

// draftPlan makes the decisions that all commands share: it checks the machines, and chooses the file. Like all planning
// functions, it returns a plan even with an error.
func draftPlan(s survey) (*plan, error) {
	p := &plan{survey: s}
	if err := s.checkMachines(); err != nil {
		return p, p.blameStaleFile(err)
	}
	return p, p.compareFile()
}

// planUp decides what `cluster up` does.
func planUp(s survey) (*plan, error) {
	p, err := draftPlan(s)
	if err != nil {
		return p, err
	}
	if err := p.checkRenewable(); err != nil {
		return p, err
	}
	if err := p.chooseFounders(); err != nil {
		return p, err
	}
	if err := p.chooseJoiners(); err != nil {
		return p, err
	}
	p.makesCA = p.rebuilds() && p.dir.lacksCertificates
	if err := p.checkCertificates(); err != nil {
		if !p.DryRun {
			return p, err
		}
		p.note(err.Error())
	}
	if err := p.review(); err != nil || p.DryRun {
		return p, err
	}
	if err := p.checkCanSign(); err != nil {
		return p, err
	}

	if !p.applies {
		p.actions = []action{startStopped, prepareForNewNodes, updateSoftware, addNew, finishRun, welcome}
		return p, nil
	}
	// New nodes join before any node restarts, and healthy nodes are removed last. So the cluster has as many voters as
	// possible during each restart.
	//
	// A new release may raise the cluster's feature level, which rules out a downgrade. The setting max_feature_level
	// prevents that. So all nodes get their settings before the first node gets a new release. The limit is then in force
	// even if the run stops halfway.
	p.actions = []action{
		replaceLost, startStopped, removeUnhealthy, prepareForNewNodes, addNew,
		updateSettings, updateSoftware, removeHealthy, finishRun, welcome,
	}
	return p, nil
}

// chooseJoiners marks the machines whose nodes join the cluster, and checks them against its members. It marks copies
// of the hosts, so that the survey stays as it is.
func (p *plan) chooseJoiners() error {
	var marked []*Host
	for _, h := range p.Hosts {
		own := *h
		own.joins = h.ClusterID == "" && !slices.Contains(p.founders, h.ID)
		marked = append(marked, &own)
	}
	p.Hosts = marked
	if p.view == nil {
		return nil
	}
	return p.checkNew(p.view)
}

// chooseFounders decides which nodes bootstrap the cluster, if no cluster exists yet.
func (p *plan) chooseFounders() error {
	if len(p.members()) == 0 {
		for _, h := range p.Hosts {
			if !p.applies || p.file.SettingsOf(p.nodeOf(h)).Plain("non_voter") != "true" {
				p.founders = append(p.founders, h.ID)
			}
		}
		if err := CheckFounders(p.founders); err != nil {
			return err
		}
		if err := p.keepEarlierFounders(); err != nil {
			return err
		}
	}
	return nil
}

// CheckFounders refuses a number of nodes that cannot create a cluster.
func CheckFounders(ids []string) error {
	if len(ids) == 0 || len(ids) > cluster.MaxBootstrapExpect {
		return cli.UsageErrorf("a new cluster must start with at least one voter and at most %d nodes; add more nodes afterward",
			cluster.MaxBootstrapExpect)
	}
	return nil
}

// keepEarlierFounders continues an interrupted bootstrap. The number of founders must stay the same, because some machines
// already have that number in their settings. With --bootstrap the number may change, because the run then rewrites those
// settings.
func (p *plan) keepEarlierFounders() error {
	earlier := p.dir.founders
	begun := slices.ContainsFunc(p.Hosts, func(h *Host) bool { return h.SetUp })
	if p.Bootstrap || !begun || len(earlier) < 2 {
		return nil
	}
	if len(p.founders) < len(earlier) {
		return cli.UsageErrorf("the machines were set up to create a cluster of %d nodes; specify that many voters", len(earlier))
	}

	// Prefer the same founders as before. If one of them is missing, choose the same number of founders from the current
	// candidates.
	isMissing := func(id string) bool { return !slices.Contains(p.founders, id) }
	if !slices.ContainsFunc(earlier, isMissing) {
		p.founders = earlier
	}
	p.founders = p.founders[:len(earlier)]
	return nil
}

// fetchesFile reports whether a rejected run still saves the nodes' copy of cluster.toml. The advised command may
// need that file, and would otherwise send the operator back to this one.
func (p *plan) fetchesFile(rejection error) bool {
	_, advises := errors.AsType[advice](rejection)
	return advises && !p.DryRun && p.savedFile == nil && p.file != nil
}

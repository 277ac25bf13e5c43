package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

// removedGrace is how long a removed node keeps running, so that its /readyz can report the removal.
const removedGrace = 2 * time.Second

// removeServer removes a node from raft's configuration. The node learns of its removal from its log, or when it next
// pings or connects to a member.
func (m *membership) removeServer(ctx context.Context, id raft.ServerID) error {
	if _, known := m.roster.serverOf(id); !known {
		return nil
	}
	if err := settled(ctx, m.raft.RemoveServer(id, 0, changeTimeout)); err != nil {
		return m.changeError("removed from raft's configuration", id, err)
	}
	m.peers.forget(id)
	return nil
}

// noteRemoval handles a peer's claim that this node was removed. This node believes the leader of its own
// configuration, in the current term or a later one, unless a majority still treats it as a member. It also believes a
// majority of its voters: the leader may have joined while this node was down.
func (p *peers) noteRemoval(by raft.ServerID, term uint64, leading bool) {
	_, member := p.roster.serverOf(by)
	own := p.raft.CurrentTerm()
	if believed := member && leading && term >= own && !p.hearsQuorum(); !believed && len(p.saidRemoved()) <= len(p.roster.voters())/2 {
		p.log.Debug("ignored a peer that says this node was removed", "peer", by, "member", member,
			"leading", leading, "term", term, "ownTerm", own)
		return
	}
	p.roster.toldRemoved.Store(true)
}

// saidRemoved returns the voters that said recently that this node was removed. They tell it nothing else, so they
// count as gone otherwise.
func (p *peers) saidRemoved() (by []string) {
	for _, s := range p.roster.voters() {
		if h, ok := p.get(s.ID); ok && h.reply.Removed && time.Since(h.at) < peerFresh {
			by = append(by, string(s.ID))
		}
	}
	return by
}

// hearsQuorum reports whether a majority of the voters, this node included, responded recently and treats it as a
// member.
func (p *peers) hearsQuorum() bool {
	voters := p.roster.voters()
	heard := 0
	for _, s := range voters {
		h, ok := p.get(s.ID)
		if s.ID == p.roster.self || ok && h.fresh() && !h.reply.Removed {
			heard++
		}
	}
	return heard > len(voters)/2
}

// removal is the mark in the data directory of a removed node.
type removal struct {
	documentHead
	NodeID    string    `json:"nodeId"`
	ClusterID string    `json:"clusterId"`
	At        time.Time `json:"at"`
}

// refuseRemoved returns an error if the data directory belongs to a removed node.
func refuseRemoved(dir string) error {
	var mark removal
	err := readDocument(filepath.Join(dir, removedFile), &mark)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: %s, from cluster %s at %s; to use this machine again, empty %s and give the node a new id",
		ErrRemoved, mark.NodeID, mark.ClusterID, mark.At.UTC().Format(time.RFC3339), dir)
}

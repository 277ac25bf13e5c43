package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

// tryPorts tries the ways to and from each machine that is not yet a member. The members' health shows whether they reach each other.
func (r *Rollout) tryPorts(ctx context.Context, surveys map[*Host]*session) error {
	for _, from := range r.Hosts {
		_ = json.NewEncoder(surveys[from].in).Encode(r.trialFrom(from)) // receive reports why a survey has ended
	}
	var failures []string
	for _, h := range r.Hosts {
		var outcome machine.Outcome
		if err := surveys[h].receive(&outcome); err != nil {
			return err
		}
		for _, failure := range outcome.Failures {
			failures = append(failures, h.Address+" "+failure)
		}
	}
	if len(failures) > 0 {
		return cli.Fail(cli.ExitUnreachable, errors.New(strings.Join(failures, "; ")))
	}
	return ctx.Err()
}

func (r *Rollout) trialFrom(from *Host) machine.Trial {
	var trial machine.Trial
	if !from.SetUp {
		trial.Host = from.Address
	}
	for _, to := range r.Hosts {
		servesNewcomer := to.Serving && from.ClusterID == ""
		if to == from || !(to.Listens || servesNewcomer) {
			continue
		}
		if !to.Listens {
			for _, address := range []string{to.At.HTTP, to.At.Raft, to.At.Gossip} {
				trial.Peers = append(trial.Peers, machine.Peer{Network: "tcp", Address: address})
			}
			continue
		}
		held := to.heldAddresses()
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.HTTP, held.HTTP)...)
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.Raft, held.Raft)...)
		trial.Peers = append(trial.Peers, peerIfHeld("tcp", to.At.Gossip, held.Gossip)...)
		trial.Peers = append(trial.Peers, peerIfHeld("udp", to.At.Gossip, held.Gossip)...)
	}
	return trial
}

// heldAddresses returns the addresses at which the survey of an empty machine listens.
func (h *Host) heldAddresses() machine.Addresses {
	if h.SetUp {
		return addressesIn(h.settings)
	}
	return machine.AddressesOf(h.Address)
}

// peerIfHeld leaves out an address that the file has changed, because nothing listens there yet.
func peerIfHeld(network, address, held string) []machine.Peer {
	if address != held {
		return nil
	}
	return []machine.Peer{{Network: network, Address: address}}
}

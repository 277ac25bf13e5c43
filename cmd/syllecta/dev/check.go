package dev

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	checkScope = "self-check"
	// checkTTLSeconds is the TTL of the self-check's records.
	checkTTLSeconds = 600
)

// checkBody is the result that the self-check saves. It must come back byte for byte, including its spaces, the order of its
// fields, and all digits.
var checkBody = json.RawMessage(`{"status": "paid", "amount": 12.50, "id": 9007199254740993}`)

// selfCheck is the result of the checks that dev makes before it says that the cluster is ready.
type selfCheck struct {
	OK       bool           `json:"ok"`
	Record   recordCheck    `json:"record"`
	Failover *failoverCheck `json:"failover,omitempty"` // absent if there are too few nodes
}

type recordCheck struct {
	Scope        string `json:"scope"`
	Key          string `json:"key"`
	Fence        uint64 `json:"fence"`
	RetryAfterMs int64  `json:"retryAfterMs"` // in the response to a second client
}

type failoverCheck struct {
	Killed         string  `json:"killed"`
	Leader         string  `json:"leader"`
	GapSeconds     float64 `json:"gapSeconds"` // from the kill to the first acknowledged claim
	RecordKept     bool    `json:"recordKept"`
	RestartSeconds float64 `json:"restartSeconds"` // from the restart of the killed node until it was ready
}

// newClaim returns a claim of a new key.
func newClaim() types.Claim {
	return types.Claim{Scope: checkScope, Key: "order-" + rand.Text()[:8], TTLSeconds: checkTTLSeconds}
}

// selfCheck claims a record, saves a result and reads it back over HTTP, as the documentation describes. If the other nodes
// form a majority, it then kills the leader, and checks that the saved record survives.
func (d *cluster) selfCheck(ctx context.Context, apiKey string) (selfCheck, error) {
	record, err := checkRecord(ctx, connectTo(client.WithAPIKey(apiKey), d.nodes[0]))
	if err != nil {
		return selfCheck{}, err
	}
	d.checked("POST → locked (fence %d), again → in progress (retryAfterMs %d), PUT → saved, "+
		"again → cached, same bytes", record.Fence, record.RetryAfterMs)
	check := selfCheck{OK: true, Record: record}
	status, err := d.adminOf(d.nodes[0]).Cluster(ctx)
	if err != nil {
		return selfCheck{}, fmt.Errorf("counting the voters: %w", err)
	}
	// The user may have joined voters that dev does not run.
	survivorsAreMajority := len(d.nodes)-1 > status.Voters/2
	if !survivorsAreMajority {
		return check, nil
	}
	failover, err := d.checkFailover(ctx, apiKey, record)
	if err != nil {
		return selfCheck{}, err
	}
	check.Failover = &failover
	return check, nil
}

// checkRecord claims a record, finds it locked, saves the result and gets it back.
func checkRecord(ctx context.Context, c *client.Client) (recordCheck, error) {
	claim := newClaim()
	first, err := c.ClaimRecord(ctx, claim)
	if err != nil {
		return recordCheck{}, fmt.Errorf("first claim: %w", err)
	}
	if !first.Locked || first.Cached {
		return recordCheck{}, fmt.Errorf("first claim: got %+v, want the lock", first)
	}
	second, err := c.ClaimRecord(ctx, claim)
	if err != nil {
		return recordCheck{}, fmt.Errorf("second claim: %w", err)
	}
	if second.Locked || second.Cached || second.RetryAfterMs <= 0 {
		return recordCheck{}, fmt.Errorf("second claim: got %+v, want it in progress", second)
	}
	result := types.Completion{Scope: claim.Scope, Key: claim.Key, TTLSeconds: checkTTLSeconds, Body: checkBody}
	if _, err := c.CompleteRecord(ctx, result); err != nil {
		return recordCheck{}, fmt.Errorf("saving: %w", err)
	}
	third, err := c.ClaimRecord(ctx, claim)
	if err != nil {
		return recordCheck{}, fmt.Errorf("third claim: %w", err)
	}
	if err := holdsCheckBody(third.Record); err != nil {
		return recordCheck{}, fmt.Errorf("third claim: %w", err)
	}
	return recordCheck{Scope: claim.Scope, Key: claim.Key, Fence: first.Fence, RetryAfterMs: second.RetryAfterMs}, nil
}

// holdsCheckBody returns an error unless the saved result is checkBody. r is nil if no result is saved.
func holdsCheckBody(r *types.Record) error {
	if r == nil {
		return fmt.Errorf("got no saved result, want the body %s", checkBody)
	}
	if !bytes.Equal(r.Body, checkBody) {
		return fmt.Errorf("got the body %s, want the body %s", r.Body, checkBody)
	}
	return nil
}

// checkFailover kills the leader, waits for the others to acknowledge a claim, looks for the record saved before, and
// brings the killed node back.
func (d *cluster) checkFailover(ctx context.Context, apiKey string, saved recordCheck) (failoverCheck, error) {
	victim, err := d.awaitLeader(ctx)
	if err != nil {
		return failoverCheck{}, err
	}
	killed := time.Now()
	victim.process.Load().kill()
	survivors := slices.DeleteFunc(slices.Clone(d.nodes), func(n *node) bool { return n == victim })
	c := connectTo(client.WithAPIKey(apiKey), survivors...)
	if err := awaitClaim(ctx, c); err != nil {
		return failoverCheck{}, fmt.Errorf("after killing the leader %s: %w", victim.name, err)
	}
	gap := time.Since(killed)
	leader, err := d.awaitLeader(ctx)
	if err != nil {
		return failoverCheck{}, err
	}
	if err := findRecord(ctx, c, saved); err != nil {
		return failoverCheck{}, fmt.Errorf("after killing the leader %s: %w", victim.name, err)
	}
	d.checked("killed the leader %s → %s is the new leader; claims succeeded again after %s, and the saved record is intact%s",
		victim.name, leader.name, shortTime(gap), timeoutsRemark(d.options.RaftMultiplier))

	restarted := time.Now()
	if err := d.relaunch(ctx, victim); err != nil {
		return failoverCheck{}, err
	}
	back := time.Since(restarted)
	d.checked("restarted %s → ready after %s", victim.name, shortTime(back))
	return failoverCheck{
		Killed:         victim.name,
		Leader:         leader.name,
		GapSeconds:     seconds(gap),
		RecordKept:     true,
		RestartSeconds: seconds(back),
	}, nil
}

// awaitClaim claims a new record until the lock is granted. It may repeat a claim whose response was lost, because the same owner
// gets the same lock.
func awaitClaim(ctx context.Context, c *client.Client) error {
	claim := newClaim()
	claim.Owner = "syllecta-dev"
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		got, err := c.ClaimRecord(ctx, claim)
		if err == nil && got.Locked {
			// Complete the record, because a lock without a result would lapse and cause a warning.
			result := types.Completion{Scope: claim.Scope, Key: claim.Key, TTLSeconds: checkTTLSeconds, Body: checkBody}
			_, err = c.CompleteRecord(ctx, result)
		}
		if err == nil && (got.Locked || got.Cached) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no claim was acknowledged: %w", err)
		case <-tick.C:
		}
	}
}

func findRecord(ctx context.Context, c *client.Client, saved recordCheck) error {
	found, err := c.Record(ctx, types.RecordQuery{Scope: saved.Scope, Key: saved.Key})
	if err == nil {
		err = holdsCheckBody(found.Record)
	}
	if err != nil {
		return fmt.Errorf("reading the saved record: %w", err)
	}
	return nil
}

// relaunch starts the node's process again, after the last one has ended, and waits until it is ready.
func (d *cluster) relaunch(ctx context.Context, n *node) error {
	select {
	case <-n.process.Load().exited:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := d.launch(n); err != nil {
		return err
	}
	return d.awaitReady(ctx, n)
}

// timeoutsRemark explains why the failover took longer than it would with a server's default settings.
func timeoutsRemark(raftMultiplier int) string {
	if raftMultiplier == 1 {
		return ""
	}
	return " (dev uses longer timeouts than a server)"
}

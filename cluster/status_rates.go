package cluster

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// keptMinutes is how many minutes the rates look back.
const keptMinutes = 60

// Minute is what the cluster did in one minute, by the leader's wall clock. Its slices never change.
type Minute struct {
	AtMs     int64
	Revision RatesRevision
	// Leader led last in this minute. Elections counts the leaders that took the place of another, except by a planned transfer.
	Leader    string
	Elections int64
	// Members are all nodes at the end of the minute. Away are those that did not respond at some time in it.
	Members, Away            []string
	Claims, Replays, Refused int64
	P50, P99                 time.Duration // of Leader's commits
}

// RatesRevision orders the changes of the rates. A term has one leader, so no two changes have the same.
type RatesRevision struct{ Term, Change uint64 }

func (r RatesRevision) after(other RatesRevision) bool {
	return cmp.Or(cmp.Compare(r.Term, other.Term), cmp.Compare(r.Change, other.Change)) > 0
}

// rates holds the last hour. The leader writes it. The reply to a ping carries the minutes that the asking node lacks, so
// the hour lasts as long as one node runs, and takes no room in the log. A change of leader loses the counts of
// about a second.
type rates struct {
	state *State

	mu      sync.Mutex
	minutes []Minute // oldest first

	// recording guards what the leader saw when it last recorded.
	recording   sync.Mutex
	epoch       uint64
	usage       fsm.DayUsage
	silent      []string
	commits     latencies
	minuteBegan latencies // commits, when the newest minute began
}

// Rates returns the minutes in which the cluster had a leader, oldest first, up to an hour before the newest.
func (r *rates) Rates() []Minute { return r.since(RatesRevision{}) }

// RecentElections counts the elections of the minutes that began less than FactsWindow before now.
func RecentElections(minutes []Minute, now time.Time) (count int64) {
	for i := range minutes {
		if now.Sub(time.UnixMilli(minutes[i].AtMs)) < FactsWindow {
			count += minutes[i].Elections
		}
	}
	return count
}

func (r *rates) since(known RatesRevision) (changed []Minute) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.minutes {
		if r.minutes[i].Revision.after(known) {
			return slices.Clone(r.minutes[i:])
		}
	}
	return nil
}

func (r *rates) newest() Minute {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.minutes) == 0 {
		return Minute{}
	}
	return r.minutes[len(r.minutes)-1]
}

// merge keeps the minutes that are news. Each replaces those with a later date, too: a wall clock was set back.
func (r *rates) merge(changed ...Minute) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range changed {
		if n := len(r.minutes); n > 0 && !m.Revision.after(r.minutes[n-1].Revision) {
			continue
		}
		r.minutes = append(slices.DeleteFunc(r.minutes, func(old Minute) bool {
			age := time.Duration(m.AtMs-old.AtMs) * time.Millisecond
			return age < time.Minute || age >= keptMinutes*time.Minute
		}), m)
	}
}

// begin makes a new leader count from now on, and not what it has applied as a follower.
func (r *rates) begin(commits latencies) {
	r.recording.Lock()
	defer r.recording.Unlock()
	r.addUsage(&Minute{})
	r.commits, r.minuteBegan, r.silent = commits, commits, nil
}

// record adds what has happened since the last call to the current minute. planned says that the term began with a transfer.
func (r *rates) record(term uint64, planned bool, now time.Time, members []NodeStatus, commits latencies) {
	r.recording.Lock()
	defer r.recording.Unlock()
	m := r.newest()
	before := m.Revision
	if atMs := now.Truncate(time.Minute).UnixMilli(); atMs != m.AtMs {
		m, r.minuteBegan = Minute{AtMs: atMs}, r.commits
	}
	if before.Term != 0 && before.Term != term && !planned {
		m.Elections++
	}
	m.Revision, r.commits = RatesRevision{term, before.Change + 1}, commits
	if l := commits.since(r.minuteBegan); l != (latencies{}) {
		m.P50, m.P99 = l.quantile(0.5), l.quantile(0.99)
	}
	r.addUsage(&m)
	r.addMembers(&m, members)
	r.merge(m)
}

// addUsage adds by how much the usage of all tenants has grown. The state of another epoch is a restored one, whose usage
// did not happen now.
func (r *rates) addUsage(m *Minute) {
	r.state.read(func(machine *fsm.Machine) {
		total, today := machine.TotalUsage(r.usage.Day)
		if machine.Epoch() == r.epoch {
			grown := func(x fsm.Meter) int64 { return max(0, total.Count(x)-r.usage.Count(x)) }
			m.Claims += grown(fsm.MeterClaims)
			m.Replays += grown(fsm.MeterReplays)
			m.Refused += grown(fsm.MeterRejected)
		}
		r.epoch, r.usage = machine.Epoch(), today
	})
}

// addMembers notes a node as away if it is silent twice in a row. One that has just joined may not have been asked yet.
func (r *rates) addMembers(m *Minute, members []NodeStatus) {
	silentBefore := r.silent
	m.Members, r.silent = nil, nil
	for i := range members {
		n := &members[i]
		m.Members = append(m.Members, n.ID)
		if n.Self {
			m.Leader = n.ID
		}
		if n.Reachable {
			continue
		}
		r.silent = append(r.silent, n.ID)
		if slices.Contains(silentBefore, n.ID) && !slices.Contains(m.Away, n.ID) {
			m.Away = append(slices.Clip(m.Away), n.ID)
		}
	}
}

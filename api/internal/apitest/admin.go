package apitest

import (
	"encoding/hex"
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

const AuditPath = "/v1/admin/audit"

// AuditPage is an answer of the audit log.
type AuditPage struct {
	Entries []struct {
		Seq, Index                                                uint64
		At, Actor, Role, RequestID, Address, Action, Target, Hash string
		Changes                                                   []struct{ Member, Before, After string }
	}
	Total, Next uint64
}

// ReadAudit returns a page of the audit log.
func ReadAudit(t *testing.T, s *Server, query string) (p AuditPage) {
	t.Helper()
	w := Call(t, s, "GET", AuditPath+query, "", AsAdmin)
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != 200 {
		t.Fatalf("%d %v in %s", w.Code, err, w.Body)
	}
	return p
}

// CheckNoSecrets holds that an answer has no key, hash or secret of the cluster in it, in any spelling.
func CheckNoSecrets(t *testing.T, n *fakenode.Node, w *httptest.ResponseRecorder, secrets ...string) {
	t.Helper()
	body := w.Body.String()
	dir := n.Directory()
	secrets = append(secrets, hex.EncodeToString(dir.KeyHashSecret[:]), fakenode.AdminToken)
	for _, k := range dir.Keys(1) {
		secrets = append(secrets, hex.EncodeToString(k.Hash[:]), string(k.Hash[:]))
	}
	for _, secret := range secrets {
		if strings.Contains(body, secret) {
			t.Errorf("a secret is shown: %s", body)
		}
	}
}

// ThreeNodes is a fake node that sees a cluster of n1, n2 and n3. It responds itself.
type ThreeNodes struct {
	*fakenode.Node
	Down     string // the ids of those that do not respond
	NonVoter bool   // n3 never votes
	Change   func([]cluster.NodeStatus)
}

func (n ThreeNodes) Status() cluster.Status {
	s := n.Node.Status()
	leader, _ := n.Leader()
	s.LeaderID, s.Voters, s.HealthyVoters, s.DeliveriesHeld, s.Nodes = leader.ID, 0, 0, false, nil
	for _, id := range []string{"n1", "n2", "n3"} {
		m := fakenode.Member
		m.ID, m.Self, m.RaftAddr = id, id == n.NodeID, "10.0.0.1"+id[1:]+":4100"
		m.NonVoter, m.Voter = n.NonVoter && id == "n3", !n.NonVoter || id != "n3"
		if strings.Contains(n.Down, id) {
			m.Reachable, m.LastSeen = false, 4*time.Minute
		}
		if m.Healthy = m.Reachable && leader.ID != ""; m.Voter {
			s.Voters++
		}
		if m.Voter && m.Healthy {
			s.HealthyVoters++
		}
		s.Nodes = append(s.Nodes, m)
	}
	if n.Change != nil {
		n.Change(s.Nodes)
	}
	s.FailureTolerance = s.HealthyVoters - (s.Voters/2 + 1)
	return s
}

const (
	NodesPath  = "/v1/admin/nodes"
	LeaderPath = "/v1/admin/leader"
	Planned    = `{"nodeId":"n3","removed":false,"voter":true,"voters":2,"healthyVoters":2,"quorum":2,"safe":true,` +
		`"consequence":"2 are left"}`
)

// NoEvents are the counts of who has none.
const NoEvents = `"events":0,"duplicates":0,"deliveries":0,"delivery_failures":0`

// WantWarnings compares the warnings, each as "severity code: text".
func WantWarnings(t *testing.T, s *Server, path, credentials string, want ...string) (list types.WarningList) {
	t.Helper()
	w := Call(t, s, "GET", path, "", credentials)
	if err := json.Unmarshal(w.Body.Bytes(), &list); err != nil || w.Code != 200 {
		t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	var got []string
	for _, w := range list.Warnings {
		got = append(got, w.Severity+" "+w.Code+": "+w.Text)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s:\n%s\nwant\n%s", path, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return list
}

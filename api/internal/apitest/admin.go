package apitest

import (
	"encoding/hex"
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

// AuditPage is a decoded page of the audit log.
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
	mustDecode(t, "GET "+AuditPath+query, w, 200, &p)
	return p
}

// CheckNoSecrets checks that a response contains none of the given secrets. It also looks for these secrets of the cluster:
//   - the admin token
//   - the secret for hashing API keys, in hexadecimal
//   - the hashes of the first tenant's API keys, raw or in hexadecimal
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

// ThreeNodes is a fake node that reports a cluster of n1, n2 and n3. Only Status differs from the embedded node.
type ThreeNodes struct {
	*fakenode.Node
	Down     string                     // the ids of the unreachable nodes, joined in any way
	NonVoter bool                       // makes n3 a permanent non-voter
	Change   func([]cluster.NodeStatus) // if set, may edit the members after the voters were counted
}

func (n ThreeNodes) Status() cluster.Status {
	s := n.Node.Status()
	leader, _ := n.Leader()
	s.LeaderID = leader.ID
	s.Voters = 0
	s.HealthyVoters = 0
	s.DeliveriesHeld = false
	s.Nodes = nil

	for _, id := range []string{"n1", "n2", "n3"} {
		m := fakenode.Member
		m.ID = id
		m.Self = id == n.NodeID
		m.RaftAddr = "10.0.0.1" + id[1:] + ":4100"
		m.NonVoter = n.NonVoter && id == "n3"
		m.Voter = !m.NonVoter
		if strings.Contains(n.Down, id) {
			m.Reachable = false
			m.LastSeen = 4 * time.Minute
		}
		m.Healthy = m.Reachable && leader.ID != ""
		if m.Voter {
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

	// Planned is a fake node's response to a dry run of removing n3.
	Planned = `{"nodeId":"n3","removed":false,"voter":true,"voters":2,"healthyVoters":2,"quorum":2,"safe":true,` +
		`"consequence":"2 are left"}`
)

// NoEvents holds the event counters as they appear in the JSON of a usage response, for a tenant that has no events.
const NoEvents = `"events":0,"duplicates":0,"deliveries":0,"delivery_failures":0`

// WantWarnings requests the warnings at path, and checks that they equal want, each written as "severity code: text".
func WantWarnings(t *testing.T, s *Server, path, credentials string, want ...string) (list types.WarningList) {
	t.Helper()
	w := Call(t, s, "GET", path, "", credentials)
	mustDecode(t, "GET "+path, w, 200, &list)

	var got []string
	for _, w := range list.Warnings {
		got = append(got, w.Severity+" "+w.Code+": "+w.Text)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s:\n%s\nwant\n%s", path, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return list
}

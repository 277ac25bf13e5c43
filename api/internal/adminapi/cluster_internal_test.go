package adminapi

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
)

const (
	FakeMemberJSON = `{"id":"n2","self":false,"voter":true,"nonVoter":false,"raftAddr":"127.0.0.1:1","reachable":true,` +
		`"healthy":true,"lastSeenMs":1500,"role":"follower","term":7,"appliedIndex":3,"lag":1,"lastContactMs":80,` +
		`"strained":false,"clockOffsetMs":-20,"diskFreeBytes":1073741824,"diskTotalBytes":4294967296,"version":"1","featureLevel":2,` +
		`"httpUrl":"http://n2","gossipKey":"k","kekMissing":false}`
	FakeClusterJSON = `"clusterId":"test","clusterName":"blue","nodeId":"n1","version":"test","featureLevel":2,` +
		`"role":"leader","term":7,"leaderId":"n1","leaderUrl":"http://leader","appliedIndex":3,"commitIndex":3,"voters":1,` +
		`"healthyVoters":1,"failureTolerance":0,"clock":"2026-11-20T12:00:00.000Z",` +
		`"stateDiffersFrom":"","stateBlind":false,"deliveriesHeld":true,"queuedEvents":2,"nodes":[` + FakeMemberJSON +
		`,{"id":"n3","self":false,"voter":false,"nonVoter":true,"raftAddr":"127.0.0.1:2","reachable":false,"healthy":false}]`
)

// TestNodeThatSaysLittle wants members left out that mean nothing, instead of numbers that look like facts.
func TestNodeThatSaysLittle(t *testing.T) {
	t.Parallel()
	quiet := fakenode.Member
	quiet.LastContact, quiet.DiskTotal, quiet.DiskFree = -1, 0, 0
	got := string(codec.AppendJSON(nil, nodeOf(&quiet)))
	want := strings.Replace(FakeMemberJSON, `"lastContactMs":80,`, ``, 1)
	want = strings.Replace(want, `"diskFreeBytes":1073741824,"diskTotalBytes":4294967296,`, ``, 1)
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

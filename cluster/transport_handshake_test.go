package cluster

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

var update = flag.Bool("update", false, "write the golden files anew")

func goldenHello() hello {
	return hello{
		ClusterName: "syllecta", ClusterID: "00112233445566778899aabbccddeeff", NodeID: "node1", DiskID: "0123456789abcdef",
		Version: "0.2.0", Feature: 2, To: "node2", RaftAddr: "10.0.0.1:4100", GossipAddr: "10.0.0.1:4200",
		HTTPURL: "https://node1:4000", Expect: 3, HasState: true, Term: 7, Leading: true,
	}
}

// TestHelloGolden: what an earlier release says on a new connection is understood.
func TestHelloGolden(t *testing.T) {
	t.Parallel()
	path := filepath.Join("testdata", "hello_v1.hex")
	var b bytes.Buffer
	if err := writeHello(&b, streamRaft, goldenHello()); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(path, []byte(hex.EncodeToString(b.Bytes())+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	kind, got, err := readHello(bytes.NewReader(raw))
	if assert.NoError(t, "read the hello", err) {
		assert.Equal(t, "stream", kind, streamRaft)
		assert.Equal(t, "hello", got, goldenHello())
	}
	if !bytes.Equal(raw, b.Bytes()) {
		t.Errorf("now it is written as\n%x", b.Bytes())
	}
}

func TestHelloRefused(t *testing.T) {
	t.Parallel()
	var good bytes.Buffer
	if err := writeHello(&good, streamPeer, goldenHello()); err != nil {
		t.Fatal(err)
	}
	change := func(at int, to byte) []byte {
		b := bytes.Clone(good.Bytes())
		b[at] = to
		return b
	}
	for name, tc := range map[string]struct {
		raw   []byte
		words string
	}{
		"another protocol":  {[]byte("GET / HTTP/1.1\r\n\r\n"), "does not speak"},
		"a newer version":   {change(4, 2), "version 2 of the node-to-node protocol, but this node uses version 1"},
		"far too long":      {change(7, 0xff), "the limit is 4096"},
		"no JSON":           {change(8, '['), "invalid handshake message"},
		"cut off":           {good.Bytes()[:20], "EOF"},
		"cut off at once":   {nil, "EOF"},
		"cut off in a head": {good.Bytes()[:5], "EOF"},
	} {
		if _, _, err := readHello(bytes.NewReader(tc.raw)); err == nil || !strings.Contains(err.Error(), tc.words) {
			t.Errorf("%s: %v", name, err)
		}
	}
	long := goldenHello()
	long.RaftAddr = strings.Repeat("x", maxHelloBytes)
	if err := writeHello(&good, streamPeer, long); err == nil {
		t.Error("wrote a hello that nobody reads")
	}
}

func FuzzReadHello(f *testing.F) {
	var b bytes.Buffer
	if err := writeHello(&b, streamJoin, goldenHello()); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte("SYLW\x01L\x02\x00{}"))
	hs := newTestHandshake("n0", "127.0.0.1:1")
	f.Fuzz(func(t *testing.T, raw []byte) {
		kind, h, err := readHello(bytes.NewReader(raw))
		if err != nil {
			return
		}
		if r := hs.checkHello(kind, h, ""); r == nil && h.ClusterName != hs.cfg.ClusterName {
			t.Errorf("let in: %q %+v", kind, h)
		}
	})
}

// TestCheckHello is who is let in, and what the others are told.
func TestCheckHello(t *testing.T) {
	t.Parallel()
	machine := fsm.New(fsmConfig())
	for i, cmd := range []fsm.Command{
		fsm.AddMember{NodeID: "n1", DiskID: "d1"}, fsm.AddMember{NodeID: "n2", DiskID: "d2"},
		fsm.RemoveMember{NodeID: "n2"},
	} {
		if _, _, err := machine.Apply(uint64(i+1), 1, fsm.EncodeEntry(1, fsm.BatchID{}, fsm.Encode(cmd))); err != nil {
			t.Fatal(err)
		}
	}
	hs := newTestHandshake("n0", "127.0.0.1:1")
	hs.clusterView.latest.Store(machine.Directory())
	if r := hs.checkHello(streamPeer, hello{ClusterName: "syllecta", ClusterID: testCluster, NodeID: "n2"}, ""); r != nil {
		t.Errorf("before raft has started: %+v", r)
	}
	_, transport := raft.NewInmemTransport("n0")
	hs.clusterView.raft.Store(startPlainRaft(t, transport, raft.Server{ID: "n0", Address: "n0"}, raft.Server{ID: "n1", Address: "n1"}))
	hs.clusterView.removals.Store(raftwrap.NewRemovals(nil, raft.Configuration{}, hs.clusterView.raft.Load))
	secured := newTestHandshake("n0", "127.0.0.1:1")
	secured.certificates = &nodeCertificates{}
	member := func(id raft.ServerID, disk string) hello {
		return hello{ClusterName: "syllecta", ClusterID: testCluster, NodeID: id, DiskID: disk}
	}
	to := func(h hello, id raft.ServerID) hello { h.To = id; return h }
	in := func(h hello, id string) hello { h.ClusterID = id; return h }
	for name, tc := range map[string]struct {
		hs        *handshake
		kind      stream
		caller    hello
		certified raft.ServerID
		reason    Reason
	}{
		"a member":                            {hs, streamRaft, member("n1", "d1"), "", ""},
		"a member that is not recorded yet":   {hs, streamPeer, member("n3", "d3"), "", ""},
		"to this node":                        {hs, streamRaft, to(member("n1", "d1"), "n0"), "", ""},
		"to another node":                     {hs, streamRaft, to(member("n1", "d1"), "n9"), "", ReasonUnknownNode},
		"with another disk":                   {hs, streamRaft, member("n1", "d9"), "", ReasonDifferentDisk},
		"removed":                             {hs, streamPeer, member("n2", "d2"), "", ReasonRemovedNode},
		"removed, to join":                    {hs, streamJoin, member("n2", "d9"), "", ""}, // told when it asks to join
		"of another cluster":                  {hs, streamRaft, in(member("n1", "d1"), "c2"), "", ReasonOtherCluster},
		"of no cluster":                       {hs, streamPeer, in(member("n1", "d1"), ""), "", ReasonOtherCluster},
		"of no cluster, to join":              {hs, streamJoin, in(member("n1", "d1"), ""), "", ""},
		"of another name, to join":            {hs, streamJoin, hello{ClusterName: "x"}, "", ReasonOtherCluster},
		"for nothing that there is":           {hs, 'X', member("n1", "d1"), "", ReasonOtherCluster},
		"with its certificate":                {secured, streamRaft, member("n1", "d1"), "n1", ""},
		"with another's certificate":          {secured, streamRaft, member("n1", "d1"), "n2", ReasonOtherCluster},
		"with another's certificate, to join": {secured, streamJoin, member("n1", "d1"), "n2", ReasonOtherCluster},
	} {
		got := tc.hs.checkHello(tc.kind, tc.caller, tc.certified)
		if tc.reason == "" {
			assert.Equal(t, name+": refusal", got, nil)
		} else if assert.NotEqual(t, name+": refusal", got, nil) {
			assert.Equal(t, name+": reason", got.Reason, tc.reason)
			assert.NotEqual(t, name+": detail", got.Detail, "")
		}
	}
}

// TestToldRemoved: only a member of its own cluster can tell a node that it was removed.
func TestToldRemoved(t *testing.T) {
	t.Parallel()
	hs := newTestHandshake("n1", "127.0.0.1:1")
	answer := hello{ClusterName: "syllecta", ClusterID: "c2", NodeID: "n0", Refused: ReasonRemovedNode, Detail: "gone"}
	if _, told := hs.saysRemoved(hs.checkResponse(streamRaft, "n0", answer)); told {
		t.Error("another cluster told it")
	}
	answer.ClusterID = testCluster
	err := hs.checkResponse(streamRaft, "n0", answer)
	by, told := hs.saysRemoved(err)
	assert.MustEqual(t, fmt.Sprintf("its own cluster's response (%v) says removed", err), told, true)
	assert.Equal(t, "told by", by.NodeID, "n0")
	assert.ErrorContains(t, err, "gone")
}

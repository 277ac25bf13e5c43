package gatewayapi

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/cluster"
)

func TestSharedRefusalsAreBounded(t *testing.T) {
	t.Parallel()
	var r refusals
	for i := range int64(200) {
		r.note(fmt.Sprint("src_", i), "no_room", "", i+1, 0, false)
	}
	if shared := r.pruneAndReport(200); len(shared) != maxSharedRefusals || shared[0].Source != "src_199" {
		t.Errorf("got %+v", shared)
	}
}

// rowOfRelease010 is cluster.WebhookRefusals in release 0.10.0.
type rowOfRelease010 struct {
	Source, Reason             string
	Count, FirstAtMs, LastAtMs int64
	Run, RunSinceMs            int64
}

// sendToPeer encodes and decodes a value as the nodes do.
func sendToPeer[Received any](t *testing.T, sent any) (received Received) {
	t.Helper()
	var wire bytes.Buffer
	if err := gob.NewEncoder(&wire).Encode(sent); err != nil {
		t.Fatal(err)
	}
	if err := gob.NewDecoder(&wire).Decode(&received); err != nil {
		t.Fatal(err)
	}
	return received
}

func TestOlderNodeReadsARowWithAMismatch(t *testing.T) {
	t.Parallel()
	var r refusals
	r.note("src_1", "wrong_signature", "prefix_missing", 5, 0, false)
	got := sendToPeer[[]rowOfRelease010](t, r.pruneAndReport(5))
	want := rowOfRelease010{Source: "src_1", Reason: "wrong_signature", Count: 1, FirstAtMs: 5, LastAtMs: 5, Run: 1, RunSinceMs: 5}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want only %+v", got, want)
	}
}

func TestLatestRowOfAllNodesExplainsAReason(t *testing.T) {
	t.Parallel()
	row := func(mismatch string, atMs int64) cluster.WebhookRefusals {
		return cluster.WebhookRefusals{Reason: "wrong_signature", Mismatch: mismatch, Count: 1, FirstAtMs: atMs, LastAtMs: atMs}
	}
	older := sendToPeer[cluster.WebhookRefusals](t, rowOfRelease010{Reason: "wrong_signature", Count: 1, FirstAtMs: 2, LastAtMs: 2})
	const plain, explained = "the signature matches no secret", "the signature has no prefix; remove hmac.prefix"
	for _, c := range []struct {
		name string
		rows []cluster.WebhookRefusals
		text string
	}{
		{"an older release first", []cluster.WebhookRefusals{older, row("prefix_unexpected", 3)}, explained},
		{"an older release last in the list", []cluster.WebhookRefusals{row("prefix_unexpected", 3), older}, explained},
		{"an older release last in time", []cluster.WebhookRefusals{row("prefix_unexpected", 1), older}, plain},
		{"a code of a later release", []cluster.WebhookRefusals{older, row("unknown", 3)}, plain},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			all, _ := summarizeRefusals(c.rows, 3, 0)
			if len(all) != 1 || all[0].Count != 2 {
				t.Fatalf("got %+v, want one reason with the count 2", all)
			}
			if all[0].Text != c.text {
				t.Errorf("text = %q, want %q", all[0].Text, c.text)
			}
		})
	}
}

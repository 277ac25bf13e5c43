package gatewayapi

import (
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

func TestLatestRowOfAllNodesExplainsAReason(t *testing.T) {
	t.Parallel()
	row := func(mismatch string, atMs int64) cluster.WebhookRefusals {
		return cluster.WebhookRefusals{Reason: "wrong_signature", Mismatch: mismatch, Count: 1, FirstAtMs: atMs, LastAtMs: atMs}
	}
	bare := row("", 2)
	const plain, explained = "the signature matches no secret", "the signature has no prefix; remove hmac.prefix"
	for _, c := range []struct {
		name string
		rows []cluster.WebhookRefusals
		text string
	}{
		{"a row without a mismatch first", []cluster.WebhookRefusals{bare, row("prefix_unexpected", 3)}, explained},
		{"a row without a mismatch last in the list", []cluster.WebhookRefusals{row("prefix_unexpected", 3), bare}, explained},
		{"a row without a mismatch last in time", []cluster.WebhookRefusals{row("prefix_unexpected", 1), bare}, plain},
		{"a code of a later release", []cluster.WebhookRefusals{bare, row("unknown", 3)}, plain},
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

package stucktext

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

func TestTexts(t *testing.T) {
	const flags = "--status queued --provider generic --source shop --destination erp"
	for _, c := range []struct {
		stuck          types.StuckEvents
		text, typeFlag string
	}{
		{types.StuckEvents{Count: 1, Type: "orders/paid"}, "1 event of type orders/paid that has", " --type orders/paid"},
		{types.StuckEvents{Count: 2, Type: "a.b", OtherTypes: true}, "2 events of a.b and other types that have", ""},
		{types.StuckEvents{Count: 2}, "2 events that have", ""},
		{types.StuckEvents{Count: 1, Type: "a\n$(b)"}, `1 event of type "a\n$(b)" that has`, ""},
		{types.StuckEvents{Count: 1, Type: "--json"}, `1 event of type "--json" that has`, ""},
	} {
		text := Describe(c.stuck.Count, c.stuck.Type, c.stuck.OtherTypes, "no response in time", 0)
		if got, want := text, c.text+" failed at least three times: no response in time"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got, want := Filter("generic", "shop", "erp", c.stuck.Type, c.stuck.OtherTypes), flags+c.typeFlag; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

package rowstore

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
)

func TestFiltersStaySmallAndPassTheirKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind     byte
		keys     int
		filtered bool
	}{{store.KindKey, 1, true}, {store.KindKey, maxFilteredKeys, true}, {store.KindKey, maxFilteredKeys + 2, false}, {store.KindRecord, 2, false}} {
		w := smallFilters{}.NewWriter(pebble.TableFilter)
		for i := range c.keys {
			w.AddKey(row(c.kind, i))
		}
		filter := w.Finish(nil)
		passes := func(i int) bool { return smallFilters{}.MayContain(pebble.TableFilter, filter, row(c.kind, i)) }
		if len(filter) > 330_000 || !passes(0) || !passes(c.keys-1) || passes(-1) == c.filtered {
			t.Errorf("%+v: %d bytes; first, last and unknown key pass: %t, %t, %t", c, len(filter), passes(0), passes(c.keys-1), passes(-1))
		}
	}
}

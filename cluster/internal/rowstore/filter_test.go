package rowstore

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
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
		what := fmt.Sprintf("%+v", c)
		assert.AtMost(t, what+": filter bytes", len(filter), 330_000)
		assert.Equal(t, what+": the first key passes", passes(0), true)
		assert.Equal(t, what+": the last key passes", passes(c.keys-1), true)
		assert.Equal(t, what+": an unknown key passes", passes(-1), !c.filtered)
	}
}

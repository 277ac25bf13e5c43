package tenantapi

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestDefaultDays: this month by the node's clock in UTC, or that of the end that is named.
func TestDefaultDays(t *testing.T) {
	t.Parallel()
	west := time.FixedZone("", -5*3600)
	for _, c := range []struct {
		query    string
		now      time.Time
		from, to string
	}{
		{"", time.Date(2026, 11, 30, 23, 59, 59, 0, time.UTC), "2026-11-01", "2026-11-30"},
		{"", time.Date(2026, 11, 30, 23, 0, 0, 0, west), "2026-12-01", "2026-12-01"},
		{"", time.Date(2028, 2, 29, 0, 0, 0, 0, time.UTC), "2028-02-01", "2028-02-29"},
		{"to=2026-02-10", time.Date(2026, 11, 30, 1, 0, 0, 0, time.UTC), "2026-02-01", "2026-02-10"},
		{"from=2026-10-10", time.Date(2026, 11, 30, 1, 0, 0, 0, time.UTC), "2026-10-10", "2026-11-30"},
	} {
		var in types.UsageQuery
		p := codec.NewBinding(reflect.TypeFor[types.UsageQuery]()).ReadQuery(c.query, reflect.ValueOf(&in).Elem())
		if p != nil {
			t.Fatal(p)
		}
		got, p := daysOf(&in, c.now)
		day := func(d fsm.Day) string { return time.UnixMilli(d.StartMs()).UTC().Format(time.DateOnly) }
		what := fmt.Sprintf("%q at %s", c.query, c.now)
		if assert.Equal(t, what+": problem", p, nil) {
			assert.Equal(t, what+": from", day(got.from), c.from)
			assert.Equal(t, what+": to", day(got.to), c.to)
		}
	}
}

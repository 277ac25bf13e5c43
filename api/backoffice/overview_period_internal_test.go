package backoffice

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestPeriodsWithoutHours(t *testing.T) {
	t.Parallel()
	days := make([]usageStep, 62)
	for i := range days {
		days[i].at = time.Date(2030, 1, 1+i, 0, 0, 0, 0, time.UTC)
	}
	periods := periodsOf(new(types.Usage), days, time.UTC)
	assert.Equal(t, "the shortest period", periods[0].key, "7d")
}

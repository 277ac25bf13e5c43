package backoffice

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestOnlyASearchWithoutMatchesAdvisesAnother(t *testing.T) {
	t.Parallel()
	const removed = "Searched 2 payloads. The payload policy has removed values such as email addresses from 1 event."
	s := &payloadProgress{FoundEvents: types.FoundEvents{Searched: 2, Redacted: 1}}
	assert.Equal(t, "without a match", new(visit).sayReach(s), removed+" Search for a name or a customer id instead.")
	s.Events = []types.Event{{}}
	assert.Equal(t, "with a match", new(visit).sayReach(s), removed)
}

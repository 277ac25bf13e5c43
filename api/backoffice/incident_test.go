package backoffice

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestIncidentHeadlines(t *testing.T) {
	t.Parallel()
	for codes, want := range map[string]string{
		"source_refusing":                           "1 source is rejecting webhooks.",
		"key_expired":                               "1 expired API key is still in use.",
		"source_dropping source_dropping":           "1 source has dropped webhooks.",
		"events_failed keys_blocked locks_lapsed":   "3 keys are blocked. 3 events failed.",
		"events_held":                               "3 events are held.",
		"source_unmatched":                          "1 source has unmatched events.",
		"events_failed events_held events_stuck":    "3 events are retrying. 3 events failed.",
		"locks_lapsed key_expires plan_nearly_used": "",
	} {
		var v visit
		for code := range strings.FieldsSeq(codes) {
			v.warnings = append(v.warnings, warningRow{Warning: types.Warning{Code: code, Count: 3, SourceID: "src_1"}})
		}
		assert.Equal(t, codes, v.Incident(), want)
	}
}

package backoffice

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestSuspensionPromisesToHoldEvents(t *testing.T) {
	t.Parallel()
	assert.Contains(t, "the dialog's text", saySuspension(0), "are held")
}

package dev

import (
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

func TestHoldsCheckBodySaysWhatItGot(t *testing.T) {
	t.Parallel()
	for got, record := range map[string]*types.Record{
		"got no saved result":  nil,
		`got the body "other"`: {Body: []byte(`"other"`)},
	} {
		want := got + ", want the body " + string(checkBody)
		if err := holdsCheckBody(record); err == nil || err.Error() != want {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

package raftwrap

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestStaleRequestsAreRepeatedOnlyInTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failures  int
		takes     time.Duration
		wantSent  int
		wantError bool
	}{
		"a live connection": {wantSent: 1},
		"a stale pool":      {failures: MaxIdleConns, wantSent: MaxIdleConns + 1},
		"a dead peer":       {failures: 100, wantSent: MaxIdleConns + 1, wantError: true},
		"a hung peer":       {failures: 100, takes: time.Second, wantSent: 1, wantError: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, transport := newVoters()
				sent := 0
				err := transport.pastStaleConns(func() error {
					time.Sleep(c.takes)
					sent++
					if sent <= c.failures {
						return io.EOF
					}
					return nil
				})
				if sent != c.wantSent || (err != nil) != c.wantError {
					t.Errorf("sent %d times, with the error %v", sent, err)
				}
			})
		})
	}
}

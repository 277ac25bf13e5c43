package gatewaycmd

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

func TestRoomLines(t *testing.T) {
	t.Parallel()
	for room, want := range map[*types.SourceRoom]string{
		nil:                                   "[]",
		{Events: 1, Bytes: 2_000, Disk: true}: "[[room for undelivered 1 more event or 2000 bytes (limited by free disk space)]]",
		{Events: 9, Bytes: 1 << 30, LastsSeconds: new(int64(7_300))}: "[[room for undelivered 9 more events or 1024 MiB] " +
			"[room lasts about 2 h at the recent rate, if nothing is delivered]]",
	} {
		if got := fmt.Sprint(roomLines(room)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

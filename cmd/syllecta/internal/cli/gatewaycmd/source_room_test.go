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
		{Events: 1, Bytes: 2_000, Disk: true}: "[[remaining backlog capacity 1 event or 2000 bytes (limited by free disk space)]]",
		{Events: 9, Bytes: 1 << 30, LastsSeconds: new(int64(7_300))}: "[[remaining backlog capacity 9 events or 1024 MiB] " +
			"[backlog full in about 2 h at the recent rate, if nothing is delivered]]",
	} {
		if got := fmt.Sprint(roomLines(room)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

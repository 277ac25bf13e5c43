package backupfile

import (
	"strings"
	"testing"

	"filippo.io/age/armor"
)

func TestLongLineOfArmorIsNotRead(t *testing.T) {
	t.Parallel()
	for _, head := range []string{"", "\n", "\nAAAA\n"} {
		r := strings.NewReader(armor.Header + head + strings.Repeat("A", 2<<20))
		_, err := unpack(r, nil)
		if err == nil || !strings.Contains(err.Error(), "column limit exceeded") {
			t.Errorf("after %q: got the error %.100v, want one about the line's length", head, err)
		}
		if r.Len() < 1<<20 {
			t.Errorf("after %q: %d bytes are unread, want at least half of the line", head, r.Len())
		}
	}
}

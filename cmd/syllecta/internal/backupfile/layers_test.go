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
		if _, err := unpack(r, nil); err == nil || !strings.Contains(err.Error(), "a line has more than") || r.Len() < 1<<20 {
			t.Errorf("after %q: %d bytes are left: %.100v", head, r.Len(), err)
		}
	}
}

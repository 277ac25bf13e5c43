package diskspace

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]unix.Statfs_t{
		"ext4":             {Bsize: 4096, Frsize: 4096},
		"virtiofs":         {Bsize: 1 << 20, Frsize: 4096},
		"no fragment size": {Bsize: 4096},
	} {
		t.Run(name, func(t *testing.T) {
			s.Blocks = 100
			s.Bfree = 15
			s.Bavail = 10
			free, total := inBytes(&s)
			assert.Equal(t, "free bytes", free, 10*4096)
			assert.Equal(t, "total bytes", total, 100*4096)
		})
	}
}

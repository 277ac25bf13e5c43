//go:build !linux || portable

package cluster

import "os"

// allocateFile writes zeros, because a file that is only made longer takes no space. It does not wait for the disk,
// which would hold up a shutdown: openBallast removes what a crash has left unfinished.
func allocateFile(f *os.File, size int64) error {
	for zeros := make([]byte, 1<<20); size > 0; size -= int64(len(zeros)) {
		if _, err := f.Write(zeros[:min(size, int64(len(zeros)))]); err != nil {
			return err
		}
	}
	return nil
}

// nameWatch needs Linux. Without one, each write looks at the directories.
type nameWatch struct{}

func newNameWatch() *nameWatch     { return nil }
func (*nameWatch) add(string) bool { return false }
func (*nameWatch) quiet() bool     { return false }
func (*nameWatch) close()          {}

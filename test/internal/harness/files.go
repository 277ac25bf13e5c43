package harness

import (
	"os"
	"testing"
)

// FlipBit flips the lowest bit of the byte at the offset `at`. It changes the file in place, so that the change is also
// visible through other hard links and open descriptors. A second call repairs the file.
func FlipBit(path string, at int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		return err
	}
	b[0] ^= 1
	_, err = f.WriteAt(b[:], at)
	return err
}

// ReadFile returns the content of a file, or ends the test.
func ReadFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

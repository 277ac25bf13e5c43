package snapstore

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

// sourceOf returns n random bytes.
func sourceOf(n int) []byte {
	b := make([]byte, n)
	random := rand.NewChaCha8([32]byte{byte(n)})
	_, _ = random.Read(b)
	return b
}

func TestReadAheadGivesWhatTheSourceHas(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for _, size := range []int{0, 1, readAheadBytes - 1, readAheadBytes, readAheadBytes + 1, 6*readAheadBytes + 77} {
		want := sourceOf(size)
		for name, source := range map[string]io.Reader{
			"whole":   bytes.NewReader(want),
			"halves":  iotest.HalfReader(bytes.NewReader(want)),
			"at once": iotest.DataErrReader(bytes.NewReader(want)),
		} {
			a := readAhead(source)
			if err := iotest.TestReader(a, want); err != nil && size > 0 {
				t.Errorf("%d bytes, %s: %v", size, name, err)
			}
			if n, err := a.Read(make([]byte, 1)); n != 0 || err != io.EOF {
				t.Errorf("%d bytes, %s: behind the end %d, %v", size, name, n, err)
			}
			if err := errors.Join(a.Close(), a.Close()); err != nil {
				t.Error(err)
			}
		}
		a := readAhead(io.MultiReader(bytes.NewReader(want), iotest.ErrReader(broken)))
		if got, err := io.ReadAll(a); err != broken || !bytes.Equal(got, want) {
			t.Errorf("%d bytes and an error: %d bytes, %v", size, len(got), err)
		}
		_ = a.Close()
	}
}

// A reader that is closed before its end reads no further.
func TestReadAheadIsBounded(t *testing.T) {
	t.Parallel()
	source := bytes.NewReader(sourceOf(20 * readAheadBytes))
	a := readAhead(source)
	if _, err := io.ReadFull(a, make([]byte, readAheadBytes/2)); err != nil {
		t.Fatal(err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if read := 20*readAheadBytes - source.Len(); read > readAheadBlocks*readAheadBytes {
		t.Errorf("%d bytes were read, want at most %d blocks", read, readAheadBlocks)
	}
	for range readAheadBlocks + 1 {
		if _, err := io.ReadAll(a); err == nil || err == io.EOF {
			t.Fatalf("read after Close: %v", err)
		}
	}
}

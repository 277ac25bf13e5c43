package logstore

import "testing"

func TestTrimZeros(t *testing.T) {
	t.Parallel()
	sizes := []int{0, 1, 4095, 4096, 4097, 3 * 4096}
	for _, written := range sizes {
		for _, zeros := range sizes {
			data := make([]byte, written+zeros)
			if written > 0 {
				data[written-1] = 1
			}
			if got := len(trimZeros(data)); got != written {
				t.Errorf("%d bytes before %d zeros: %d are left", written, zeros, got)
			}
		}
	}
}

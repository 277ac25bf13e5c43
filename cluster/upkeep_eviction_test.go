package cluster

import "testing"

func TestWhichDisksCauseAnEviction(t *testing.T) {
	t.Parallel()
	const floor = 1_400
	ample, low, lower := memberDisk{9 * floor, floor}, memberDisk{3.5 * floor, floor}, memberDisk{3 * floor, floor}
	lowHeadroom := memberDisk{floor + 200, floor}
	for name, c := range map[string]struct {
		disks []memberDisk
		want  int64
	}{
		"no report":             {nil, 0},
		"one of three is low":   {[]memberDisk{ample, lower, ample}, 0},
		"one of two is low":     {[]memberDisk{ample, lower}, 0},
		"two of five are low":   {[]memberDisk{low, ample, lower, ample, ample}, 0},
		"a majority is low":     {[]memberDisk{lower, ample, low}, 500},
		"the only node is low":  {[]memberDisk{lower}, 1_000},
		"one is near its floor": {[]memberDisk{ample, ample, lowHeadroom}, 1_000},
	} {
		if got := lackOf(c.disks); got != c.want {
			t.Errorf("%s: %d bytes must go, want %d", name, got, c.want)
		}
	}
}

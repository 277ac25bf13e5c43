package gatewayapi

import (
	"fmt"
	"testing"
)

func TestSharedRefusalsAreBounded(t *testing.T) {
	t.Parallel()
	var r refusals
	for i := range int64(200) {
		r.note(fmt.Sprint("src_", i), "no_room", i+1, 0, false)
	}
	if shared := r.pruneAndReport(200); len(shared) != maxSharedRefusals || shared[0].Source != "src_199" {
		t.Errorf("got %+v", shared)
	}
}

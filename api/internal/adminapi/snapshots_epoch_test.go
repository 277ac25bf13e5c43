package adminapi_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// inMinEpoch restores into the epoch that it is asked for.
type inMinEpoch struct{ *fakenode.Node }

func (inMinEpoch) Restore(_ context.Context, _ io.Reader, o cluster.RestoreOptions) (cluster.Restored, error) {
	return cluster.Restored{Epoch: o.MinEpoch}, nil
}

func TestRestoreWithMinEpoch(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, nil, nil)
	s.Attach(inMinEpoch{n})
	const target = "/v1/admin/snapshot?minEpoch=%v"
	w := apitest.Call(t, s, "POST", fmt.Sprintf(target, cluster.MaxMinEpoch), "backup", apitest.AsAdmin)
	if !strings.Contains(w.Body.String(), fmt.Sprintf(`"epoch":%d,`, cluster.MaxMinEpoch)) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	for _, bad := range []any{-1, cluster.MaxMinEpoch + 1, "two"} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", fmt.Sprintf(target, bad), "backup", apitest.AsAdmin), problem.InvalidField)
	}
}

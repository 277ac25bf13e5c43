package recordapi_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestWhichLockOperationsAreSentAgain: a batch of the lock listener is sent again only if each of its operations may be.
func TestWhichLockOperationsAreSentAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, key := fakenode.New(t, "n1")
		l := apitest.LockSession(t, apitest.NewServer(t, n, nil), key)
		for _, c := range []struct {
			actions []api.LockAction
			want    pipeline.Resend
		}{
			{[]api.LockAction{api.LockAcquire}, pipeline.ResendSame},
			{[]api.LockAction{api.LockExtend}, pipeline.ResendSame},
			{[]api.LockAction{api.LockRead}, pipeline.ResendSame},
			{[]api.LockAction{api.LockRelease}, pipeline.ResendNever},
			{[]api.LockAction{api.LockExtendBy}, pipeline.ResendNever},
			{[]api.LockAction{api.LockDelete}, pipeline.ResendNever},
			{[]api.LockAction{api.LockAcquire, api.LockExtend}, pipeline.ResendSame},
			{[]api.LockAction{api.LockAcquire, api.LockRelease}, pipeline.ResendNever},
			{[]api.LockAction{api.LockDelete, api.LockAcquire}, pipeline.ResendNever},
		} {
			var ops []api.LockOp
			for _, action := range c.actions {
				ops = append(ops, apitest.LockOp(action, "k"))
			}
			if got := recordapi.ResendOf(ops); got != c.want {
				t.Errorf("%v: got the rule %d, want %d", c.actions, got, c.want)
			}
			for _, failure := range []error{cluster.ErrUnavailable, cluster.ErrOutcomeUnknown} {
				n.Failure = []error{failure, nil}
				l.Apply(ops, make([]api.LockResult, len(ops)))
				again := len(n.Failure) == 0
				name := fmt.Sprintf("%v after %q", c.actions, failure)
				assert.Equal(t, name+": sent again", again, c.want == pipeline.ResendSame)
				assert.Equal(t, name+": doubtful", l.Conn().Doubtful(), again && failure == cluster.ErrOutcomeUnknown)
			}
		}
	})
}

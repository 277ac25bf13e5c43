package once

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// delayVariable names a directory. The supervisor that creates it starts late, as it would on a machine that is swapping.
const delayVariable = "SYLLECTA_TEST_DELAY"

// A variable is initialized before the function init that turns this binary into the supervisor.
var _ = delayFirstSupervisor()

func delayFirstSupervisor() bool {
	isFirst := os.Args[0] == supervisorName && os.Mkdir(os.Getenv(delayVariable), 0o700) == nil
	if isFirst {
		time.Sleep(maxStartDelay)
	}
	return isFirst
}

func TestReconcileClaimsAgainIfTheSupervisorStartsLate(t *testing.T) {
	testcluster.Need(t, "sh")
	testcluster.Long(t)
	t.Parallel()
	var mu sync.Mutex
	var routes []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		routes = append(routes, r.Method+" "+r.URL.Path)
		fmt.Fprint(w, `{"locked":true,"atMostOnce":true,"token":"t","leaseMs":60000,"takeover":false}`)
	}))
	defer server.Close()

	cmd := shell(t, server, Call{Reconcile: "exit 1"}, `exec "$once" echo ran`)
	cmd.Env = append(cmd.Env, delayVariable+"="+filepath.Join(t.TempDir(), "delayed"))
	printed, err := cmd.CombinedOutput()
	if string(printed) != "ran\n" || err != nil {
		t.Errorf("output = %q, %v; want %q", printed, err, "ran\n")
	}

	mu.Lock()
	defer mu.Unlock()
	if !slices.Contains(routes, "POST /v1/record/release") {
		t.Errorf("requests = %q, want a release of the first lock", routes)
	}
}

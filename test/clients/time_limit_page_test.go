package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/clients/pages/timelimit"
	"github.com/syllecta/syllecta/test/testcluster"
)

// These programs surround the examples of docs/idempotency/using-once.md. Their function render hangs until it is told to
// stop, and they print "timed out" if the example fails with a timeout.
const (
	hangingTypeScript = `
import { setTimeout as sleep } from "node:timers/promises"
import { Syllecta } from "syllecta"

const syllecta = new Syllecta()
const order = { id: "order-1" }
function render(_order, { signal }) {
  console.log("rendering")
  return sleep(3_600_000, undefined, { signal }).catch(() => signal.throwIfAborted())
}
try {
%s
} catch (error) {
  if (error.name !== "TimeoutError") throw error
  console.log("timed out")
}
`
	hangingPython = `
import asyncio
from syllecta import Syllecta

syllecta = Syllecta()

async def render(order):
    print("rendering", flush=True)
    await asyncio.sleep(3600)

%s
try:
    asyncio.run(render_in_time({"id": "order-1"}))
except TimeoutError:
    print("timed out", flush=True)
`
)

// TestTimeoutStopsWorkThatHangs checks that each example returns the timeout's error, and releases the lock.
func TestTimeoutStopsWorkThatHangs(t *testing.T) {
	testcluster.Nightly(t)
	const page = "idempotency/using-once.md"
	const heading = "Set a timeout for work that hangs"
	wantPageToShow(t, page, "pages/timelimit/render.go")
	t.Parallel()

	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		tn := newTenant(t)
		switch l.name {
		case typeScript.name:
			code := fmt.Sprintf(hangingTypeScript, blockUnderHeading(t, page, heading, "ts"))
			wantProgramToTimeOut(t, tn.start(t, "sh", "-c", `cd js && exec node --input-type=module -e "$0"`, code))
		case python.name:
			code := fmt.Sprintf(hangingPython, blockUnderHeading(t, page, heading, "python"))
			wantProgramToTimeOut(t, tn.start(t, inPython("-c", code)...))
		default:
			wantGoToTimeOut(t, tn)
		}

		record, err := tn.Record(t.Context(), types.RecordQuery{Scope: "render-invoice", Key: "order-1"})
		assert.Must(t, err)
		if record.State != "absent" {
			t.Errorf("record: got %s, want absent", record.State)
		}
	})
}

func wantProgramToTimeOut(t *testing.T, p *program) {
	t.Helper()
	got := strings.Join([]string{p.line(t), p.line(t)}, ", ")
	if want := "rendering, timed out"; got != want {
		t.Fatalf("output: got %q, want %q", got, want)
	}
}

func wantGoToTimeOut(t *testing.T, tn tenant) {
	t.Helper()
	hang := func(ctx context.Context, _ string) (string, error) {
		<-ctx.Done()
		return "", ctx.Err()
	}
	failure := make(chan error, 1)
	go func() {
		_, err := timelimit.RenderInTime(t.Context(), tn.Client, hang, "order-1")
		failure <- err
	}()
	if err := receive(t, "the timeout", failure); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("error: got %v, want %v", err, context.DeadlineExceeded)
	}
}

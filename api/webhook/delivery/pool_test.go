package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestPoolLeavesASlotToEachDestination(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		destinations, tenants int
		failing               bool
		most                  int
	}{
		"two of the same tenant hang": {2, 1, false, 2 + maxInFlight*2/3 + 1},
		"many hang":                   {500, 50, false, 500 + maxInFlight},
		"thousands are dead":          {5_000, 50, true, ownSlots/2 + maxInFlight/2},
	} {
		p := newPool()
		var held []*slot
		for i := range c.destinations {
			source := &fsm.Source{ID: fsm.SourceID(i + 1), Tenant: fsm.TenantID(i%c.tenants + 1)}
			for open := range fsm.MaxSourceConcurrency {
				if s := p.take(source, c.failing, open); s != nil {
					held = append(held, s)
				}
			}
		}
		if len(held) > c.most || p.inFlight() != len(held) {
			t.Errorf("%s: %d slots, %d in flight, want at most %d", name, len(held), p.inFlight(), c.most)
		}
		s := p.take(&fsm.Source{ID: 9_999, Tenant: 1}, false, 0)
		if s == nil || s.reserve(1<<20) != nil {
			t.Fatalf("%s: another destination gets nothing", name)
		}
		for _, s := range append(held, s) {
			s.end(100)
			s.close()
		}
		for _, b := range []budget{p.own, p.shared, p.memory, p.largeMemory} {
			assert.Equal(t, name+": free amount of a budget", b.free, b.size)
			assert.Equal(t, name+": destinations that hold some of a budget", len(b.destinations), 0)
			assert.Equal(t, name+": tenants that hold some of a budget", len(b.tenants), 0)
			assert.Equal(t, name+": open slots", p.open, 0)
		}
	}
}

func TestPoolBoundsPayloads(t *testing.T) {
	t.Parallel()
	p := newPool()
	take := func(n int) *slot { return p.take(&fsm.Source{ID: fsm.SourceID(n), Tenant: fsm.TenantID(n)}, false, 0) }
	first, third := take(1), take(3)
	if first.reserve(25<<20) != nil {
		t.Fatal("the first large payload must wait, want it to fit")
	}
	if take(2).reserve(25<<20) != nil {
		t.Fatal("the second large payload must wait, want it to fit")
	}
	if take(4).reserve(ownBytes) != nil {
		t.Fatal("a small payload must wait after two large ones, want it to fit")
	}
	wait := third.reserve(25 << 20)
	if wait == nil {
		t.Fatal("a third large payload fits")
	}
	first.end(0)
	if <-wait; third.reserve(25<<20) != nil {
		t.Error("it does not fit after the first has ended")
	}
}

func TestPayloadsCountWithTheirDecodedSize(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	play(t, "hanging", hang, nil, func(t *testing.T, s *scene) {
		plain, err := webhook.EncodeCompressed(webhook.Stored{Payload: []byte(`"` + strings.Repeat("x", maxPayloadBytes/2) + `"`)}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for n := range uint64(2) {
			s.apply(fsm.AcceptEvent{
				Tenant: tenantID, Source: s.source.ID, Nonce: n + 1, ProviderID: fmt.Sprint("bad", n),
				Payload: s.key().Seal(payloadPurpose(s.source), plain),
			})
		}
		for want := range int64(2) {
			time.Sleep(AttemptTimeout * 2 / 3)
			if n := s.requests.Load(); n != want+1 {
				t.Errorf("%d requests after %v, want %d", n, time.Since(s.began), want+1)
			}
		}
	})
}

func TestLargePayloadsLeaveMemoryToOthers(t *testing.T) {
	t.Parallel()
	p := newPool()
	for n, bytes := range []int{17 << 20, 17 << 20, ownBytes + 1, webhook.MaxLargeBytes} {
		if p.take(&fsm.Source{ID: fsm.SourceID(n + 1), Tenant: fsm.TenantID(n + 1)}, false, 0).reserve(bytes) != nil {
			t.Errorf("payload %d of %d bytes waits", n, bytes)
		}
	}
}

func TestTemporaryDestinationsTakeNothingFromPermanentOnes(t *testing.T) {
	t.Parallel()
	leader := &term{pool: newPool(), temporaryPool: newTemporaryPool()}
	for id := range fsm.SourceID(fsm.MaxTemporaryDestinations) {
		laptop := &fsm.Source{ID: id + 2, Tenant: 1, Destination: fsm.TemporaryPrefix + "a"}
		for range fsm.MaxSourceConcurrency {
			if held := leader.poolOf(laptop).take(laptop, false, 0); held != nil {
				held.reserve(1 << 20)
			}
		}
	}

	production := &fsm.Source{ID: 1, Tenant: 1}
	for attempt := range DefaultConcurrency {
		held := leader.poolOf(production).take(production, true, attempt)
		if held == nil {
			t.Fatalf("attempt %d of a failing destination got no slot", attempt)
		}
		if held.reserve(100<<10) != nil {
			t.Fatalf("attempt %d of a failing destination got no memory", attempt)
		}
	}
}

package listeners

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const timeout = 15 * time.Second

var destination = &fsm.Source{Tenant: 1, PublicID: "dst_1"}

// leading returns a running hub, and its node, which has a temporary destination. stepDown ends the node's term.
func leading(t *testing.T) (h *Hub, n *fakenode.Node, stepDown func()) {
	n, _ = fakenode.New(t, "n1")
	s := fsm.Source{
		Tenant: destination.Tenant, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName,
		DedupeWindowMs: fsm.DefaultDedupeWindowMs,
	}
	n.Apply(fsm.PutSource{Source: s})
	s.PublicID, s.Parent, s.Destination, s.CallbackURL = "dst_1", "src_1", "listen_a", fsm.ListenerURL
	n.Apply(fsm.PutSource{Source: s})

	h = new(Hub)
	term, stepDown := context.WithCancel(t.Context())
	go h.Run(term, n)
	synctest.Wait()
	return h, n, stepDown
}

// send makes an attempt. isConnected is what package delivery learns: whether the request may have reached the service.
func send(t *testing.T, h *Hub) (resp *http.Response, isConnected bool, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { isConnected = true }})
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fsm.ListenerURL, strings.NewReader("body"))
	if err != nil {
		t.Fatal(err)
	}
	resp, err = Transport{Hub: h, Destination: destination, Event: new(fsm.Event)}.RoundTrip(r)
	return resp, isConnected, err
}

// respondOnce is a listener that takes one attempt. With nil, it never responds.
func respondOnce(t *testing.T, h *Hub, response *types.ListenerResponse) {
	go func() {
		a, err := h.Take(t.Context(), destination)
		if err != nil || string(a.Body) != "body" {
			t.Errorf("the listener got %+v, %v", a, err)
		} else if response != nil {
			response.AttemptID = a.ID
			h.Arrive(destination, response)
			h.Arrive(destination, response) // a repeated request
		}
	}()
	synctest.Wait()
}

func TestOutcomesOfAnAttempt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		response    *types.ListenerResponse
		want        error
		isConnected bool
		takes       time.Duration
	}{
		"the service is down":   {&types.ListenerResponse{Refused: true}, syscall.ECONNREFUSED, false, 0},
		"the service hangs up":  {&types.ListenerResponse{}, io.ErrUnexpectedEOF, true, 0},
		"the laptop has closed": {nil, context.DeadlineExceeded, true, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, _, _ := leading(t)
			respondOnce(t, h, c.response)
			began := time.Now()
			_, isConnected, err := send(t, h)
			assert.ErrorIs(t, name, err, c.want)
			assert.Equal(t, name+": connected", isConnected, c.isConnected)
			assert.Equal(t, name+": duration", time.Since(began), c.takes)
		})
	}
}

func TestResponseIsPassedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := leading(t)
		respondOnce(t, h, &types.ListenerResponse{Status: 429, RetryAfter: "7", Body: base64.StdEncoding.EncodeToString([]byte("slow"))})
		resp, _, err := send(t, h)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		assert.Equal(t, "status", resp.StatusCode, 429)
		assert.Equal(t, "Retry-After", resp.Header.Get("Retry-After"), "7")
		assert.Equal(t, "body", string(body), "slow")
	})
}

func TestMissingListenerIsARefusedConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := leading(t)
		wantMissing := func(after time.Duration) {
			t.Helper()
			began := time.Now()
			_, isConnected, err := send(t, h)
			assert.ErrorIs(t, "send", err, ErrMissing)
			assert.Equal(t, "connected", isConnected, false)
			assert.Equal(t, "duration", time.Since(began), after)
		}
		wantMissing(0)
		h.Arrive(destination, nil)
		wantMissing(betweenRequests)
		wantMissing(0)
	})
}

func TestListenersLeaveWithTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, _, stepDown := leading(t)
		time.AfterFunc(time.Second, stepDown)
		for range 2 {
			if _, err := h.Take(t.Context(), destination); !errors.Is(err, cluster.ErrNotLeader) {
				t.Errorf("the error is %v, want ErrNotLeader", err)
			}
		}
	})
}

func TestTemporaryDestinationExpiresWithoutAListener(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, n, _ := leading(t)
		exists := func() bool {
			synctest.Wait()
			return n.Directory().Source(destination.Tenant, destination.PublicID) != nil
		}
		listening, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		h.Take(listening, destination)

		time.Sleep(expiresAfter - time.Second)
		if !exists() {
			t.Fatal("the destination was removed too early")
		}
		time.Sleep(checkEvery + time.Second)
		if exists() {
			t.Error("the destination was not removed")
		}
	})
}

func TestAttemptEndsWithItsDestination(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, n, _ := leading(t)
		time.Sleep(time.Second) // so that the hub's next check comes before the attempt's timeout
		respondOnce(t, h, nil)
		n.Apply(fsm.RemoveTemporary{Tenant: destination.Tenant, PublicID: destination.PublicID})
		if _, _, err := send(t, h); !errors.Is(err, ErrMissing) {
			t.Errorf("the error is %v, want ErrMissing", err)
		}
	})
}

func TestKeysOfConnectedListeners(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := leading(t)
		service, laptop := types.ListenerKey{ID: "key_a"}, types.ListenerKey{ID: "key_b"}
		wantKeys := func(want ...types.ListenerKey) {
			t.Helper()
			if got := h.Keys(destination); !slices.Equal(got, want) {
				t.Errorf("the keys are %v, want %v", got, want)
			}
		}
		h.Attend(destination, laptop)()
		h.Attend(destination, service)
		h.Attend(destination, service)()
		wantKeys(service, laptop)
		time.Sleep(betweenRequests)
		wantKeys(service)
	})
}

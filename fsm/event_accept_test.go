package fsm

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestLargePayloadNeedsLevel5(t *testing.T) {
	t.Parallel()
	c := AcceptEvent{
		Tenant: 1, Source: 1, Nonce: 1, ProviderID: strings.Repeat("i", MaxKeyBytes),
		RawType: strings.Repeat("r", MaxEventTypeBytes), Type: strings.Repeat("t", MaxEventTypeBytes),
	}
	for size, level := range map[int]uint32{MaxEventPayloadBytes: 1, MaxEventPayloadBytes + 1: Level5, MaxLargeEventPayloadBytes: Level5} {
		c.Payload = make([]byte, size)
		b := Encode(c)
		got, err := Decode(b)
		what := fmt.Sprintf("%d bytes", size)
		if !assert.NoError(t, what+": Decode", err) {
			continue
		}
		assert.NoError(t, what+": Validate", Validate(b))
		if !reflect.DeepEqual(got, c) { // the payload is too large to print
			t.Errorf("%s: the decoded command differs from the encoded one", what)
		}
		assert.Equal(t, what+": required level", RequiredLevel(c), level)
	}
	asFirstVersion := Encode(AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: "i", Payload: make([]byte, MaxEventPayloadBytes+1)})
	frame, _ := splitFrame(asFirstVersion)
	frame[1] = firstVersion
	if _, err := decodeFrame(frame[:len(frame)-1]); !errors.Is(err, ErrMalformed) { // without the distinction
		t.Errorf("a large payload in the first version: %v", err)
	}
	c.Payload = make([]byte, MaxLargeEventPayloadBytes+1)
	if err := Validate(Encode(c)); !errors.Is(err, ErrMalformed) {
		t.Errorf("a byte too many: %v", err)
	}
}

func TestLargePayloadInASnapshot(t *testing.T) {
	t.Parallel()
	j := connectedJournal(t, Plan{})
	j.apply(noon2026, toLevel5)
	large := anEvent("large")
	large.Payload = make([]byte, MaxLargeEventPayloadBytes)
	if r := j.apply(noon2026, large); r.Outcome != EventAccepted {
		t.Fatal(r.Outcome)
	}
	restored := mustRestore(t, written(t, j.m.Snapshot()))
	if got := len(eventBySeq(restored, 1).Payload); got != len(large.Payload) {
		t.Errorf("%d bytes are restored", got)
	}
}

package webhook

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
)

// Tests that count the allocations of the process are not parallel.

// TestDeepJSONIsCopiedOnce would copy 400 GB if each level moved its content.
func TestDeepJSONIsCopiedOnce(t *testing.T) {
	t.Parallel()
	const depth = maxDepth - 1
	text := `"` + strings.Repeat("x", 20<<20) + `"`
	got := lastingJSON([]byte(`{"v":` + strings.Repeat(`{"b":0,"a":`, depth) + text + strings.Repeat(`}`, depth+1)))
	if !strings.HasSuffix(string(got), strings.Repeat(`{"a":`, depth)+text+strings.Repeat(`,"b":0}`, depth)) {
		t.Error("the fields are not sorted")
	}
}

// TestLongPointerIsFollowedOnce would parse 16 GB if each step parsed its value.
func TestLongPointerIsFollowedOnce(t *testing.T) {
	t.Parallel()
	const depth = 2_000
	body := strings.Repeat(`{"a":`, depth) + `7,"b":[` + strings.Repeat("0,", 2<<20) + "0]" + strings.Repeat("}", depth)
	if id := (&HMAC{IDPointer: strings.Repeat("/a", depth)}).id(Request{}, []byte(body)); id != "7" {
		t.Errorf("the id is %q", id)
	}
}

// TestRunOfStarsIsOneStep has a longer pattern than the API takes, so that a step for each star would never end.
func TestRunOfStarsIsOneStep(t *testing.T) {
	t.Parallel()
	filter := fsm.Filter{ID: 1, Fields: []fsm.FieldFilter{{Pointer: "/a", Values: []string{strings.Repeat("*", 1<<20) + "1"}}}}
	if Refusals([]fsm.Filter{filter}, []byte(`{"a":[`+strings.Repeat("0,", 100_000)+`1]}`)) != nil {
		t.Error("the last element does not match")
	}
}

func TestLongPointersCostASmallEventNothing(t *testing.T) {
	r := Router{OrderBy: strings.Repeat("/a", fsm.MaxPointerBytes/2)}
	if n := testing.AllocsPerRun(1, func() { r.Route(&Event{Payload: []byte(`{}`)}) }); n > 50 {
		t.Errorf("%g allocations", n)
	}
}

func TestWrongSecretIsFoundWithoutCopies(t *testing.T) {
	var fields strings.Builder
	for i := range 50_000 {
		fmt.Fprintf(&fields, `"field%d":0,`, i)
	}
	wide := `{` + fields.String() + `"a":0}`
	for provider, body := range map[string]string{
		"adyen": `{"notificationItems":[{"NotificationRequestItem":` + wide + `}]}`, "msgraph": `{"value":[` + wide + `]}`,
		"mailgun": `{"signature":` + wide + `}`, "slack": "a=" + wide, "twilio": "a=" + wide, "standardwebhooks": wide,
	} {
		s, r := withSecret(provider, "00ff"), post(body, "Webhook-Id", "1", "Webhook-Timestamp", "1", "Webhook-Signature", "v1,AAAA")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Accept(s, r)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > uint64(len(body)/2) || !errors.Is(err, ErrInvalidSignature) {
			t.Errorf("%s: %d bytes for a body of %d: %v", provider, n, len(body), err)
		}
	}
}

func TestBatchSortsItsQueryOnce(t *testing.T) {
	const n = 300
	s := anySigned(t, "sendgrid", "["+strings.Repeat("{},", n)+"{}]").on("POST", "https://in.example/?"+strings.Repeat("a=1&", n))
	if got := testing.AllocsPerRun(1, func() { acceptedEvents(t, s) }); got > n*n/2 {
		t.Errorf("%g allocations", got)
	}
}

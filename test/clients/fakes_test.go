package clients

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	fakeSeed  = flag.Uint64("fake-seed", 1, "the seed of the random cases of TestFakesRespondAsANode")
	fakeCases = flag.Int("fake-cases", 20, "how many random cases TestFakesRespondAsANode adds")
)

// fakeStep is one request of a case in fakes.json, which describes the format.
type fakeStep struct {
	Do    string
	After bool
	With  map[string]json.RawMessage
	Want  map[string]any
}

// fakeRequest and fakeResponse are also the lines that testdata/fake.py and fake.mjs read and print.
type fakeRequest struct {
	First     bool   `json:"first"`
	AdvanceMs int64  `json:"advanceMs"`
	Method    string `json:"method"`
	Path      string `json:"path"`
	Body      string `json:"body"`
}

type fakeResponse struct {
	Status int
	Text   string
}

// TestFakesRespondAsANode runs the shared cases and random ones against the cluster. Each fake must then give the same responses,
// field by field.
func TestFakesRespondAsANode(t *testing.T) {
	t.Parallel()
	var file struct{ Cases map[string][]fakeStep }
	assert.Must(t, json.Unmarshal(assert.MustGet(os.ReadFile("fakes.json")), &file))
	cases := file.Cases
	for i := range *fakeCases {
		cases[fmt.Sprintf("random %d of seed %d", i, *fakeSeed)] = randomFakeCase(rand.New(rand.NewPCG(*fakeSeed, uint64(i))))
	}
	names := slices.Sorted(maps.Keys(cases))
	tn, ofNode := newTenant(t), make([][]map[string]any, len(names))
	var running sync.WaitGroup // the cases mostly wait for leases, so all run at the same time, whatever -parallel says
	for i, name := range names {
		running.Go(func() {
			var err error
			if ofNode[i], err = playFakeCase(name, cases[name], nodeResponder(t, tn, name)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			for at, got := range ofNode[i] {
				for field, want := range cases[name][at].Want {
					if !reflect.DeepEqual(got[field], want) {
						t.Errorf("%s, step %d: the node's %s is not %v: %v", name, at+1, field, want, got)
					}
				}
			}
		})
	}
	running.Wait()
	eachLanguage(t, func(t *testing.T, l language) {
		respond := fakeResponder(t, tn, l)
		for i, name := range names {
			got, err := playFakeCase(name, cases[name], respond)
			assert.Must(t, err)
			for at, want := range ofNode[i] {
				if !reflect.DeepEqual(got[at], want) {
					step := cases[name][at]
					t.Errorf("%s, step %d, %s %.80s\nfake: %v\nnode: %v", name, at+1, step.Do, step.With, got[at], want)
					break
				}
			}
		}
	})
}

type responder func(fakeRequest) (fakeResponse, error)

func nodeResponder(t *testing.T, tn tenant, scope string) responder {
	node, _, _ := strings.Cut(cluster.Servers, ",")
	return func(r fakeRequest) (fakeResponse, error) {
		if r.AdvanceMs > 0 {
			time.Sleep(time.Duration(r.AdvanceMs) * time.Millisecond)
			if err := testcluster.Poll(func() error { // on a busy machine, the cluster clock may be behind
				found, err := tn.Record(t.Context(), types.RecordQuery{Scope: scope, Key: "k"})
				if err == nil && (found.LeaseRemainingMs > 0 && found.LeaseRemainingMs <= 1000 || found.Cached && time.Until(found.ExpiresAt.Time) < time.Minute) {
					return errors.New("the lease or the TTL of a second has not ended")
				}
				return err
			}); err != nil {
				return fakeResponse{}, err
			}
		}
		return sendFakeRequest(&http.Client{Timeout: patience}, node, tn.apiKey, r)
	}
}

func fakeResponder(t *testing.T, tn tenant, l language) responder {
	if l.name == "go" {
		var fake *clienttest.Cluster
		return func(r fakeRequest) (fakeResponse, error) {
			if r.First {
				fake = clienttest.NewCluster(t)
			}
			fake.Advance(time.Duration(r.AdvanceMs) * time.Millisecond)
			return sendFakeRequest(&http.Client{Transport: fake.Transport()}, "http://clienttest.invalid", "key", r)
		}
	}
	p := tn.start(t, map[string][]string{"python": inPython("-S", "testdata/fake.py"), "typescript": {"node", "testdata/fake.mjs"}}[l.name]...)
	return func(r fakeRequest) (response fakeResponse, err error) {
		assert.Must(t, json.NewEncoder(p.stdin).Encode(r))
		return response, json.Unmarshal([]byte(p.line(t)), &response)
	}
}

func sendFakeRequest(c *http.Client, server, apiKey string, r fakeRequest) (fakeResponse, error) {
	req, err := http.NewRequest(r.Method, server+r.Path, strings.NewReader(r.Body))
	if err != nil {
		return fakeResponse{}, err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + apiKey}, "Content-Type": {"application/json"}}
	resp, err := c.Do(req)
	if err != nil {
		return fakeResponse{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return fakeResponse{resp.StatusCode, string(text)}, err
}

// playFakeCase returns the responses in a form that does not depend on chance or on the speed of the machine.
func playFakeCase(scope string, steps []fakeStep, respond responder) (responses []map[string]any, _ error) {
	seen := map[string][]any{}
	for i, step := range steps {
		r := step.request(scope, seen["token"])
		r.First = i == 0
		response, err := respond(r)
		if err != nil {
			return responses, err
		}
		fields := map[string]any{"status": float64(response.Status)}
		if err := flatten(fields, "", response.Text, seen); err != nil {
			return responses, err
		}
		responses = append(responses, fields)
	}
	return responses, nil
}

var repetition = regexp.MustCompile(`<(.)\*(\d+)>`)

func (s fakeStep) request(scope string, tokens []any) (r fakeRequest) {
	r.Method, r.Path, _ = strings.Cut(map[string]string{
		"claim": "POST ", "complete": "PUT ", "read": "GET ", "delete": "DELETE ", "renew": "POST /renew", "release": "POST /release",
	}[s.Do], " ")
	r.Path = "/v1/record" + r.Path
	if s.After {
		r.AdvanceMs = 1050
	}
	with := map[string]json.RawMessage{"scope": assert.MustGet(json.Marshal(scope)), "key": []byte(`"k"`)}
	if s.Do == "claim" {
		with["lockMs"] = []byte("3600000")
	}
	maps.Copy(with, s.With)
	if n, err := strconv.Atoi(string(with["token"])); err == nil {
		with["token"] = []byte(`"` + strings.Repeat("f", 32) + `"`)
		if n < 0 {
			n += len(tokens) + 1
		}
		if n >= 1 && n <= len(tokens) {
			with["token"] = assert.MustGet(json.Marshal(tokens[n-1]))
		}
	}
	var fields []string // json.Marshal would reformat a result
	query := url.Values{}
	for name, value := range with {
		text := repetition.ReplaceAllStringFunc(string(value), func(match string) string {
			parts := repetition.FindStringSubmatch(match)
			return strings.Repeat(parts[1], assert.MustGet(strconv.Atoi(parts[2])))
		})
		fields = append(fields, fmt.Sprintf("%q:%s", name, text))
		query.Set(name, strings.Trim(text, `"`))
	}
	if s.Do == "read" {
		r.Path += "?" + query.Encode()
	} else {
		r.Body = "{" + strings.Join(fields, ",") + "}"
	}
	return r
}

// flatten adds the fields of a JSON object to out, as fakes.json describes them. seen has the values that get a number.
func flatten(out map[string]any, prefix, object string, seen map[string][]any) error {
	var fields map[string]json.RawMessage
	err := json.Unmarshal([]byte(object), &fields)
	for name, raw := range fields {
		var value any
		err = cmp.Or(err, json.Unmarshal(raw, &value))
		switch name {
		case "type", "title", "detail", "requestId", "limit": // for people
			continue
		case "record", "earlierHolder":
			err = cmp.Or(err, flatten(out, name+".", string(raw), seen))
			continue
		case "headers", "body":
			value = string(raw)
		case "token", "fence", "earlierAttemptAt":
			if !slices.Contains(seen[name], value) {
				if last := len(seen[name]) - 1; name == "fence" && last >= 0 && value.(float64) < seen[name][last].(float64) {
					return fmt.Errorf("the fence %v follows %v", value, seen[name][last])
				}
				seen[name] = append(seen[name], value)
			}
			value = float64(slices.Index(seen[name], value) + 1)
		case "createdAt", "expiresAt", "lockedAt":
			at, failed := time.Parse(time.RFC3339, value.(string))
			err, value = cmp.Or(err, failed), time.Until(at).Round(10*time.Minute).Minutes()
		case "leaseMs", "leaseRemainingMs":
			if d := time.Duration(value.(float64)) * time.Millisecond; d > time.Minute {
				value = float64(d.Round(10 * time.Minute).Milliseconds())
			}
		}
		out[prefix+name] = value
	}
	return err
}

// randomFakeCase lets a second pass after each lease or TTL of a second, so that no response depends on the speed of the machine.
func randomFakeCase(r *rand.Rand) (steps []fakeStep) {
	choices := map[string]map[string][]string{
		"claim": {
			"owner":       {"", `"a"`, `"b"`},
			"fingerprint": {"", `"x"`, `"x"`, `"y"`, `"x#0123456789abcdef"`, `"#fedcba9876543210"`},
			"lockMs":      {"0", "3600000", "1000", "1000"},
			"ttlSeconds":  {"", "1200"},
			"atMostOnce":  {"", "", "true"},
			"reconcile":   {"", "", "true"},
		},
		"renew":    {"token": {"-1", "-1", "-2"}, "lockMs": {"0", "7200000", "1000"}, "newAttempt": {"", "true"}},
		"release":  {"token": {"", "", "-1", "-2"}, "owner": {"", `"a"`, `"b"`}},
		"complete": {"token": {"", "-1", "-1", "-2"}, "body": {"", "[1, 2]"}, "ttlSeconds": {"", "1", "2400"}, "ifState": {"", "", `"absent"`, `"lapsed"`}},
		"delete":   {"ifState": {"", `"locked"`, `"lapsed"`, `"completed"`}},
	}
	actions := []string{"claim", "claim", "claim", "claim", "renew", "renew", "release", "release", "complete", "delete", "delete"}
	for waits := 0; waits < 3 && len(steps) < 40; {
		step, read := fakeStep{Do: actions[r.IntN(len(actions))], With: map[string]json.RawMessage{}}, fakeStep{Do: "read"}
		for _, name := range slices.Sorted(maps.Keys(choices[step.Do])) {
			values := choices[step.Do][name]
			if value := values[r.IntN(len(values))]; value != "" {
				step.With[name] = []byte(value)
				read.After = read.After || value == "1000" || value == "1"
			}
		}
		if steps = append(steps, step, read); read.After {
			waits++
		}
	}
	return steps
}

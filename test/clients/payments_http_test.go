package clients

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// plainLease is a lease that no test outlasts, in seconds.
const plainLease = "3600"

// The arguments that select each protection.
var (
	reconcileArgs  = []string{plainLease}
	atMostOnceArgs = []string{plainLease, "--at-most-once"}
	protections    = map[string][]string{"atMostOnce": atMostOnceArgs, "reconcile": reconcileArgs}
)

func shellPayer(t *testing.T) []string {
	testcluster.Need(t, "bash", "curl", "jq")
	return []string{"bash", assert.MustGet(filepath.Abs("../../docs/examples/payments/pay.sh"))}
}

func javaPayer(t *testing.T) []string {
	testcluster.Need(t, "curl")
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", compileJavaOnce(t, "testdata/http/Payer.java"), "Payer"}
}

func TestPaymentWithPlainHTTP(t *testing.T) {
	recipe := shellPayer(t)
	testPlainPayments(t, recipe)

	t.Run("invalid arguments lock nothing", func(t *testing.T) {
		s := newPlainShop(t, &cluster, recipe)
		for _, lease := range []string{"", "15m", "900.5", "-900", "0"} {
			s.click(lease).wantFailure("the lease must be")
		}
		s.click(plainLease, "--atmostonce").wantFailure("the third argument")
		assert.Equal(t, "the order's state", s.record().State, "absent")
	})
}

func TestPaymentWithJava(t *testing.T) {
	testcluster.Nightly(t)
	recipe := javaPayer(t)
	testPlainPayments(t, recipe)

	t.Run("run releases after a failure, but not after a takeover", func(t *testing.T) {
		s := newPlainShop(t, &cluster, recipe)
		first := s.click(plainLease, "--unprotected")
		first.calls("charge") <- ""
		first.wantFailure("has failed")
		assert.Equal(t, "the state after a failure", s.record().State, "absent")

		s.leaveLapsedLock()
		second := s.click(plainLease, "--unprotected")
		second.calls("charge") <- ""
		second.wantFailure("has failed")
		assert.Equal(t, "the state after a takeover", s.record().State, "locked")
	})
	t.Run("a lease within the search lag locks nothing", func(t *testing.T) {
		s := newPlainShop(t, &cluster, recipe)
		s.click("60").wantFailure("longer than the search lag")
		assert.Equal(t, "the order's state", s.record().State, "absent")
	})
	t.Run("a SafeError of the lookup keeps the lock", func(t *testing.T) {
		s := newPlainShop(t, &cluster, recipe)
		s.leaveLapsedLock()
		click := s.click(reconcileArgs...)
		click.calls("look-up") <- "refused"
		click.wantFailure("the lookup has failed")
		assert.Equal(t, "the order's state", s.record().State, "locked")
	})
}

func testPlainPayments(t *testing.T, recipe []string) {
	for name, args := range protections {
		t.Run("the leader is killed during the charge/"+name, func(t *testing.T) {
			s := newPlainShop(t, &cluster, recipe)
			click := s.click(args...)
			response := click.calls("charge")
			withoutLeader(t, func(string) {
				response <- "pi_1"
				click.wantPayment("pi_1")
				s.click(args...).wantPayment("pi_1")
			})
		})
	}
	t.Parallel() // only now, when no more leaders are killed

	for name, story := range plainStories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			story(t, newPlainShop(t, &cluster, recipe))
		})
	}
}

var plainStories = map[string]func(*testing.T, *plainShop){
	"a decline frees the order for another card": func(t *testing.T, s *plainShop) {
		for _, args := range protections {
			declined := s.click(args...)
			declined.calls("charge") <- "declined"
			declined.wantFailure("declined")
			assert.MustEqual(t, "the state after a decline", s.record().State, "absent")
		}
		paid := s.click(atMostOnceArgs...)
		paid.calls("charge") <- "pi_1"
		paid.wantPayment("pi_1")
		assert.Greater(t, "the record's TTL", time.Until(s.record().Record.ExpiresAt.Time), 29*24*time.Hour)
	},
	"a crash after the charge blocks the key until a lookup finds it": func(_ *testing.T, s *plainShop) {
		s.click(atMostOnceArgs...).crashInCharge()
		s.click(atMostOnceArgs...).wantFailure("key_blocked")
		s.click(atMostOnceArgs...).wantFailure("key_blocked") // the rejected click has not freed the key
		click := s.click(reconcileArgs...)
		click.calls("look-up") <- "pi_1"
		click.wantPayment("pi_1")
		s.click(reconcileArgs...).wantPayment("pi_1")
	},
	"an unknown outcome keeps the whole lease, and then blocks the key": func(t *testing.T, s *plainShop) {
		click := s.click(atMostOnceArgs...)
		click.calls("charge") <- ""
		click.wantFailure("")
		assert.Greater(t, "the rest of the lease, in ms", s.record().LeaseRemainingMs, plainSearchLag.Milliseconds())
		s.expireLease()
		s.click(atMostOnceArgs...).wantFailure("key_blocked")
	},
	"an empty payment is not saved": func(t *testing.T, s *plainShop) {
		click := s.click(reconcileArgs...)
		click.calls("charge") <- "\n"
		click.wantFailure("the outcome is unknown")
		assert.Equal(t, "the order's state", s.record().State, "locked")
	},
	"a saved failure is no payment": func(t *testing.T, s *plainShop) {
		_, err := s.CompleteRecord(t.Context(), types.Completion{Scope: chargeScope, Key: plainOrder, Status: http.StatusInternalServerError})
		assert.Must(t, err)
		s.click(reconcileArgs...).wantFailure("the saved result is a failure")
	},
	"a failed lookup keeps the lock": func(t *testing.T, s *plainShop) {
		s.leaveLapsedLock()
		click := s.click(reconcileArgs...)
		click.calls("look-up") <- ""
		click.wantFailure("")
		assert.Equal(t, "the order's state", s.record().State, "locked")
	},
	"after a takeover and a decline, the next click looks at once": func(t *testing.T, s *plainShop) {
		s.leaveLapsedLock()
		declined := s.click(reconcileArgs...)
		declined.calls("look-up") <- "none"
		declined.calls("charge") <- "declined"
		declined.wantFailure("declined")
		assert.MustEqual(t, "the state after the decline", s.record().State, "lapsed")

		next := s.click(reconcileArgs...)
		next.calls("look-up") <- "none"
		next.calls("charge") <- "pi_1"
		next.wantPayment("pi_1")
	},
	"a click that was taken over neither charges nor reports a payment": func(_ *testing.T, s *plainShop) {
		slowCharge := s.click(reconcileArgs...)
		charge := slowCharge.calls("charge")
		s.expireLease()
		slowLookup := s.click(reconcileArgs...)
		staleLookup := slowLookup.calls("look-up")
		s.expireLease()
		last := s.click(reconcileArgs...)
		lookup := last.calls("look-up")

		charge <- "pi_1"
		slowCharge.wantFailure("lock_lost")
		staleLookup <- "none"
		slowLookup.wantFailure("lock_lost")
		lookup <- "pi_1"
		last.wantPayment("pi_1")
	},
	"a claim that is granted after its first release is undone": func(t *testing.T, s *plainShop) {
		var owner atomic.Pointer[string]
		var lateClaim sync.Once
		s.servers = rewritingProxy(t, func(request, response string) (int, string) {
			if request == "POST /v1/record/release" {
				lateClaim.Do(func() {
					_, err := s.ClaimRecord(t.Context(), types.Claim{Scope: chargeScope, Key: plainOrder, Owner: *owner.Load(), AtMostOnce: true})
					assert.Equal(t, "the error of the late claim", err, nil)
				})
				return http.StatusOK, response
			}
			if owner.Swap(&s.record().Owner) == nil {
				return http.StatusGatewayTimeout, "the grant is lost"
			}
			return http.StatusRequestTimeout, "give up" // ends the retries, which would take 15 seconds
		})
		s.click(atMostOnceArgs...).wantFailure("give up")
		assert.Equal(t, "the order's state", s.record().State, "absent")
	},
	"the first response to each request is lost": func(t *testing.T, s *plainShop) {
		var seen sync.Map
		s.servers = rewritingProxy(t, func(request, response string) (int, string) {
			if _, isRepeated := seen.LoadOrStore(request, true); !isRepeated {
				return http.StatusGatewayTimeout, "the response is lost"
			}
			return http.StatusOK, response
		})
		click := s.click(reconcileArgs...)
		click.calls("charge") <- "pi_1"
		click.wantPayment("pi_1")
	},
	// An older leader grants such a lock, and a newer one confirms the repeated claim.
	"atMostOnce does not charge after a confirmed takeover": func(t *testing.T, s *plainShop) {
		s.servers = rewritingProxy(t, func(_, response string) (int, string) {
			return http.StatusOK, strings.Replace(response, `"takeover":false`, `"takeover":true`, 1)
		})
		s.click(atMostOnceArgs...).wantFailure("an earlier")
		assert.Equal(t, "the order's state", s.record().State, "locked")
	},
}

// rewritingProxy passes requests on to the cluster, and lets rewrite replace each successful response. It identifies a request
// by its method and path.
func rewritingProxy(t *testing.T, rewrite func(request, response string) (status int, body string)) (url string) {
	node, _, _ := strings.Cut(cluster.Servers, ",")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, text := passToNode(r, node)
		if status == http.StatusOK {
			status, text = rewrite(r.Method+" "+r.URL.Path, text)
		}
		w.WriteHeader(status)
		io.WriteString(w, text)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// passToNode sends a request on to a node, and follows its redirect. If no node responds, the status is 502.
func passToNode(r *http.Request, node string) (status int, text string) {
	body, _ := io.ReadAll(r.Body) // the node rejects an incomplete one
	request := assert.MustGet(http.NewRequestWithContext(r.Context(), r.Method, node+r.URL.Path, bytes.NewReader(body)))
	request.Header.Set("Authorization", r.Header.Get("Authorization"))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return http.StatusBadGateway, err.Error()
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if err != nil {
		return http.StatusBadGateway, err.Error()
	}
	return response.StatusCode, string(body)
}

// TestPaymentsAtAnOlderLeader runs both recipes against the last release that ignores atMostOnce and reconcile.
func TestPaymentsAtAnOlderLeader(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	recipes := map[string][]string{"shell": shellPayer(t), "java": javaPayer(t)}
	dir := t.TempDir()
	oldBinary, err := testcluster.ReleaseOf("0.16.0").Build(dir)
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	var old testcluster.Cluster
	t.Cleanup(old.Stop)
	assert.Must(t, old.Start(oldBinary, dir, nil))

	for language, recipe := range recipes {
		for name, args := range protections {
			t.Run(language+"/"+name, func(t *testing.T) {
				newPlainShop(t, &old, recipe).click(args...).wantFailure("did not confirm atMostOnce")
			})
		}
	}
}

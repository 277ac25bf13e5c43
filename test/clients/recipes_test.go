package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/gofiber/fiber/v3"
	"github.com/stripe/stripe-go/v83"
	"github.com/stripe/stripe-go/v83/webhook"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/clients/recipes"
)

// deliverMany delivers each of three ids eight times at once, and kills the leader while the first effect is under way.
func deliverMany(t *testing.T, deliver func(id int, effect func()) error) {
	var effects [3]atomic.Int32
	var deliveries sync.WaitGroup
	t.Cleanup(deliveries.Wait)
	held, proceed := context.WithCancel(t.Context())
	defer proceed()
	for i := range 8 * len(effects) {
		id := i % len(effects)
		deliveries.Go(func() {
			if err := deliver(id, func() { effects[id].Add(1); <-held.Done() }); err != nil {
				t.Error(err)
			}
		})
	}
	eventually(t, "an effect begins", func() bool { return effects[0].Load() > 0 || t.Failed() })
	killLeader(t)
	proceed()
	deliveries.Wait()
	for id := range effects {
		if n := effects[id].Load(); n != 1 {
			t.Errorf("id %d had %d effects", id, n)
		}
	}
}

func TestRecipesAreShort(t *testing.T) {
	t.Parallel()
	const maxLines = 10 // without imports, comments and empty lines
	files, err := os.ReadDir("recipes")
	assert.Must(t, err)
	for _, file := range files {
		text, err := os.ReadFile("recipes/" + file.Name())
		assert.Must(t, err)
		_, code, _ := strings.Cut(string(text), "\n)\n")
		if n := len(regexp.MustCompile(`(?m)^\t*[^\s/]`).FindAllString(code, -1)); n == 0 || n > maxLines {
			t.Errorf("%s has %d lines of code, want 1 to %d", file.Name(), n, maxLines)
		}
	}
}

func TestStripeRecipe(t *testing.T) {
	const secret = "whsec_test"
	tn := newTenant(t)
	send := func(id int, signedWith string, fulfil func() error) error {
		body := fmt.Appendf(nil, `{"id":"evt_%d","object":"event","api_version":%q}`, id, stripe.APIVersion)
		signed := webhook.GenerateTestSignedPayload(&webhook.UnsignedPayload{Payload: body, Secret: signedWith})
		return recipes.HandleStripe(t.Context(), tn.Client, body, signed.Header, secret, func(context.Context, stripe.Event) error { return fulfil() })
	}
	// Neither of these may use up its event.
	if err := send(0, "whsec_forged", func() error { return nil }); !errors.Is(err, webhook.ErrNoValidSignature) {
		t.Fatalf("a forged event: %v", err)
	}
	if err := send(1, secret, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
		t.Fatalf("an event whose fulfilment fails: %v", err)
	}
	deliverMany(t, func(id int, effect func()) error { return send(id, secret, func() error { effect(); return nil }) })
}

// TestGoStripeClient charges at most once with Stripe's own client, against a mock.
func TestGoStripeClient(t *testing.T) {
	t.Parallel()
	tn := newTenant(t)
	intent := func(descriptionBytes int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"id":"pi_1","customer":"cus_1","description":%q}`, strings.Repeat("x", descriptionBytes))
		}
	}
	for name, c := range map[string]struct {
		respond  http.HandlerFunc
		requests int32
		later    error
	}{
		"charged":            {intent(1), 1, nil},
		"300 KB":             {intent(300_000), 1, syllecta.ErrValueNotKept},
		"1 MB":               {intent(1_040_000), 1, syllecta.ErrValueNotKept},
		"dropped connection": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 1, syllecta.ErrInProgress},
		"half a response":    {func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") }, 1, syllecta.ErrInProgress},
		"declined": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error":{"type":"card_error","message":"declined"}}`, http.StatusPaymentRequired)
		}, 2, nil},
	} {
		var requests atomic.Int32
		mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { requests.Add(1); c.respond(w, r) }))
		defer mock.Close()
		sc := stripe.NewClient("sk_test", stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{
			URL: &mock.URL, MaxNetworkRetries: new(int64(0)), LeveledLogger: &stripe.LeveledLogger{Level: stripe.LevelNull},
		})))
		pay := func() (*stripe.PaymentIntent, error) {
			return syllecta.Once(t.Context(), tn.Client, "charge-order", name, func(ctx context.Context, _ *syllecta.Lock) (*stripe.PaymentIntent, error) {
				return sc.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{})
			}, syllecta.AtMostOnce(), syllecta.Wait(0))
		}
		pay()
		got, err := pay()
		if requests.Load() != c.requests || c.requests == 1 && !errors.Is(err, c.later) || err == nil && got.Customer.ID != "cus_1" {
			t.Errorf("%s: got %v after %d requests", name, err, requests.Load())
		}
	}
}

func TestWatermillRecipe(t *testing.T) {
	d := middleware.Deduplicator{
		Repository: recipes.SeenMessages{Client: newTenant(t).Client}, KeyFactory: middleware.NewMessageHasherSHA256(1024), Timeout: patience,
	}
	deliverMany(t, func(id int, effect func()) error {
		handle := d.Middleware(func(*message.Message) ([]*message.Message, error) { effect(); return nil, nil })
		_, err := handle(message.NewMessage("", fmt.Append(nil, id)))
		return err
	})
}

func TestWatermillRecipeOutwaitsADeadConsumer(t *testing.T) {
	t.Parallel()
	fake := clienttest.NewCluster(t)
	seen := recipes.SeenMessages{Client: fake.Client}
	fake.Crash(clienttest.BeforeSave, func() { seen.IsDuplicate(t.Context(), "message") })
	duplicate, err := seen.IsDuplicate(t.Context(), "message")
	assert.Must(t, err)
	if duplicate {
		t.Error("the redelivery was dropped")
	}
}

// TestFiberRecipe has an app for each request. Three customers use the same key.
func TestFiberRecipe(t *testing.T) {
	tn := newTenant(t)
	deliverMany(t, func(id int, effect func()) error {
		customer := fmt.Sprint("customer ", id)
		app := fiber.New()
		app.Use(recipes.FiberIdempotency(tn.Client, func(fiber.Ctx) string { return customer }))
		app.Post("/", func(c fiber.Ctx) error { effect(); return c.Status(201).SendString(customer) })
		r := httptest.NewRequest("POST", "/", nil)
		r.Header.Set("X-Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
		resp, err := app.Test(r, fiber.TestConfig{Timeout: patience})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != 201 || string(body) != customer {
			return fmt.Errorf("%s got %s: %s", customer, resp.Status, body)
		}
		return nil
	})
}

package delivery

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/time/rate"
)

// planned is a webhook of a situation.
type planned struct {
	at        time.Duration
	subject   int
	isBad     bool // the handler fails on every request for this event
	hangsOnce bool // the handler hangs on the first request for this event
}

// situation is an ordinary trouble of a handler whose destination has the default settings.
type situation struct {
	name       string
	plan       []planned
	isOrdered  bool          // the subject is the order key
	fails      int           // how the handler fails on bad events, and on all events until backAt
	backAt     time.Duration // when the outage at the start ends; 0 without an outage
	latency    time.Duration // of a response; 0 is 20 ms
	limit      int           // of requests in a second, beyond which the handler responds with 429; 0 for none
	retryAfter string        // of each failed response
	most       bounds
}

func seconds(n float64) time.Duration { return time.Duration(n*1_000) * time.Millisecond }

// steady plans n good events, gap seconds apart.
func steady(n int, from, gap float64) []planned {
	plan := make([]planned, n)
	for i := range plan {
		plan[i].at = seconds(from + float64(i)*gap)
	}
	return plan
}

func burst(n int, at float64) []planned { return steady(n, at, 0) }

// irregular plans good events for four minutes, at random times that are the same in every run.
func irregular(seed uint64, from, meanGap float64) (plan []planned) {
	random := rand.New(rand.NewPCG(seed, 91))
	for at := from; at < 240; at += random.ExpFloat64() * meanGap {
		plan = append(plan, planned{at: seconds(at)})
	}
	return plan
}

// badIf makes those events of a plan bad whose index satisfies isBad.
func badIf(plan []planned, isBad func(i int) bool) []planned {
	for i := range plan {
		plan[i].isBad = isBad(i)
	}
	return plan
}

func allBad(plan []planned) []planned { return badIf(plan, func(int) bool { return true }) }

// among deals the events of a plan out to that many subjects.
func among(subjects int, plan []planned) []planned {
	for i := range plan {
		plan[i].subject = i % subjects
	}
	return plan
}

// subscriptions plans three events for each of n subscriptions, which begin gap seconds apart. Each is created, and then updated and
// canceled after one step each.
func subscriptions(n int, gap, step float64) (plan []planned) {
	for i := range 3 {
		plan = append(plan, among(n, steady(n, float64(i)*step, gap))...)
	}
	return plan
}

// firstHangsOnce makes a plan begin with a single timeout.
func firstHangsOnce(plan []planned) []planned {
	plan[0].hangsOnce = true
	return plan
}

// checkouts plans five purchases, each with one good event among eight bad ones.
func checkouts() (plan []planned) {
	for customer := range 5 {
		for i, p := range steady(9, float64(customer)*57, 0.1) {
			plan = append(plan, planned{at: p.at, subject: customer, isBad: i != 3})
		}
	}
	return plan
}

// situationHandler is the destination of a situation.
type situationHandler struct {
	situation
	began   time.Time
	limiter *rate.Limiter

	mu        sync.Mutex
	isTried   map[int]bool          // by the event's index in the plan
	handledAt map[int]time.Duration // likewise
}

func (h *situationHandler) RoundTrip(r *http.Request) (*http.Response, error) {
	number, err := strconv.Atoi(strings.TrimLeft(r.Header.Get("Syllecta-Event-Id"), "badgo"))
	if err != nil {
		return nil, err
	}
	status := h.status(number - 1)
	switch status {
	case refuse:
		return nil, syscall.ECONNREFUSED
	case hang:
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	time.Sleep(cmp.Or(h.latency, 20*time.Millisecond))
	return &http.Response{StatusCode: status, Header: http.Header{"Retry-After": {h.retryAfter}}, Body: http.NoBody}, nil
}

func (h *situationHandler) status(i int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	isFirst := !h.isTried[i]
	h.isTried[i] = true
	now := time.Since(h.began)
	switch {
	case now < h.backAt, h.plan[i].isBad:
		return h.fails
	case isFirst && h.plan[i].hangsOnce:
		return hang
	case h.limit > 0 && !h.limiter.Allow():
		return http.StatusTooManyRequests
	}
	h.handledAt[i] = now
	return http.StatusOK
}

// run sends the situation's events, and returns the arrivals of all good ones.
func (c situation) run(s *scene) (arrivals []arrival) {
	slices.SortStableFunc(c.plan, func(a, b planned) int { return cmp.Compare(a.at, b.at) })
	h := &situationHandler{
		situation: c, began: time.Now(), limiter: rate.NewLimiter(rate.Limit(c.limit), c.limit),
		isTried: make(map[int]bool), handledAt: make(map[int]time.Duration),
	}
	s.respond = h
	for _, p := range c.plan {
		time.Sleep(p.at - time.Since(h.began))
		if c.isOrdered {
			s.orderKey = uint64(1 + p.subject)
		}
		if p.isBad {
			s.send(1, "bad", "a")
		} else {
			s.send(1, "good", "a")
		}
	}
	s.delivered(2 * time.Hour)
	s.stop()

	for i, p := range c.plan {
		if !p.isBad {
			arrivals = append(arrivals, arrival{subject: p.subject, sentAt: p.at, at: h.handledAt[i]})
		}
	}
	return arrivals
}

func checkSituations(t *testing.T, situations []situation) {
	for _, c := range situations {
		play(t, c.name, 0, nil, func(t *testing.T, s *scene) {
			var m measures
			m.add(c.run(s), c.backAt)
			m.check(t, c.name, c.most)
		})
	}
}

// A handler that stores each event's object revives a subscription if an older event follows the cancellation. Each such
// subscription has at least one event out of order. Without an order key, release 0.10.0 had 204, 287 and 147 of them here.
func TestSituationsAfterATimeout(t *testing.T) {
	t.Parallel()
	checkSituations(t, []situation{
		{
			name: "subscriptions during a hang", plan: subscriptions(200, 0.15, 3), fails: hang, backAt: seconds(36),
			most: bounds{meanWait: 11.7, longestWait: 13.3, outOfOrder: 40},
		},
		{
			name: "subscriptions in a burst", plan: firstHangsOnce(subscriptions(400, 0, 0)), latency: seconds(0.2),
			most: bounds{meanWait: 37, longestWait: 69, outOfOrder: 20},
		},
		{
			name: "subscriptions beyond a hang", fails: hang, backAt: seconds(36), latency: seconds(0.1),
			plan: subscriptions(200, 0.25, 3),
			most: bounds{meanWait: 15.1, longestWait: 27, outOfOrder: 40},
		},
		{
			name: "ordered subscriptions during a hang", isOrdered: true, fails: hang, backAt: seconds(36),
			plan: subscriptions(200, 0.15, 3),
			most: bounds{meanWait: 11.7, longestWait: 13.3, outOfOrder: 0},
		},
	})
}

func TestSituationsWithHangingEvents(t *testing.T) {
	t.Parallel()
	oneIn := func(n int) func(int) bool { return func(i int) bool { return i%n == 0 } }
	checkSituations(t, []situation{
		{
			name: "quiet shop behind a burst", plan: slices.Concat(allBad(burst(40, 0)), irregular(1, 30, 25)), fails: hang,
			most: bounds{meanWait: 13, longestWait: 45, outOfOrder: 4},
		},
		{
			name: "busy shop behind a burst", plan: slices.Concat(allBad(burst(200, 0)), steady(40, 7.5, 5)), fails: hang,
			most: bounds{meanWait: 8.3, longestWait: 13.8, outOfOrder: 26},
		},
		{
			name: "behind a burst with a few good events", fails: hang,
			plan: slices.Concat(badIf(burst(100, 0), func(i int) bool { return i%10 != 0 }), steady(40, 7.5, 5)),
			most: bounds{meanWait: 44, longestWait: 390, outOfOrder: 34},
		},
		{
			name: "behind a burst that half hangs", fails: hang,
			plan: slices.Concat(badIf(burst(100, 0), oneIn(2)), steady(100, 5.5, 2)),
			most: bounds{meanWait: 40, longestWait: 196, outOfOrder: 104},
		},
		{
			name: "behind a burst with one in 10 hanging", fails: hang,
			plan: slices.Concat(badIf(burst(400, 0), oneIn(10)), steady(150, 5, 1)),
			most: bounds{meanWait: 57, longestWait: 165, outOfOrder: 267},
		},
		{
			name: "behind a burst with one in 25 hanging", fails: hang,
			plan: slices.Concat(badIf(burst(600, 0), oneIn(25)), steady(300, 5, 0.25)),
			most: bounds{meanWait: 33, longestWait: 102, outOfOrder: 429},
		},
		{
			name: "behind two bursts", fails: hang,
			plan: slices.Concat(allBad(burst(8, 0)), burst(20, 0), allBad(burst(40, 0)), steady(100, 5.5, 2)),
			most: bounds{meanWait: 48, longestWait: 190, outOfOrder: 89},
		},
		{
			name: "stream with one in 20 hanging", plan: badIf(irregular(2, 0, 0.4), oneIn(20)), fails: hang,
			most: bounds{meanWait: 2.2, longestWait: 15, outOfOrder: 199},
		},
	})
}

func TestSituationsWithFailingEvents(t *testing.T) {
	t.Parallel()
	checkSituations(t, []situation{
		{
			name: "shop with 500", plan: slices.Concat(allBad(burst(40, 0)), irregular(1, 30, 25)), fails: 500,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "shop with 400", plan: slices.Concat(allBad(burst(40, 0)), irregular(1, 30, 25)), fails: 400,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "mostly bad stream", plan: slices.Concat(allBad(irregular(3, 0, 1)), irregular(4, 5, 10)), fails: 500,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "half bad stream", plan: slices.Concat(allBad(irregular(5, 0, 2)), irregular(6, 0, 2)), fails: 500,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "checkouts", plan: checkouts(), fails: 500,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "ordered checkouts", plan: checkouts(), isOrdered: true, fails: 500,
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "between two bursts", fails: 500,
			plan: slices.Concat(allBad(burst(100, 0)), burst(1, 70), allBad(burst(100, 70.1))),
			most: bounds{meanWait: 0.1, longestWait: 0.1, outOfOrder: 0},
		},
		{
			name: "bulk import", plan: badIf(burst(1_200, 0), func(i int) bool { return i%6 != 0 }), fails: 500,
			most: bounds{meanWait: 3.5, longestWait: 6.9, outOfOrder: 0},
		},
	})
}

func TestSituationsWithOutages(t *testing.T) {
	t.Parallel()
	checkSituations(t, []situation{
		{
			name: "one failure", plan: steady(10, 0, 1), fails: 500, backAt: seconds(0.5),
			most: bounds{meanWait: 0.7, longestWait: 5.6, outOfOrder: 1},
		},
		{
			name: "deploy", plan: steady(40, 0, 1), fails: refuse, backAt: seconds(10),
			most: bounds{meanWait: 0.1, longestWait: 0.2, outOfOrder: 1},
		},
		{
			name: "quiet deploy", plan: burst(1, 0), fails: refuse, backAt: seconds(20),
			most: bounds{meanWait: 12.8, longestWait: 12.8, outOfOrder: 0},
		},
		{
			name: "ordered quiet deploy", plan: burst(1, 0), isOrdered: true, fails: refuse, backAt: seconds(20),
			most: bounds{meanWait: 12.8, longestWait: 12.8, outOfOrder: 0},
		},
		{
			name: "database", plan: steady(150, 0, 1), fails: 500, backAt: seconds(90),
			most: bounds{meanWait: 4.7, longestWait: 345, outOfOrder: 8},
		},
		{
			name: "ordered database", plan: among(5, steady(120, 0, 1)), isOrdered: true, fails: 500, backAt: seconds(60),
			most: bounds{meanWait: 6, longestWait: 365, outOfOrder: 6},
		},
		{
			name: "gateway", plan: steady(150, 0, 1), fails: 503, backAt: seconds(90),
			most: bounds{meanWait: 4.7, longestWait: 345, outOfOrder: 8},
		},
		{
			name: "wrong secret", plan: steady(30, 0, 3), fails: 401, backAt: seconds(60),
			most: bounds{meanWait: 211, longestWait: 365, outOfOrder: 22},
		},
		{
			// Release 0.10.0 had 39 events out of order.
			name: "hang", plan: steady(100, 0, 1), fails: hang, backAt: seconds(50),
			most: bounds{meanWait: 6.6, longestWait: 19.5, outOfOrder: 30},
		},
		{
			name: "ordered cold start", plan: steady(3, 0, 2), isOrdered: true, fails: hang, backAt: seconds(10),
			most: bounds{meanWait: 5.8, longestWait: 5.8, outOfOrder: 0},
		},
		{
			name: "ordered short hang", plan: steady(20, 0, 5), isOrdered: true, fails: hang, backAt: seconds(35),
			most: bounds{meanWait: 4.9, longestWait: 11.3, outOfOrder: 0},
		},
		{
			name: "ordered long hang", plan: steady(20, 0, 5), isOrdered: true, fails: hang, backAt: seconds(86),
			most: bounds{meanWait: 4.4, longestWait: 5.1, outOfOrder: 0},
		},
		{
			name: "rate limit", plan: slices.Concat(burst(150, 0), steady(59, 1, 1)), limit: 5,
			most: bounds{meanWait: 13.7, longestWait: 40, outOfOrder: 78},
		},
		{
			name: "rate limit with Retry-After", plan: slices.Concat(burst(150, 0), steady(59, 1, 1)), limit: 5, retryAfter: "2",
			most: bounds{meanWait: 37, longestWait: 87, outOfOrder: 95},
		},
	})
}

package judge

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

const otherCard = "amex"

// changeCard makes the bank decline a card. All later calls have the fingerprint of another card.
func changeCard(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("card", order{anyCard: true})
	p.call(o, attempt{card: "expired", decline: true})
	s.customers.Go(func() { s.retry(o, 3, s.other(p)) })
	return s.saw(o, declined)
}

// fail makes the work fail in a call of the client's function `once`. The call uses neither the option reconcile nor the
// option at-most-once.
func fail(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("fail", order{repeatable: true, lease: 3 * shortLease})
	p.call(o, attempt{decline: true})
	return len(s.spans().calmFailures(s.journal.story(o.key))) > 0
}

// decline makes the bank decline a card. If the worker lists that error as safe, a payment with another card must then succeed,
// even though the reconcile callback of that payment cannot see charges to the first card. Without a list, the decline counts
// as a crash, and the customer must be able to pay with the first card later.
//
// An unrelated fault can make a listed decline look like a crash. The payment with the other card then fails, and the judge
// repeats this whole scenario.
func decline(p *process, _ *rand.Rand) bool {
	s := p.subject
	listed := s.place("decline", order{byCard: true, safeErrors: true})
	unlisted := s.place("decline", order{byCard: true})
	each([]order{listed, unlisted}, func(o order) {
		p.call(o, attempt{decline: true})
		if s.saw(o, declined) && !p.call(o, attempt{card: otherCard}) {
			p.call(o, attempt{card: otherCard})
		}
	})
	return s.saw(listed, returned) && s.saw(unlisted, declined)
}

// gatewayPage makes the bank's gateway respond with a 504 page before the bank charges. The customer retries at once. One
// order has a reconcile callback that finds only the charges of one card. For that order, the customer also retries with
// another card once the lease has expired.
func gatewayPage(p *process, _ *rand.Rand) bool {
	const delay, lease = 4 * time.Second, 6 * time.Second
	s := p.subject
	var missed atomic.Bool
	orders := []order{{}, {safeErrors: true}, {atMostOnce: true}, {atMostOnce: true, safeErrors: true}, {byCard: true}}
	each(orders, func(o order) {
		o.lease = lease
		o = s.place("page", o)
		p.call(o, attempt{page: true, delay: delay})
		from := now()
		met := s.saw(o, began)
		s.retry(o, 2, p)
		if !met || !s.spans().healthy(p.name, from, now()) {
			missed.Store(true)
		}
		s.customers.Go(func() {
			if o.byCard && sleep(s.ctx, from+lease-now()) {
				s.other(p).call(o, attempt{card: otherCard})
			}
		})
	})
	return !missed.Load()
}

// changeTokens returns an episode in which the first call of each order meets a 504, a decline, both, or a 429. The customer
// then tries once more, with a new card token, and leaves the rest to settle.
func changeTokens(recipes ...recipe) func(*process, *rand.Rand) bool {
	firstCalls := []attempt{{page: true, delay: time.Second}, {page: true, decline: true}, {decline: true}, {rateLimit: true}}
	return func(p *process, _ *rand.Rand) bool {
		s := p.subject
		var missed atomic.Bool
		each(recipes, func(r recipe) {
			each(firstCalls, func(first attempt) {
				o := s.place("tokens", order{recipe: r})
				p.call(o, first)
				if !s.saw(o, began) {
					missed.Store(true)
				}
				s.customers.Go(func() { s.retry(o, 1, s.other(p)) })
			})
		})
		return !missed.Load()
	}
}

// replaceCard lets the first call of an order meet a 429. The customer then pays with another card.
func replaceCard(o order) func(*process, *rand.Rand) bool {
	return func(p *process, _ *rand.Rand) bool {
		s := p.subject
		placed := s.place("replaced", o)
		p.call(placed, attempt{rateLimit: true})
		s.retry(placed, 5, p)
		return s.saw(placed, rateLimited)
	}
}

// workLong makes the call to the bank last three times as long as the lease, while the other process asks for the same
// order.
func workLong(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("long", order{repeatable: true, long: true})
	from := now()
	s.customers.Go(func() {
		if sleep(s.ctx, 2*shortLease) {
			s.other(p).call(o, attempt{})
		}
	})
	p.call(o, attempt{delay: 3 * shortLease})
	starts := s.journal.story(o.key).all(began)
	return len(starts) > 0 && starts[0].process == p.name && s.spans().healthy(p.name, from, starts[0].at+shortLease)
}

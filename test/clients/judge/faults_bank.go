package judge

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

const otherCard = "amex"

// changeCard has a card declined. All later calls have the fingerprint of another.
func changeCard(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("card", order{anyCard: true})
	p.call(o, attempt{card: "expired", decline: true})
	s.customers.Go(func() { s.retry(o, 3, s.other(p)) })
	return s.saw(o, declined)
}

// fail lets the work of a plain once fail.
func fail(p *process, _ *rand.Rand) bool {
	s := p.subject
	o := s.place("fail", order{repeatable: true, lease: 3 * shortLease})
	p.call(o, attempt{decline: true})
	return len(s.spans().calmFailures(s.journal.story(o.key))) > 0
}

// decline has a card declined, and another card must pay, although reconcile knows only its own card.
// A fault can make the decline look like a crash, and then the episode is repeated.
func decline(p *process, _ *rand.Rand) bool {
	s := p.subject
	orders := []order{s.place("decline", order{byCard: true}), s.place("decline", order{byCard: true, safeErrors: true})}
	each(orders, func(o order) {
		p.call(o, attempt{decline: true})
		if s.saw(o, declined) && !p.call(o, attempt{card: otherCard}) {
			p.call(o, attempt{card: otherCard})
		}
	})
	return s.saw(orders[0], returned) && s.saw(orders[1], returned)
}

// gatewayPage has the bank's gateway give up before the bank charges. The customer retries at once, and later with another card.
func gatewayPage(p *process, _ *rand.Rand) bool {
	const delay, lease = 4 * time.Second, 6 * time.Second
	s := p.subject
	var missed atomic.Bool
	each([]order{{}, {safeErrors: true}, {atMostOnce: true}, {atMostOnce: true, safeErrors: true}, {byCard: true}}, func(o order) {
		o.lease = lease
		o = s.place("page", o)
		p.call(o, attempt{page: true, delay: delay})
		from := now()
		met := s.saw(o, began)
		if s.retry(o, 2, p); !met || !s.spans().healthy(p.name, from, now()) {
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

// workLong keeps the work at the bank for three leases, while the other process asks for the same order.
func workLong(p *process, _ *rand.Rand) bool {
	s := p.subject
	o, from := s.place("long", order{repeatable: true, long: true}), now()
	s.customers.Go(func() { _ = sleep(s.ctx, 2*shortLease) && s.other(p).call(o, attempt{}) })
	p.call(o, attempt{delay: 3 * shortLease})
	starts := s.journal.story(o.key).all(began)
	return len(starts) > 0 && starts[0].process == p.name && s.spans().healthy(p.name, from, starts[0].at+shortLease)
}

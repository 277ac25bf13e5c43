// Package delivery delivers accepted events to their destinations. Only the leader does so. The events and the results of
// all attempts are in the replicated state, so the next leader goes on where this one stopped.
//
// # At least once
//
// An event is delivered again if the leader fails before the result of an attempt is committed, or if the response is lost. All
// attempts of an event have the same webhook-id and Idempotency-Key, by which the destination recognises them.
//
// # Parts
//
//   - Guard decides where deliveries may go, by checking the address that is dialled.
//   - A term runs while the node leads. It wakes the destinations after a change, and commits the outcomes of their attempts.
//   - A destination has a loop that decides which of its attempts start.
//   - A queue is a destination's cursor over its due events. It keeps first attempts in order; see "Order" below.
//   - A breaker is a destination's circuit breaker, which tracks the destination's failures and pauses.
//   - An overload follows a timeout. Meanwhile every second attempt takes the newest event instead of the oldest. It ends once
//     old events are being delivered again.
//   - The pool holds the slots (permits for concurrent attempts) and the payload memory of all permanent destinations.
//     Temporary destinations have a smaller pool of their own.
//   - A delivery is an event together with its source and tenant. The HTTP request is made from it.
//   - An outcome is the result of one attempt, together with the command that writes this result to the Raft log.
//
// # Isolation
//
// A destination's loop reads only its own queue, and the node can go on applying entries during that read. The loop has a
// goroutine only while it decides which attempts to start, so a destination that is idle or waiting costs at most a timer. Each
// destination has a slot of its own in the pool, and competes only for further slots and for the memory of large payloads. An
// attempt frees its slot without waiting for its outcome to be committed.
//
// # Order
//
// Events with the same order key get their first attempts one at a time. The event whose attempt is next or running is said to
// have the key's turn.
//
// During an outage of the destination, that event keeps the turn although its attempts fail. The later events with the same key
// have to wait (head-of-line blocking). A failed attempt during such an outage is called excused: it uses up no retry, and the
// event keeps its position in the queue.
//
// # Pauses
//
// A destination that keeps failing pauses its retries, but goes on with new events. A probe is a retry after a pause, which shows
// whether the destination works again. docs/webhooks/retries-and-ordering.md explains this model to users. simulation_test.go
// checks the model's two promises: good events do not wait for events that always fail (poison messages), and an outage does not
// reorder events. simulation_mixed_test.go checks that no mixture of faults leaves an event in the queue.
//
// simulation_situations_test.go plays ordinary troubles, such as a deploy. There and in simulation_test.go, two measures have bounds:
// how long good events wait, and how many arrive out of order, with or without an order key.
package delivery

// Package delivery delivers accepted events to their destinations. Only the leader does so. The events and the results of
// all attempts are in the replicated state, so the next leader goes on where this one stopped.
//
// # At least once
//
// An event is delivered again if the result of an attempt was not committed: the leader was lost, or the response was. All
// attempts of an event have the same webhook-id and Idempotency-Key, by which the receiver recognises them.
//
// # Parts
//
//	Guard        decides where callbacks may go, by the address that is dialled
//	term         wakes the destinations after a change, and commits their reports, while the node leads
//	destination  the loop that decides which attempts of one destination start
//	queue        its cursor over the due events, which keeps the order of first attempts for each key
//	breaker      its failures and its pauses
//	round        the two probes that follow a pause
//	pool         the slots and the payload memory of all destinations
//	delivery     an event with its source and tenant, from which a request is made
//	outcome      the result of one attempt, and its report to the log
//
// # Isolation
//
// A loop reads only its own queue, from a view that does not keep the node from applying entries. It has a goroutine only
// while it decides, so a destination that is idle or waits costs a timer at most. Each destination has a slot of its own in the
// pool, and competes only for further slots and for the memory of large payloads. A slot is free again before its report is committed.
//
// # Pauses
//
// A destination either sends its due events in order, or pauses and sends only probes. docs/WEBHOOKS.md has the model in the words
// of its users, and simulation_test.go checks its two promises.
package delivery

package client

import (
	"cmp"
	"container/list"
	"time"
)

// line is the state of one kind of call in the intake, whose mutex guards it.
type line struct {
	regular budget
	reserve budget // see mayUseReserve

	// Each *waiter is in either waiting or nested, and also in the list of its scope.
	waiting list.List
	nested  list.List                 // the claims of running work, which go first and are never shed
	byScope map[scopeQueue]*list.List // has no empty list

	movedAt time.Time // when a call that this line waits for last succeeded
}

// scopeQueue separates the waiters of a scope that the reserve treats differently, so that they do not block each other.
type scopeQueue struct {
	scope                string
	nested, triedReserve bool
}

// budget adds up the weights of the calls that are under way.
type budget struct{ capacity, used int }

func (b *budget) free() int { return b.capacity - b.used }

// slot is the permission for one call. The zero value holds nothing.
type slot struct {
	line   *line
	budget *budget // nil until the call is admitted
	weight int
	scope  string
	// workScope is the scope of the started work that needs this call, which is then a save or a nested claim.
	workScope string
	nested    bool
	// triedReserve says that the cluster has rejected this claim in a slot of the reserve, so it now waits for a regular one.
	triedReserve bool
	// spent is the part of the wait that counts toward the call's timeout.
	spent time.Duration
	// shed is set for a claim's last chance. It is the error with which the intake has given up on the claim.
	shed error
}

type waiter struct {
	slot
	arrived           time.Time
	place, scopePlace *list.Element
	done              chan error // receives one value when the waiter leaves the line: nil if it has got its slot
}

// first returns the waiter whose turn is next, or nil.
func (l *line) first() *waiter { return cmp.Or(front(&l.nested), front(&l.waiting)) }

func (l *line) queueOf(w *waiter) *list.List {
	if w.nested {
		return &l.nested
	}
	return &l.waiting
}

func (l *line) add(w *waiter) {
	key := scopeQueue{w.scope, w.nested, w.triedReserve}
	if len(l.byScope) == 0 {
		l.byScope = map[scopeQueue]*list.List{} // a map that was once large stays slow to scan
	}
	if l.byScope[key] == nil {
		l.byScope[key] = list.New()
	}
	w.scopePlace = l.byScope[key].PushBack(w)
	w.place = l.queueOf(w).PushBack(w)
}

func (l *line) remove(w *waiter) {
	key := scopeQueue{w.scope, w.nested, w.triedReserve}
	l.queueOf(w).Remove(w.place)
	l.byScope[key].Remove(w.scopePlace)
	if l.byScope[key].Len() == 0 {
		delete(l.byScope, key)
	}
}

func front(queue *list.List) *waiter {
	if queue.Len() == 0 {
		return nil
	}
	return queue.Front().Value.(*waiter)
}

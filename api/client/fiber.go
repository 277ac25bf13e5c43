package client

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// FiberStorage has the methods that the idempotency middleware of Fiber v3 calls on its Storage and its Lock. A FiberStorage
// remembers only one lock. So make a new FiberStorage for each request, or Unlock could release the lock of another request.
// The methods ignore their contexts, because Fiber reuses a context for the next request.
type FiberStorage struct {
	Client *Client
	// Scope is the scope of the saved responses. The locks use this scope with "-locks" appended.
	Scope string

	lock *Lock
}

// Lock waits up to a minute for the lock of a key, and renews its lease until Unlock.
func (s *FiberStorage) Lock(key string) (err error) {
	s.lock, err = s.Client.Lock(context.Background(), s.Scope+"-locks", key, Wait(time.Minute))
	return err
}

// Unlock releases the lock that Lock has taken.
func (s *FiberStorage) Unlock(string) error { return s.lock.Release(context.Background()) }

// GetWithContext returns the saved response, or nil if there is none. It returns [ErrValueNotKept] if the response was too
// large to be saved.
func (s *FiberStorage) GetWithContext(_ context.Context, key string) (value []byte, err error) {
	found, err := s.Client.Record(context.Background(), types.RecordQuery{Scope: s.Scope, Key: key})
	switch {
	case err != nil || !found.Cached:
		return nil, err
	case found.Record.Status >= http.StatusBadRequest:
		return nil, savedFailure(found.Record)
	}
	return decodeValue[[]byte](found.Record.Body, nil)
}

// SetWithContext saves a response. It locks the response's record first, because the client can retry a save during an election
// only if the save has a lock's token.
func (s *FiberStorage) SetWithContext(_ context.Context, key string, value []byte, ttl time.Duration) error {
	work := func(context.Context, *Lock) ([]byte, error) { return value, nil }
	saved, err := Once(context.Background(), s.Client, s.Scope, key, work, TTL(ttl), Lease(reportTimeout))
	if err == nil && !bytes.Equal(saved, value) {
		return ErrCompleted
	}
	return err
}

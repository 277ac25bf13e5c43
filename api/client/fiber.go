package client

import (
	"context"
	"encoding/json"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// FiberStorage has the methods that the idempotency middleware of Fiber v3 calls on its Storage and its Lock. Make one for each
// request, so that Unlock never releases the lock of another. It ignores contexts, because Fiber reuses them for the next request.
type FiberStorage struct {
	Client *Client
	// Scope is that of the responses. That of the locks has "-locks" appended.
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

// GetWithContext returns the saved response, or nil.
func (s *FiberStorage) GetWithContext(_ context.Context, key string) (value []byte, err error) {
	found, err := s.Client.Record(context.Background(), types.RecordQuery{Scope: s.Scope, Key: key})
	if err == nil && found.Cached {
		err = json.Unmarshal(found.Record.Body, &value)
	}
	return value, err
}

// SetWithContext saves a response.
func (s *FiberStorage) SetWithContext(_ context.Context, key string, value []byte, ttl time.Duration) error {
	body, _ := json.Marshal(value) // base64, which cannot fail
	_, err := s.Client.CompleteRecord(context.Background(), types.Completion{
		Scope: s.Scope, Key: key, Body: body, TTLSeconds: roundUp(ttl, time.Second),
	})
	return err
}

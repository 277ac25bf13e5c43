package redis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	oldlock "old.example/redislock"
)

type goLibrary func(verb, key string, lease time.Duration) (bool, error)

// runGoDriver is the driver of the Go libraries, as doc.go describes it. go-redis speaks RESP3.
func runGoDriver(name, url string) error {
	options, err := redis.ParseURL(url)
	if err != nil {
		return err
	}
	client := redis.NewClient(options)
	call := map[string]goLibrary{
		"redsync":        withRedsync(client),
		"redsync-setnx":  withRedsync(client, redsync.WithSetNXOnExtend()),
		"redislock-0.9":  withRedislock(oldlock.New(client).Obtain, oldlock.ErrNotObtained, oldlock.ErrLockNotHeld),
		"redislock-0.10": withRedislock(redislock.New(client).Obtain, redislock.ErrNotObtained, redislock.ErrLockNotHeld),
	}[name]
	fmt.Println("ready")
	for {
		var verb, key string
		var ms int
		if read, _ := fmt.Scanln(&verb, &key, &ms); read == 0 {
			return nil
		}
		if ok, err := call(verb, key, time.Duration(ms)*time.Millisecond); err != nil {
			fmt.Printf("error %q\n", err)
		} else {
			fmt.Println(ok)
		}
	}
}

func withRedsync(client *redis.Client, options ...redsync.Option) goLibrary {
	library, values := redsync.New(goredis.NewPool(client)), map[string]string{}
	return func(verb, key string, lease time.Duration) (ok bool, err error) {
		m := library.NewMutex(key, append(options, redsync.WithExpiry(lease), redsync.WithValue(values[key]))...)
		switch verb {
		case "acquire":
			err = m.TryLock()
			ok, values[key] = err == nil, m.Value()
		case "extend":
			ok, err = m.Extend()
		case "release":
			ok, err = m.Unlock()
		}
		if errors.As(err, new(*redsync.ErrTaken)) || errors.Is(err, redsync.ErrLockAlreadyExpired) {
			return false, nil
		}
		return ok, err
	}
}

// bsmLock is the lock of both versions of redislock.
type bsmLock[Options any] interface {
	Refresh(context.Context, time.Duration, *Options) error
	TTL(context.Context) (time.Duration, error)
	Release(context.Context) error
}

func withRedislock[O any, L bsmLock[O]](obtain func(context.Context, string, time.Duration, *O) (L, error), taken, notHeld error) goLibrary {
	ctx, locks := context.Background(), map[string]L{}
	return func(verb, key string, lease time.Duration) (ok bool, err error) {
		switch verb {
		case "acquire":
			locks[key], err = obtain(ctx, key, lease, nil)
		case "extend":
			if err = locks[key].Refresh(ctx, lease, nil); err == nil {
				rest, err := locks[key].TTL(ctx)
				return rest > 0, err
			}
		case "release":
			err = locks[key].Release(ctx)
		}
		if errors.Is(err, taken) || errors.Is(err, notHeld) {
			return false, nil
		}
		return err == nil, err
	}
}

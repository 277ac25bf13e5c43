package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/syllecta/syllecta/test/testcluster"
)

// redis is one Redis server that syncs its log for every write, alone or with replicas that do the same.
type redis struct {
	replicas int
	binary   string
}

func (r *redis) name() string {
	if r.replicas > 0 {
		return "redis-wait"
	}
	return "redis"
}

func (r *redis) settings() string {
	if r.replicas > 0 {
		return fmt.Sprintf("a primary and %d replicas, all with `appendfsync always`; the commands of redis, each with WAIT 1 "+
			"in one pipeline, by go-redis, a connection for each worker", r.replicas)
	}
	return "one node, no replica, `appendfsync always`; SET NX EX, or for a job SET NX PX and SET EX, by go-redis, " +
		"a connection for each worker"
}

func (r *redis) work() []string { return []string{jobWork, claimWork} }

func (r *redis) prepare(ctx context.Context, _ string) (version string, err error) {
	if r.binary, err = findProgram("redis-server"); err != nil {
		return "", err
	}
	return versionOf(ctx, r.binary, "--version")
}

func (r *redis) start(ctx context.Context, dir string) (*system, error) {
	servers, target, err := r.startServers(ctx, dir)
	if err != nil {
		return nil, err
	}
	return &system{servers: servers, connect: claiming(target.dial)}, nil
}

func (r *redis) startServers(ctx context.Context, dir string) ([]*server, redisTarget, error) {
	addresses, err := testcluster.FreeAddresses(1 + r.replicas)
	if err != nil {
		return nil, redisTarget{}, err
	}
	var plans []plan
	for i, address := range addresses {
		name := fmt.Sprintf("redis%d", i+1)
		data := filepath.Join(dir, name)
		args := []string{
			"--bind", loopback, "--port", portOf(address), "--dir", data,
			"--appendonly", "yes", "--appendfsync", "always", "--save", "",
			"--repl-diskless-sync-delay", "0", // replicas synchronize without a delay
		}
		if i > 0 {
			args = append(args, "--replicaof", loopback+" "+portOf(addresses[0]))
		}
		plans = append(plans, plan{name: name, dir: data, path: r.binary, args: args})
	}
	servers, err := startServers(plans)
	if err != nil {
		return nil, redisTarget{}, err
	}
	target := redisTarget{primary: addresses[0], replicas: r.replicas}
	if err := awaitServing(ctx, servers, target.ready); err != nil {
		stopAll(servers)
		return nil, redisTarget{}, err
	}
	return servers, target, nil
}

// redisTarget is a running Redis primary, or the Redis-compatible endpoint of Syllecta's leader.
type redisTarget struct {
	primary  string
	password string
	replicas int
}

// client connects to the primary without retries: a claim that fails must be seen.
func (t redisTarget) client(connections int) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: t.primary, Password: t.password, PoolSize: connections, MaxRetries: -1,
		// Maintenance notifications concern only the vendor's hosted service.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// ready returns nil when all replicas are online.
func (t redisTarget) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	client := t.client(1)
	defer client.Close()
	said, err := client.Info(ctx, "replication").Result()
	if err != nil {
		return err
	}
	if online := strings.Count(said, "state=online"); online != t.replicas {
		return fmt.Errorf("%d of %d replicas are online", online, t.replicas)
	}
	return nil
}

func (t redisTarget) dial(ctx context.Context, load task) ([]claim, func(), error) {
	client := t.client(load.Connections)
	var open []*goredis.Conn
	hangUp := func() {
		for _, conn := range open {
			_ = conn.Close() // nothing is in flight any more
		}
		_ = client.Close()
	}
	var claims []claim
	for range load.Connections {
		conn := client.Conn()
		open = append(open, conn)
		if err := conn.Ping(ctx).Err(); err != nil {
			hangUp()
			return nil, nil, err
		}
		set := setRedis(conn)
		if t.replicas > 0 {
			set = setRedisReplicated(conn)
		}
		if load.Scenario == jobWork {
			claims = append(claims, jobRedis(set, load.orders))
		} else {
			claims = append(claims, claimRedis(set))
		}
	}
	return claims, hangUp, nil
}

// redisSet sends a SET command, and fails unless it has set the key.
type redisSet func(ctx context.Context, command ...any) error

func claimRedis(set redisSet) claim {
	return func(ctx context.Context, key string) error {
		return set(ctx, "set", key, claimValue, "ex", claimTTLSeconds, "nx")
	}
}

// jobRedis takes a lock and then saves a result. It does not check that it still holds the lock when it saves, because that
// check would need a script.
func jobRedis(set redisSet, o orders) claim {
	return func(ctx context.Context, key string) error {
		if err := set(ctx, "set", key, claimValue, "px", jobLeaseMs, "nx"); err != nil {
			return err
		}
		return set(ctx, "set", key, o.encoded(key), "ex", claimTTLSeconds)
	}
}

// created returns the error of a SET command. A nil reply means that SET NX found the key, and becomes errNotGranted.
func created(answer *goredis.Cmd) error {
	if errors.Is(answer.Err(), goredis.Nil) {
		return errNotGranted
	}
	return answer.Err()
}

func setRedis(conn *goredis.Conn) redisSet {
	return func(ctx context.Context, command ...any) error { return created(conn.Do(ctx, command...)) }
}

// replicaPatience limits how long the primary waits for a replica to confirm a write.
const replicaPatience = time.Second

func setRedisReplicated(conn *goredis.Conn) redisSet {
	return func(ctx context.Context, command ...any) error {
		pipe := conn.Pipeline()
		set := pipe.Do(ctx, command...)
		wait := pipe.Do(ctx, "WAIT", 1, replicaPatience.Milliseconds())
		if _, err := pipe.Exec(ctx); err != nil && !errors.Is(err, goredis.Nil) {
			return err
		}
		if err := created(set); err != nil {
			return err
		}
		confirmed, err := wait.Int()
		if err != nil {
			return fmt.Errorf("WAIT: %w", err)
		}
		if confirmed < 1 {
			return errors.New("no replica has confirmed the write")
		}
		return nil
	}
}

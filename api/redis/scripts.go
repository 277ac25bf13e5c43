package redis

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/syllecta/syllecta/api"
)

// script describes a known Lua script that Redis lock libraries send. It is one row of scriptTable.
type script struct {
	libraries string   // the libraries that send the script, with their versions
	plain     string   // plainHash of the text
	exact     []string // exactHash of each known variant of the text
	run       operation
}

// operation is a Go function that does what a known Lua script would do. It gets the script's only key, and the script's
// arguments (ARGV).
type operation func(c *conn, key string, argv [][]byte) reply

var wrongARGV = refusal("wrong number of arguments for this script")

// release returns the operation that releases a lock. ARGV is the lock's value.
func release(f form) operation {
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) == 0 {
			return wrongARGV
		}
		return c.queue(api.LockOp{Action: api.LockRelease, Key: key, Value: string(argv[0])}, f)
	}
}

// remaining returns the operation that reads a lease. ARGV is the lock's value. The holder gets the rest of its lease in
// milliseconds, and any other caller gets notMine.
func remaining(notMine reply) operation {
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) == 0 {
			return wrongARGV
		}
		// The closure below keeps the value in memory until the reply is sent. The value is therefore also put into the
		// LockOp, so that queue checks its size.
		value := string(argv[0])
		return c.queue(api.LockOp{Action: api.LockRead, Key: key, Value: value}, func(r api.LockResult) reply {
			if !r.Held || r.Value != value {
				return notMine
			}
			return restOfLease(1)(r)
		})
	}
}

// withLease returns an operation whose ARGV has the lock's value first, and a lease in milliseconds at the index leaseAt.
func withLease(action api.LockAction, leaseAt int, do func(*conn, api.LockOp, form) reply, f form) operation {
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) <= leaseAt {
			return wrongARGV
		}
		ms, ok := parseLease(argv[leaseAt], 1)
		if !ok {
			return invalidLease
		}
		return do(c, api.LockOp{Action: action, Key: key, Value: string(argv[0]), LeaseMs: ms}, f)
	}
}

func acquire(f form) operation { return withLease(api.LockAcquire, 1, (*conn).queue, f) }
func extend(f form) operation  { return withLease(api.LockExtend, 1, (*conn).queue, f) }

// extendBy returns an operation whose ARGV is the lock's value, a time in milliseconds, and a flag. If the flag is 0 or
// missing, the time is added to the lease. Otherwise it replaces the lease.
func extendBy(f form) operation {
	add := withLease(api.LockExtendBy, 1, (*conn).queue, f)
	replace := extend(f)
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) > 2 && string(argv[2]) != "0" {
			return replace(c, key, argv)
		}
		return add(c, key, argv)
	}
}

func extendOrAcquire(leaseAt int, f form) operation {
	return withLease(api.LockAcquire, leaseAt, (*conn).claimOrExtend, f)
}

// extendOrAcquireIfAsked returns an operation whose ARGV is the lock's value, a lease in milliseconds, and a flag. It
// extends the lease. If the flag is "yes", it may also acquire a free lock.
func extendOrAcquireIfAsked(f form) operation {
	either := extendOrAcquire(1, f)
	only := extend(f)
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) > 2 && string(argv[2]) == "yes" {
			return either(c, key, argv)
		}
		return only(c, key, argv)
	}
}

// holder is the operation that replies with the results of GET and PTTL in one array.
func holder(c *conn, key string, _ [][]byte) reply {
	return c.queue(api.LockOp{Action: api.LockRead, Key: key}, func(r api.LockResult) reply {
		return array(c.inProtocol(valueOrNull(r)), restOfLease(1)(r))
	})
}

// claimOrExtend acquires a lock, or extends its lease if the caller already holds it. It tries the claim first, because a
// refused claim costs no entry in the Raft log. It may take up to three steps (claim, extend, claim again), but only the
// last step that it takes changes anything.
func (c *conn) claimOrExtend(claim api.LockOp, f form) reply {
	if fault := claim.Fault(); fault != "" {
		return refusal("%s", fault)
	}
	c.applyQueued()
	claim.Database = c.database
	r := c.apply([]api.LockOp{claim})[0]
	if r.Held && r.Value == claim.Value {
		renewal := claim
		renewal.Action = api.LockExtend
		r = c.apply([]api.LockOp{renewal})[0]
		if !r.Done && r.Problem == nil { // the lease has expired meanwhile
			return c.queue(claim, f)
		}
	}
	return c.replyTo(r, f)
}

// exactHash returns the SHA-1 of a script's text, by which EVALSHA identifies the script.
func exactHash(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// plainHash hashes a script after normalising it: the text is put in lower case, single quotes become double quotes, and
// comments and white space are removed. In many versions of a library, the scripts differ only in those respects.
func plainHash(text []byte) string {
	var plain []byte
	for len(text) > 0 {
		switch c := text[0]; {
		case bytes.HasPrefix(text, []byte("--[[")):
			_, text, _ = bytes.Cut(text, []byte("]]"))
			continue
		case bytes.HasPrefix(text, []byte("--")):
			_, text, _ = bytes.Cut(text, []byte("\n"))
			continue
		case c == '\'':
			plain = append(plain, '"')
		case c > ' ':
			plain = append(plain, c)
		}
		text = text[1:]
	}
	return exactHash(bytes.ToLower(plain))
}

// ScriptHashes returns the two hashes that a row of scriptTable needs for a script. `listed` reports whether the table
// already has a row with both hashes.
func ScriptHashes(text string) (exact, plain string, listed bool) {
	exact = exactHash([]byte(text))
	plain = plainHash([]byte(text))
	listed = slices.ContainsFunc(scriptTable, func(row script) bool {
		return row.plain == plain && slices.Contains(row.exact, exact)
	})
	return exact, plain, listed
}

const (
	// maxSpellings limits how many variants of known scripts a node learns from clients and remembers by their exact hashes.
	// At the limit, the node forgets all of them. That is harmless, because a client sends the script's text again after the
	// error NOSCRIPT.
	maxSpellings = 1_024
	// maxLoggedScripts bounds the unknown scripts that a node logs.
	maxLoggedScripts = 256
)

// scripts finds the operation for a script. All connections of a listener share it. mu guards the fields spellings and
// logged. The other fields never change.
type scripts struct {
	log          *slog.Logger
	plain, exact map[string]operation // the rows of the table, by each kind of hash

	mu sync.Mutex
	// spellings holds the variants of known scripts that the node has learned from clients. Such a variant matches a row of
	// the table only by its plain hash. The map's key is the variant's exact hash.
	spellings map[string]operation
	logged    map[string]bool // the exact hashes of the unknown scripts that were logged
}

func newScripts(table []script, log *slog.Logger) *scripts {
	s := &scripts{
		log:       log,
		plain:     map[string]operation{},
		exact:     map[string]operation{},
		spellings: map[string]operation{},
		logged:    map[string]bool{},
	}
	for _, row := range table {
		s.plain[row.plain] = row.run
		for _, hash := range row.exact {
			s.exact[hash] = row.run
		}
	}
	return s
}

// byHash returns the operation for an exact hash, or nil if the hash is unknown.
func (s *scripts) byHash(hash string) operation {
	hash = strings.ToLower(hash)
	if run := s.exact[hash]; run != nil {
		return run
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spellings[hash]
}

// byText returns the operation for a script, and remembers the script's exact hash for byHash. For an unknown script, it
// returns nil and logs a warning once.
func (s *scripts) byText(text []byte, library string) operation {
	exact := exactHash(text)
	if run := s.byHash(exact); run != nil {
		return run
	}
	plain := plainHash(text)
	run := s.plain[plain]
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case run != nil:
		if len(s.spellings) == maxSpellings {
			clear(s.spellings)
		}
		s.spellings[exact] = run
	case !s.logged[exact] && len(s.logged) < maxLoggedScripts:
		s.logged[exact] = true
		s.log.Warn("rejected unknown script on the Redis-compatible endpoint", "sha1", exact, "plainSha1", plain, "library", library)
	}
	return run
}

var (
	unknownScript = refusal("this server serves locks and does not know this script")
	// noScript has the exact text of Redis, because some clients compare the whole message.
	noScript = failure("NOSCRIPT No matching script. Please use EVAL.")
)

// recognise returns the operation for a script. For an unknown script, it returns nil and counts the script in the metrics.
func (c *conn) recognise(text []byte) operation {
	run := c.scripts.byText(text, c.library)
	if run == nil {
		c.session.CountUnknownScript()
	}
	return run
}

func (c *conn) eval(args [][]byte) reply {
	return c.runScript(c.recognise(args[0]), args[1:], unknownScript)
}

func (c *conn) evalSHA(args [][]byte) reply {
	return c.runScript(c.scripts.byHash(string(args[0])), args[1:], noScript)
}

// runScript runs a script's operation. If the parameter run is nil, it returns the reply `unknown` instead. args holds the
// number of keys, then the keys, and then ARGV.
func (c *conn) runScript(run operation, args [][]byte, unknown reply) reply {
	switch {
	case run == nil:
		return unknown
	case string(args[0]) != "1" || len(args) < 2:
		return oneKey
	default:
		return run(c, string(args[1]), args[2:])
	}
}

// script serves SCRIPT LOAD and SCRIPT EXISTS.
func (c *conn) script(args [][]byte) reply {
	switch sub := string(upper(args[0])); {
	case sub == "LOAD" && len(args) == 2:
		if c.recognise(args[1]) == nil {
			return unknownScript
		}
		return bulk(exactHash(args[1]))
	case sub == "EXISTS" && len(args) > 1:
		found := make([]reply, len(args)-1)
		for i, hash := range args[1:] {
			found[i] = zero
			if c.scripts.byHash(string(hash)) != nil {
				found[i] = one
			}
		}
		return array(found...)
	default:
		return unknownCommand("SCRIPT " + sub)
	}
}

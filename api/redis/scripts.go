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

// script is a row of scriptTable.
type script struct {
	libraries string   // that send it, with their versions
	plain     string   // plainHash of the text
	exact     []string // exactHash of each spelling that is known
	run       operation
}

// operation is what a script stands for. It gets the script's one key, and its ARGV.
type operation func(c *conn, key string, argv [][]byte) reply

var wrongARGV = refusal("wrong number of arguments for this script")

// release takes the value.
func release(f form) operation {
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) == 0 {
			return wrongARGV
		}
		return c.queue(api.LockOp{Action: api.LockRelease, Key: key, Value: string(argv[0])}, f)
	}
}

// remaining takes the value. The holder gets the rest of its lease in milliseconds, and all others get notMine.
func remaining(notMine reply) operation {
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) == 0 {
			return wrongARGV
		}
		value := string(argv[0]) // the form keeps it, so queue must check its size
		return c.queue(api.LockOp{Action: api.LockRead, Key: key, Value: value}, func(r api.LockResult) reply {
			if !r.Held || r.Value != value {
				return notMine
			}
			return restOfLease(1)(r)
		})
	}
}

// withLease makes an operation that takes the value first, and milliseconds at the index leaseAt.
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

// extendBy takes the value, milliseconds and a flag. It adds them to the lease if the flag is 0 or missing, and else replaces it.
func extendBy(f form) operation {
	add, replace := withLease(api.LockExtendBy, 1, (*conn).queue, f), extend(f)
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

// extendOrAcquireIfAsked takes the value, milliseconds, and "yes" if it may acquire.
func extendOrAcquireIfAsked(f form) operation {
	either, only := extendOrAcquire(1, f), extend(f)
	return func(c *conn, key string, argv [][]byte) reply {
		if len(argv) > 2 && string(argv[2]) == "yes" {
			return either(c, key, argv)
		}
		return only(c, key, argv)
	}
}

// holder replies as GET and PTTL do, in one array.
func holder(c *conn, key string, _ [][]byte) reply {
	return c.queue(api.LockOp{Action: api.LockRead, Key: key}, func(r api.LockResult) reply {
		return array(c.inProtocol(valueOrNull(r)), restOfLease(1)(r))
	})
}

// claimOrExtend claims first, because a refused claim costs no log entry. Only the last step changes anything.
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
		if r = c.apply([]api.LockOp{renewal})[0]; !r.Done && r.Problem == nil { // the lease has expired meanwhile
			return c.queue(claim, f)
		}
	}
	return c.replyTo(r, f)
}

// exactHash is the name of a script in EVALSHA.
func exactHash(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// plainHash is the hash of a script without comments and white space, with equal quotes, in lower case. Many versions of a
// library differ in nothing else.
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

// ScriptHashes returns the hashes for a script's row in the table, and whether the table has both.
func ScriptHashes(text string) (exact, plain string, listed bool) {
	exact, plain = exactHash([]byte(text)), plainHash([]byte(text))
	return exact, plain, slices.ContainsFunc(scriptTable, func(row script) bool { return row.plain == plain && slices.Contains(row.exact, exact) })
}

const (
	// maxSpellings bounds the exact hashes that a node learns from clients. After NOSCRIPT, a client sends its text again.
	maxSpellings = 1_024
	// maxLoggedScripts bounds the unknown scripts that a node logs.
	maxLoggedScripts = 256
)

// scripts finds operations by the hashes of scripts.
type scripts struct {
	log          *slog.Logger
	plain, exact map[string]operation // of the table; they never change

	mu        sync.Mutex
	spellings map[string]operation // by exact hashes that the table lacks
	logged    map[string]bool
}

func newScripts(table []script, log *slog.Logger) *scripts {
	s := &scripts{
		log: log, plain: map[string]operation{}, exact: map[string]operation{}, spellings: map[string]operation{}, logged: map[string]bool{},
	}
	for _, row := range table {
		s.plain[row.plain] = row.run
		for _, hash := range row.exact {
			s.exact[hash] = row.run
		}
	}
	return s
}

// byHash returns nil for an unknown hash.
func (s *scripts) byHash(hash string) operation {
	hash = strings.ToLower(hash)
	if run := s.exact[hash]; run != nil {
		return run
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spellings[hash]
}

// byText returns nil for an unknown script, and logs it once. byHash finds a known one afterwards.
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
		s.log.Warn("the lock listener refused an unknown script", "sha1", exact, "plainSha1", plain, "library", library)
	}
	return run
}

var (
	unknownScript = refusal("this server serves locks and does not know this script")
	// noScript has the words of Redis, because some clients compare all of them.
	noScript = failure("NOSCRIPT No matching script. Please use EVAL.")
)

// recognise returns nil for an unknown script, and counts it.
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

// runScript takes the number of keys, the keys and ARGV.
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
			if found[i] = zero; c.scripts.byHash(string(hash)) != nil {
				found[i] = one
			}
		}
		return array(found...)
	default:
		return unknownCommand("SCRIPT " + sub)
	}
}

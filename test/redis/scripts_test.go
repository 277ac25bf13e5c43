package redis

import (
	"bufio"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	listener "github.com/syllecta/syllecta/api/redis"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// script is a script that a library has sent, with the ARGV of its first call. That begins with the lock's value.
type script struct {
	text string
	argv []string
}

var quoted = regexp.MustCompile(`"(\\.|[^"\\])*"`)

// recordScripts watches Redis by MONITOR. The function that it returns lists the scripts that were called meanwhile.
func (r *realRedis) recordScripts(t *testing.T) func() []script {
	conn, err := net.Dial("tcp", r.address)
	assert.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	fmt.Fprint(conn, "MONITOR\r\n")
	lines := bufio.NewScanner(conn)
	next := func() (command []string) {
		conn.SetDeadline(time.Now().Add(testcluster.Patience))
		if !lines.Scan() {
			t.Fatal("MONITOR has ended:", lines.Err())
		}
		for _, arg := range quoted.FindAllString(lines.Text(), -1) {
			arg, err := strconv.Unquote(arg)
			assert.Must(t, err)
			command = append(command, arg)
		}
		return command
	}
	next() // OK
	return func() (called []script) {
		assert.Must(t, r.Echo(t.Context(), "end").Err())
		texts, seen := map[string]string{}, map[string]bool{}
		for {
			var text string
			command := next()
			switch strings.ToUpper(command[0]) {
			case "ECHO":
				return called
			case "SCRIPT":
				texts[redis.NewScript(command[2]).Hash()] = command[2]
			case "EVALSHA":
				text = texts[command[1]]
			case "EVAL":
				text = command[1]
			}
			if text != "" && !seen[text] {
				called, seen[text] = append(called, script{text, command[4:]}), true
			}
		}
	}
}

// compare checks a row of the script table against what the script does in Redis.
func (s script) compare(t *testing.T, library string, theirs, ours *redis.Client) {
	want := s.effects(t, theirs)
	if exact, plain, listed := listener.ScriptHashes(s.text); !listed {
		t.Errorf("the script table lacks %s; -write-scripts prints its row", exact)
		if *writeScripts {
			fmt.Printf("// ARGV %q\n%s{%q, %q, []string{%q}, OPERATION},\n", s.argv, want, library, plain, exact)
		}
	} else if got := s.effects(t, ours); got != want {
		t.Errorf("the script %s does\n%sand in Redis\n%s", exact, got, want)
	}
}

// effects calls a script by its hash, on each state of a lock. It describes the replies and the locks afterwards.
func (s script) effects(t *testing.T, server *redis.Client) (lines string) {
	ctx, hash := t.Context(), redis.NewScript(s.text).Hash()
	for _, state := range []struct{ name, value string }{{"mine", s.argv[0]}, {"foreign", "another"}, {"absent", ""}} {
		key := hash + state.name
		if state.value != "" {
			assert.Must(t, server.SetNX(ctx, key, state.value, 10*time.Hour).Err())
		}
		reply, err := server.EvalSha(ctx, hash, []string{key}, s.argv).Result()
		if ms, ok := reply.(int64); ok && ms > 1 {
			reply = (time.Duration(ms) * time.Millisecond).Round(time.Hour).String()
		}
		if err != nil {
			reply = err
		}
		lines += fmt.Sprintf("// %s: replies %#v, leaves %q for %s\n",
			state.name, reply, server.Get(ctx, key).Val(), server.PTTL(ctx, key).Val().Round(time.Hour))
	}
	return lines
}

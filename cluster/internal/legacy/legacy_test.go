package legacy

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"testing"
	"testing/iotest"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/snapshot"
)

// golden returns one of the release's own golden snapshots.
func golden(t *testing.T, form uint16) []byte {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("testdata/form%d.snapshot", form))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func restore(t *testing.T, file []byte) *fsm.Machine {
	t.Helper()
	r, err := snapshot.NewReader(NewReader(bytes.NewReader(file)))
	if err != nil {
		t.Fatal(err)
	}
	m, err := fsm.Restore(fsm.Config{HashSeed: maphash.MakeSeed()}, r)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestEveryFormConvertsOnce(t *testing.T) {
	for form := range forms {
		old, err := snapshot.Verify(bytes.NewReader(golden(t, form)))
		if err != nil {
			t.Fatal(err)
		}
		results := int(old.Sections[5].Records)
		what := fmt.Sprint("form ", form)
		m := restore(t, golden(t, form))
		assert.Equal(t, what+": feature level", m.Directory().FeatureLevel, 1)
		assert.Equal(t, what+": records", m.Records(), results)
		assert.NotEqual(t, what+": locks", m.Locks(), 0)
		converted, err := io.ReadAll(NewReader(bytes.NewReader(golden(t, form))))
		if err := errors.Join(err, iotest.TestReader(NewReader(bytes.NewReader(converted)), converted)); err != nil {
			t.Errorf("form %d: %v", form, err)
		}
	}
}

func TestDamageGetsNoNewChecksum(t *testing.T) {
	file := golden(t, 4)
	for at := 0; at < len(file); at += 13 {
		changed := bytes.Clone(file)
		changed[at] ^= 1
		for _, damaged := range [][]byte{changed, file[:at], append(bytes.Clone(file), 0)} {
			out, _ := io.ReadAll(NewReader(bytes.NewReader(damaged)))
			if _, err := snapshot.Verify(bytes.NewReader(out)); err == nil {
				t.Fatalf("damage at byte %d is not noticed", at)
			}
		}
	}
}

func TestAnEarlyErrorIsKept(t *testing.T) {
	if _, err := io.ReadAll(NewReader(iotest.TimeoutReader(bytes.NewReader(golden(t, 4))))); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("got %v", err)
	}
}

func TestLocksCountAsTheStoreCountsThem(t *testing.T) {
	const now = 10*hourMs - 1_000
	for _, x := range []struct {
		leaseEndMs, ttlMs int64
		kept              bool
	}{{now, 1_000, false}, {now + 1, 1_000, true}, {1_000, dayMs, true}} {
		l := store.Lock{Key: []byte("\x01\x00\x00\x00\x01sk"), Owner: []byte("o"), LeaseEndMs: x.leaseEndMs, TTLMs: x.ttlMs}
		old := record{out: fmt.Appendf(nil, "\x07%s%s\x01\x01o\x00", l.Key, l.Token[:])}
		old.insert(1_000, l.LeaseEndMs, 0, l.TTLMs)
		c, r := newConverter(), record{rest: old.out}
		c.clockMs = now
		c.lock(&r)
		what := fmt.Sprintf("%+v", x)
		assert.Equal(t, what+": bad record", r.bad, false)
		kept := len(r.out) > 0
		assert.Equal(t, what+": kept", kept, x.kept)
		counted := c.stored[1][l.ExpiresAtMs()/hourMs] == l.Size()
		assert.Equal(t, fmt.Sprintf("%s: %d bytes counted in %v", what, l.Size(), c.stored), counted, x.kept)
		for n := range old.out {
			r := record{rest: old.out[:n]}
			if c.lock(&r); !r.bad {
				t.Errorf("the first %d bytes pass as a lock", n)
			}
		}
	}
}

func TestOldAuditHashesStillShowChanges(t *testing.T) {
	entries, _ := restore(t, golden(t, 4)).AuditLog(0, 1)
	for name, change := range map[string]func(*fsm.AuditEntry){
		"nothing": func(*fsm.AuditEntry) {},
		"tenant":  func(e *fsm.AuditEntry) { e.Tenant = "ten_1" },
		"action":  func(e *fsm.AuditEntry) { e.Action += "x" },
		"actor":   func(e *fsm.AuditEntry) { e.By.Address += "x" },
	} {
		e := entries[0]
		change(&e)
		if hash, err := e.ChainHash([32]byte{}); err != nil || (hash == e.Hash) != (name == "nothing") {
			t.Errorf("changed %s: verifies %t, %v", name, hash == e.Hash, err)
		}
	}
}

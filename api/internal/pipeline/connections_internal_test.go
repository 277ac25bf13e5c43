package pipeline

import (
	"net"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestConnectionGetsItsPlaceLater: a connection that came when all were taken is served once there is room.
func TestConnectionGetsItsPlaceLater(t *testing.T) {
	t.Parallel()
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := limitConnections(plain, 1)
	defer l.Close()
	var all [3]*connection
	for i := range all {
		client, err := net.Dial("tcp", plain.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		all[i] = accepted.(*connection)
	}
	assert.Equal(t, "the first connection has a slot", all[0].takeSlot(), true)
	assert.Equal(t, "the second connection has a slot", all[1].takeSlot(), false)
	assert.Equal(t, "the third connection has a slot", all[2].takeSlot(), false)
	all[0].Close()
	all[0].Close()
	if !all[2].takeSlot() || all[1].takeSlot() {
		t.Error("the place of the first was not given once")
	}
	all[1].Close()
	all[2].Close()
	assert.Equal(t, "after closing: connections", l.count, 0)
	assert.Equal(t, "after closing: addresses", len(l.of), 0)
	assert.Equal(t, "after closing: overflow connections", len(l.overflow), 0)
}

func TestListenersShareTheirConnections(t *testing.T) {
	t.Parallel()
	s := bareServer(t, func(c *Config) { c.MaxAllConnections = 3 })
	forHTTP, forLocks := s.limitConnections(nil), s.limitConnections(nil)
	var all []*connection
	for i, l := range []*connections{forHTTP, forHTTP, forHTTP, forLocks} {
		if all = append(all, &connection{from: l}); all[i].takeSlot() != (i < 3) {
			t.Errorf("connection %d: within the limit: %t", i+1, all[i].hasSlot)
		}
	}
	if forHTTP.release(all[0]); !all[3].takeSlot() {
		t.Error("the end of a connection frees nothing for the other listener")
	}
}

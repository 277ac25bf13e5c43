//go:build linux

package failures

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// A process cannot finish its exit while one of its threads waits for the disk. A load balancer must still see that the
// node is gone, on new connections and on those that it keeps open.
func TestStalledFollowerHangsUp(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	s := newService(t, stalledLog)
	follower := s.c.Followers()[0]
	kept, err := net.Dial("tcp", follower.Ports.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	if _, err := io.WriteString(kept, "GET /livez HTTP/1.1\r\nHost: node\r\n\r\n"); err != nil {
		t.Fatal(err)
	}

	s.breakNodes(follower)
	deadline := s.brokenAt.Add(adaptLimit)
	s.await("the follower refuses connections", deadline, func() bool {
		conn, err := net.DialTimeout("tcp", follower.Ports.HTTP, time.Second)
		if err == nil {
			conn.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
	if err := kept.SetReadDeadline(deadline); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, kept); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("an idle connection is still open, want it closed")
	}
	s.healAndVerify()
}

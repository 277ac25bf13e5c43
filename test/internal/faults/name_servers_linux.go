package faults

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

// NameServers are two name servers that can fall silent. The processes that are started through Do use them with the
// resolver's default timeouts, and use no others. Every name that ends in ".test" resolves to 127.0.0.1.
type NameServers struct {
	thread  testcluster.Thread // has its own /etc/resolv.conf
	silent  atomic.Int32
	answers sync.Map // for each name, an *atomic.Int32 that counts the answers with its address
}

// NewNameServers starts name servers on loopback, which end with the test.
func NewNameServers(t *testing.T) *NameServers {
	t.Helper()
	testcluster.NeedRoot(t)
	s := &NameServers{thread: testcluster.NewThread()}
	t.Cleanup(func() { close(s.thread) })

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	config := "search .\n"
	for index := range int32(2) {
		conn := listenAsNameServer(t)
		t.Cleanup(func() { conn.Close() })
		serving.Go(func() { s.serve(conn, index) })
		config += fmt.Sprintf("nameserver %s\n", conn.LocalAddr().(*net.UDPAddr).IP)
	}

	files := map[string]string{"resolv.conf": config, "nsswitch.conf": "hosts: files dns\n"}
	dir := t.TempDir()
	if err := s.Do(func() error { return coverEtc(dir, files) }); err != nil {
		testcluster.Missing(t, "needs mount namespaces: %v", err)
	}
	return s
}

// listenAsNameServer finds a free address, because resolv.conf cannot name a port.
func listenAsNameServer(t *testing.T) (conn *net.UDPConn) {
	var err error
	for ip := netip.MustParseAddr("127.53.0.1"); ip.As4()[2] == 0; ip = ip.Next() {
		if conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 53))); err == nil {
			return conn
		}
	}
	testcluster.Missing(t, "needs port 53 on loopback: %v", err)
	return nil
}

// coverEtc replaces files in /etc, for the calling thread and its processes only. It keeps their content in dir.
func coverEtc(dir string, files map[string]string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return err
		}
		if err := unix.Mount(path, "/etc/"+name, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("cover /etc/%s: %w", name, err)
		}
	}
	return nil
}

// Do calls f so that the processes that f starts use these name servers. Calls run one at a time.
func (s *NameServers) Do(f func() error) error { return s.thread.Do(f) }

// Silence makes the first `count` name servers drop all queries, and the others respond.
func (s *NameServers) Silence(count int32) { s.silent.Store(count) }

// Answers returns how often the address of a name was sent.
func (s *NameServers) Answers(name string) int32 { return s.counterOf(name + ".").Load() }

func (s *NameServers) counterOf(name string) *atomic.Int32 {
	counter, _ := s.answers.LoadOrStore(name, new(atomic.Int32))
	return counter.(*atomic.Int32)
}

func (s *NameServers) serve(conn *net.UDPConn, index int32) {
	packet := make([]byte, 1500)
	for {
		size, from, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		isQuery := query.Unpack(packet[:size]) == nil && len(query.Questions) == 1
		if !isQuery || index < s.silent.Load() {
			continue
		}
		if response, err := s.respond(query).Pack(); err == nil {
			_, _ = conn.WriteTo(response, from) // the resolver repeats a lost query
		}
	}
}

func (s *NameServers) respond(query dnsmessage.Message) *dnsmessage.Message {
	response := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, RecursionAvailable: true},
		Questions: query.Questions,
	}
	question := query.Questions[0]
	switch name := question.Name.String(); {
	case !strings.HasSuffix(name, ".test."):
		response.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		s.counterOf(name).Add(1)
		response.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
		}}
	}
	return response
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// relayVariable makes this program, or its test binary, run as the process that simulates the network.
const relayVariable = "SYLLECTA_BENCH_RELAY"

func init() {
	if os.Getenv(relayVariable) == "" {
		return
	}
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(gcPercent)
	wakePromptly()
	if err := serveRelays(os.Stdin, os.Stdout); !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "bench: relay:", err)
	}
	os.Exit(1)
}

// latencyNetwork delays TCP connections on loopback by passing them through relays, which needs no root privileges. The
// relays run in a separate process, so that they neither queue behind the clients nor count as the clients' CPU time. Only
// data is delayed: opening a connection takes no extra time.
type latencyNetwork struct {
	clientRTT, nodeRTT time.Duration
	cmd                *exec.Cmd
	requests           *json.Encoder
	responses          *json.Decoder
}

// relayRequest asks for a relay. The response is its address.
type relayRequest struct {
	To  string
	RTT time.Duration
}

func startLatencyNetwork(clientRTT, nodeRTT time.Duration) (*latencyNetwork, error) {
	cmd := plan{path: "/proc/self/exe"}.command()
	cmd.Env = append(cmd.Env, relayVariable+"=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &latencyNetwork{clientRTT, nodeRTT, cmd, json.NewEncoder(in), json.NewDecoder(out)}, cmd.Start()
}

func (n *latencyNetwork) stop() {
	_ = n.cmd.Process.Kill() // if it has ended by itself, it has printed why
	_ = n.cmd.Wait()
}

// front returns the addresses that nodes must advertise to clients and to each other. If n is nil, these are the nodes' own
// addresses.
func (n *latencyNetwork) front(api, peers []string) (forClients, forPeers []string, err error) {
	if n == nil {
		return api, peers, nil
	}
	if forClients, err = n.relays(n.clientRTT, api...); err == nil {
		forPeers, err = n.relays(n.nodeRTT, peers...)
	}
	return forClients, forPeers, err
}

// relays returns the address of a relay for each target. A round trip through a relay takes rtt.
func (n *latencyNetwork) relays(rtt time.Duration, targets ...string) ([]string, error) {
	if rtt == 0 {
		return targets, nil
	}
	addresses := make([]string, len(targets))
	for i, to := range targets {
		if err := errors.Join(n.requests.Encode(relayRequest{to, rtt}), n.responses.Decode(&addresses[i])); err != nil {
			return nil, fmt.Errorf("asking for a relay: %w", err)
		}
	}
	return addresses, nil
}

// probe sets up a relay with the round-trip time rtt, measures round trips through it, and returns their median.
func (n *latencyNetwork) probe(rtt time.Duration) (time.Duration, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(loopback)})
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	front, err := n.relays(rtt, listener.Addr().String())
	if err != nil {
		return 0, err
	}
	near, err := net.Dial("tcp", front[0])
	if err != nil {
		return 0, err
	}
	defer near.Close()
	deadline := time.Now().Add(dialPatience)
	_ = listener.SetDeadline(deadline) // this fails only if the listener is closed, and then Accept fails too
	far, err := listener.Accept()
	if err != nil {
		return 0, err
	}
	defer far.Close()
	_ = near.SetDeadline(deadline)
	_ = far.SetDeadline(deadline)
	times := make([]time.Duration, 15)
	message := []byte{0}
	for i := range times {
		began := time.Now()
		for _, way := range [][2]net.Conn{{near, far}, {far, near}} {
			if _, err := way[0].Write(message); err != nil {
				return 0, err
			}
			if _, err := way[1].Read(message); err != nil {
				return 0, err
			}
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return percentile(times, 50), nil
}

// serveRelays opens a relay for each request. Its goroutines end with the process.
func serveRelays(in io.Reader, out io.Writer) error {
	requests := json.NewDecoder(in)
	for {
		var r relayRequest
		if err := requests.Decode(&r); err != nil {
			return err
		}
		listener, err := net.Listen("tcp", loopback+":0")
		if err != nil {
			return err
		}
		go func() {
			for {
				near, err := listener.Accept()
				if err != nil {
					fmt.Fprintln(os.Stderr, "bench: relay:", err)
					os.Exit(1)
				}
				go r.carry(near)
			}
		}()
		if err := json.NewEncoder(out).Encode(listener.Addr().String()); err != nil {
			return err
		}
	}
}

// carry relays one connection. As in a real network, the two ends notice a failure only because their connections end.
func (r relayRequest) carry(near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", r.To)
	if err != nil {
		return
	}
	defer far.Close()
	var both sync.WaitGroup
	both.Go(func() { relayDelayed(far.(*net.TCPConn), near, r.RTT/2) })
	relayDelayed(near.(*net.TCPConn), far, r.RTT/2)
	both.Wait()
}

// A relay reads at most relayReadBytes at a time. In each direction of a connection, it queues the data of up to relayWindow
// such reads.
const relayWindow, relayReadBytes = 256, 32 << 10

// relayDelayed copies bytes from one connection to another. It writes each chunk when the delay has passed since the chunk
// was read. It keeps reading meanwhile, so the delays of several chunks overlap.
func relayDelayed(to *net.TCPConn, from net.Conn, delay time.Duration) {
	type segment struct {
		due  time.Time
		data []byte
	}
	underWay := make(chan segment, relayWindow)
	go func() {
		defer close(underWay)
		buffer := make([]byte, relayReadBytes)
		for {
			n, err := from.Read(buffer)
			underWay <- segment{time.Now().Add(delay), slices.Clone(buffer[:n])}
			if err != nil {
				return
			}
		}
	}()
	timer, err := newExactTimer()
	defer timer.close()
	for s := range underWay {
		if err == nil {
			err = timer.sleepUntil(s.due)
		}
		if err == nil {
			_, err = to.Write(s.data)
		}
		if err != nil {
			_ = from.Close() // ends the reader
		}
	}
	_ = to.CloseWrite() // the other end may be gone
}

// exactTimer is a timerfd(2). Go's own timers are only exact to a millisecond, which can be as long as a whole simulated
// round trip.
type exactTimer struct {
	fd   int
	file *os.File
}

func newExactTimer() (exactTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return exactTimer{}, fmt.Errorf("timerfd_create: %w", err)
	}
	return exactTimer{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (t exactTimer) sleepUntil(due time.Time) error {
	left := time.Until(due)
	if left <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil); err != nil {
		return fmt.Errorf("timerfd_settime: %w", err)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t exactTimer) close() { _ = t.file.Close() } // the error does not matter, because nothing was written

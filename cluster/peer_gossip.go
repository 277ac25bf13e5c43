package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
)

const (
	// gossipTimeout bounds one exchange with another node.
	gossipTimeout = 2 * time.Second
	// leaveTimeout bounds telling the other nodes that this one stops gossiping.
	leaveTimeout = 300 * time.Millisecond
	// reclaimAfter is when a node may return under its name from another address (memberlist #157).
	reclaimAfter = 2 * time.Second
	// maxGossipStreams bounds the inbound connections of gossip.
	maxGossipStreams = 64
)

// gossipMeta is what a node publishes in gossip. memberlist allows 512 bytes.
type gossipMeta struct {
	RaftAddr string `json:"r"`
	Expect   int    `json:"e"`
	NonVoter bool   `json:"n,omitempty"`
	HasState bool   `json:"s"` // is, or has been, a member of a cluster
}

// gossip finds other nodes and their addresses. It never decides who votes. Each packet carries a label, which keeps
// out nodes of other clusters and nodes without one.
type gossip struct {
	cfg     Config
	log     *slog.Logger
	roster  *roster
	failure *failure
	keys    *gossipKeys // nil for gossip in plain text

	running sync.RWMutex           // held while list is used; locked while it is replaced
	list    *memberlist.Memberlist // nil before start, and if it could not be replaced
	label   string

	view atomic.Pointer[gossipView] // of the latest list
}

// gossipView holds the nodes that one memberlist shows. memberlist's own list cannot be read without a race: it changes the
// metadata of the nodes it has handed out. Each memberlist gets a new view, because the timers of a stopped one still
// declare nodes dead.
type gossipView struct {
	mu    sync.Mutex
	alive map[raft.ServerID]gossipMeta
}

// newGossip loads the keys. Gossip begins with start.
func newGossip(cfg Config, log *slog.Logger, r *roster, f *failure) (*gossip, error) {
	g := &gossip{cfg: cfg, log: log, roster: r, failure: f}
	g.view.Store(&gossipView{})
	if cfg.GossipAddr == "" || cfg.GossipKeyFile == "" {
		return g, nil
	}
	var err error
	g.keys, err = loadGossipKeys(cfg.GossipKeyFile)
	return g, err
}

// key returns the fingerprint of the key that encrypts this node's gossip; "" without one.
func (g *gossip) key() string {
	if g.keys == nil {
		return ""
	}
	return g.keys.primary()
}

// start starts gossip under a label. The caller holds running, unless nobody uses list yet.
func (g *gossip) start(label string) error {
	c, err := g.config(label)
	if err != nil {
		return err
	}
	list, err := memberlist.Create(c)
	if err != nil {
		return errors.Join(fmt.Errorf("start gossip: %w", err), c.Transport.Shutdown())
	}
	g.list, g.label = list, label
	return nil
}

func (g *gossip) config(label string) (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.Name = string(g.roster.self)
	c.Label = label
	c.Logger = gossipLogger(g.log)
	c.Delegate = g
	c.Alive = g
	view := &gossipView{alive: make(map[raft.ServerID]gossipMeta)}
	g.view.Store(view)
	c.Events = view
	c.DeadNodeReclaimTime = reclaimAfter
	c.TCPTimeout = gossipTimeout
	if g.keys != nil {
		c.Keyring = g.keys.keyring()
	}
	var err error
	if c.BindAddr, c.BindPort, err = splitAddr(g.cfg.GossipAddr); err != nil {
		return nil, err
	}
	if c.AdvertiseAddr, c.AdvertisePort, err = splitAddr(g.cfg.GossipAdvertise); err != nil {
		return nil, err
	}
	if c.AdvertiseAddr == debianOwnAddress && net.ParseIP(c.BindAddr).IsUnspecified() {
		c.AdvertiseAddr = cmp.Or(addressTowards(g.cfg.Join), c.AdvertiseAddr)
	}
	c.Transport, err = newCappedTransport(c)
	return c, err
}

// debianOwnAddress is what a machine's own name resolves to on Debian and Ubuntu. Other nodes would reach themselves there.
const debianOwnAddress = "127.0.1.1"

// addressTowards returns the address from which this machine reaches one of the peers, or else its first address in a network, or "".
func addressTowards(peers []string) string {
	for _, peer := range peers {
		if conn, err := net.DialTimeout("udp", peer, gossipTimeout); err == nil { // this only looks up the route
			ip := conn.LocalAddr().(*net.UDPAddr).IP
			if conn.Close(); ip.IsGlobalUnicast() {
				return ip.String()
			}
		}
	}
	own, _ := net.InterfaceAddrs() // after an error there are none
	for _, address := range own {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			return network.IP.String()
		}
	}
	return ""
}

// relabel restarts gossip if the label has changed, and reports whether it did.
func (g *gossip) relabel(label string) bool {
	g.running.Lock()
	defer g.running.Unlock()
	if g.label == label {
		return false
	}
	if g.list != nil {
		_ = g.list.Shutdown() // fails only if it was shut down before
	}
	g.list = nil
	if err := g.start(label); err != nil {
		g.failure.report(fmt.Errorf("cannot restart gossip with its new label: %w", err))
	}
	return true
}

// splitAddr splits host:port and resolves the host, since memberlist wants an IP.
func splitAddr(hostport string) (ip string, port int, err error) {
	host, p, err := net.SplitHostPort(hostport)
	if err != nil {
		return "", 0, fmt.Errorf("gossip address %q: %w", hostport, err)
	}
	port, err = strconv.Atoi(p)
	if err != nil {
		return "", 0, fmt.Errorf("gossip address %q: %w", hostport, err)
	}
	resolved, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return "", 0, fmt.Errorf("gossip address %q: %w", hostport, err)
	}
	return resolved.String(), port, nil
}

// contact gossips with the node at an address and reports whether it responded.
func (g *gossip) contact(at string) bool {
	if at == "" {
		return false
	}
	g.running.RLock()
	defer g.running.RUnlock()
	if g.list == nil {
		return false
	}
	if _, err := g.list.Join([]string{at}); err != nil {
		g.log.Debug("cannot gossip with a node", "address", at, "error", err)
		return false
	}
	return true
}

func (g *gossip) close() {
	g.running.Lock()
	defer g.running.Unlock()
	if g.list == nil {
		return
	}
	// Said in gossip alone: the node stays a member. The others then take it back at once, even at another address.
	if err := g.list.Leave(leaveTimeout); err != nil {
		g.log.Debug("cannot announce in gossip that this node leaves", "error", err)
	}
	_ = g.list.Shutdown()
}

// members returns what the live nodes, including this one, publish.
func (g *gossip) members() map[raft.ServerID]gossipMeta {
	v := g.view.Load()
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.alive)
}

// NotifyJoin implements memberlist.EventDelegate. NotifyAlive has approved the node.
func (v *gossipView) NotifyJoin(peer *memberlist.Node) {
	var meta gossipMeta
	if json.Unmarshal(peer.Meta, &meta) != nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.alive[raft.ServerID(peer.Name)] = meta
}

// NotifyUpdate implements memberlist.EventDelegate.
func (v *gossipView) NotifyUpdate(peer *memberlist.Node) { v.NotifyJoin(peer) }

// NotifyLeave implements memberlist.EventDelegate. It is told of nodes that died, too.
func (v *gossipView) NotifyLeave(peer *memberlist.Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.alive, raft.ServerID(peer.Name))
}

// NotifyAlive implements memberlist.AliveDelegate.
func (g *gossip) NotifyAlive(peer *memberlist.Node) error {
	var meta gossipMeta
	if err := json.Unmarshal(peer.Meta, &meta); err != nil {
		return fmt.Errorf("the gossip of %s is not compatible: %w", peer.Name, err)
	}
	return nil
}

// NodeMeta implements memberlist.Delegate.
func (g *gossip) NodeMeta(limit int) []byte {
	meta, err := json.Marshal(gossipMeta{
		RaftAddr: g.cfg.RaftAdvertise,
		Expect:   g.cfg.BootstrapExpect,
		NonVoter: g.cfg.NonVoter,
		HasState: g.roster.hasState(),
	})
	if err != nil || len(meta) > limit {
		g.log.Error("cannot describe this node in gossip", "bytes", len(meta), "error", err)
		return nil
	}
	return meta
}

// NotifyMsg, GetBroadcasts, LocalState and MergeRemoteState implement memberlist.Delegate: nothing but metadata
// travels.
func (g *gossip) NotifyMsg([]byte)                {}
func (g *gossip) GetBroadcasts(int, int) [][]byte { return nil }
func (g *gossip) LocalState(bool) []byte          { return nil }
func (g *gossip) MergeRemoteState([]byte, bool)   {}

// cappedTransport is memberlist's own transport with a limit on inbound connections. memberlist reads from each one in
// its own goroutine before it knows the sender.
type cappedTransport struct {
	*memberlist.NetTransport
	streams chan net.Conn
	slots   chan struct{}
	done    chan struct{}
	wg      sync.WaitGroup
	stop    sync.Once
}

func newCappedTransport(c *memberlist.Config) (*cappedTransport, error) {
	inner, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{c.BindAddr}, BindPort: c.BindPort, Logger: c.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("listen for gossip: %w", err)
	}
	t := &cappedTransport{
		NetTransport: inner,
		streams:      make(chan net.Conn),
		slots:        make(chan struct{}, maxGossipStreams),
		done:         make(chan struct{}),
	}
	t.wg.Go(t.pass)
	return t, nil
}

// pass forwards connections while the limit allows it.
func (t *cappedTransport) pass() {
	for {
		select {
		case <-t.done:
			return
		case conn := <-t.NetTransport.StreamCh():
			select {
			case t.slots <- struct{}{}:
			default:
				conn.Close()
				continue
			}
			in := &inboundConn{Conn: conn, release: sync.OnceFunc(func() { <-t.slots })}
			select {
			case t.streams <- in:
			case <-t.done:
				in.Close()
				return
			}
		}
	}
}

// StreamCh implements memberlist.Transport.
func (t *cappedTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. Connections are passed on until the listener is down: it waits for a taker
// of each.
func (t *cappedTransport) Shutdown() error {
	err := t.NetTransport.Shutdown()
	t.stop.Do(func() { close(t.done) })
	t.wg.Wait()
	return err
}

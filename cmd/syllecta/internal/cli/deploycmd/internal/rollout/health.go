package rollout

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/internal/input"
)

// connect makes the clients for the machines' present addresses, certificates and tokens. They also trust the system's CAs, because an
// operator may have given the API a public certificate.
func (r *Rollout) connect(ctx context.Context) (err error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(r.secrets[machine.CA])
	routes := map[string]route{}
	for _, h := range r.Hosts {
		roots.AppendCertsFromPEM(h.own[machine.CA])
		roots.AppendCertsFromPEM(h.own[machine.HTTPCert]) // ssh has shown that the node has this certificate
		routes[h.At.HTTP] = routeTo(h)
	}
	if r.transport != nil {
		r.transport.CloseIdleConnections()
	}
	r.transport = &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			to, named := routes[address]
			if !named { // a follower has redirected to a member that the run does not know
				to = route{r.Hosts[0], address}
			}
			return r.dial(ctx, to)
		},
	}
	for _, h := range r.Hosts {
		if h.api, err = r.client([]*Host{h}, client.WithAdminToken(r.tokenOf(h)), client.WithoutRetries()); err != nil {
			return err
		}
	}
	// After an interrupted rotation, the nodes have different tokens. A request must pass both the node that gets it and the leader.
	members := r.where(func(h *Host) bool { return !h.joins })
	token := r.tokenOf(members[0])
	if at := slices.IndexFunc(members, func(h *Host) bool { return r.view != nil && h.ID == r.view.LeaderID }); at >= 0 {
		token = r.tokenOf(members[at])
	}
	members = slices.DeleteFunc(members, func(h *Host) bool { return !sameSecret(r.tokenOf(h), token) })
	r.admin, err = r.client(members, client.WithAdminToken(token))
	return err
}

// tokenOf returns the admin token that a node has, or is going to get.
func (r *Rollout) tokenOf(h *Host) string {
	return cmp.Or(input.Trim(string(h.own[machine.AdminToken])), input.Trim(string(r.secrets[machine.AdminToken])), "none")
}

// lookAtCluster asks the serving members for their view, so that a run can say beforehand what it will do. A cluster that does not
// respond yet is no error: the run may be about to start it.
func (r *Rollout) lookAtCluster(ctx context.Context) error {
	if len(r.members()) == 0 {
		return nil
	}
	if err := r.connect(ctx); err != nil {
		return err
	}
	for _, h := range r.where(func(h *Host) bool { return h.wasServing }) {
		if view, err := h.api.Cluster(ctx); err == nil {
			r.view = view
			return r.checkNew(ctx, view)
		}
	}
	return nil
}

func (r *Rollout) client(hosts []*Host, options ...client.Option) (*client.Client, error) {
	return client.New(append(options, client.WithHTTPClient(&http.Client{Transport: r.transport}), client.WithServers(urlsOf(hosts)...))...)
}

func urlsOf(hosts []*Host) (urls []string) {
	for _, h := range hosts {
		urls = append(urls, "https://"+h.At.HTTP)
	}
	return urls
}

// busyError is the reason of a node that makes progress, and may need long for it.
type busyError struct{ error }

// await repeats a check until it has passed for the time steady. A long wait shows its reason now and then.
func (r *Rollout) await(ctx context.Context, steady time.Duration, check func() error) error {
	began := time.Now()
	failed, shown := began, began
	for {
		err := check()
		switch {
		case err == nil && time.Since(failed) >= steady:
			return nil
		case err == nil:
		case client.CodeOf(err) == "invalid_api_key":
			return errors.New("it does not accept the admin token in its own file; before 0.8.0, a new token needs a restart")
		case errors.As(err, new(busyError)):
			began = time.Now()
		case time.Since(began) > healthWait:
			return cli.Fail(cli.ExitUnreachable, err)
		}
		if err != nil {
			failed = time.Now()
			if failed.Sub(shown) > healthWait/5 {
				shown = failed
				r.Term.Note("waiting: " + err.Error())
			}
		}
		if !ctxtime.Sleep(ctx, healthPoll) {
			return ctx.Err()
		}
	}
}

// awaitHealthy waits until a node is ready, keeps up with its leader, and votes unless it is meant not to.
func (r *Rollout) awaitHealthy(ctx context.Context, h *Host, steady time.Duration) error {
	invite := time.Now().Add(joinWait)
	err := r.await(ctx, steady, func() error {
		notReady := h.api.Ready(ctx)
		view, err := h.api.Cluster(ctx)
		if err != nil {
			return cmp.Or(notReady, err)
		}
		if view.NodeID != h.ID {
			return fmt.Errorf("%s responds at %s", view.NodeID, h.At.HTTP)
		}
		if h.joins { // a node that waits for its first snapshot knows no members
			if view, err = r.admin.Cluster(ctx); err != nil {
				return err
			}
		}
		at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.ID == h.ID })
		if at < 0 {
			if h.joins && time.Now().After(invite) { // the machine's settings may name only former members
				invite = time.Now().Add(joinWait)
				_, err = r.admin.AddNode(ctx, types.NewNode{RaftAddr: h.At.Raft})
			}
			return cmp.Or(err, notReady, errors.New(h.ID+" is not a member yet"))
		}
		node := view.Nodes[at]
		awaitsVote := !node.Voter && !node.NonVoter
		switch {
		case notReady != nil && node.Reachable && node.NodeReport != nil && node.Task != "":
			return busyError{errors.New(h.ID + ": " + node.Task)}
		case notReady == nil && (!node.Healthy || awaitsVote):
			return errors.New(h.ID + " has not caught up yet")
		}
		return notReady
	})
	if err != nil {
		return fmt.Errorf("stopped at %s, which is not healthy: %w", h.ID, err)
	}
	return nil
}

// awaitVoters waits until all voters are healthy, also those that the operator has not named. Only then may a node restart.
func (r *Rollout) awaitVoters(ctx context.Context, h *Host) error {
	err := r.await(ctx, 0, func() error {
		view, err := h.api.Cluster(ctx)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.Voter && !n.Healthy }); at >= 0 {
			return fmt.Errorf("the voter %s is not healthy", view.Nodes[at].ID)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s was not restarted: %w", h.ID, err)
	}
	return nil
}

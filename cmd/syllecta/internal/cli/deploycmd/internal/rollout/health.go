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

// connect creates the API clients for the machines' present addresses, certificates and tokens. The clients also trust the
// system's CAs, because an operator may have given the API a public certificate.
func (r *Rollout) connect(ctx context.Context) (err error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(r.secrets[machine.CA])
	routes := map[string]route{}
	for _, h := range r.Hosts {
		roots.AppendCertsFromPEM(h.own[machine.CA])
		roots.AppendCertsFromPEM(h.own[machine.HTTPCert]) // trusted, because it was read from the node through ssh
		routes[h.At.HTTP] = routeTo(h)
	}

	if r.transport != nil {
		r.transport.CloseIdleConnections()
	}
	r.transport = &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			to, named := routes[address]
			if !named { // a follower has redirected to a member that is not among r.Hosts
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

	// After an interrupted rotation of the admin token, the nodes have different tokens. A request's token must be accepted
	// both by the node that receives the request and by the leader. So the admin client uses only the nodes that have the
	// same token as the leader.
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

// lookAtCluster asks the serving members for their view of the cluster, so that the rollout can tell the operator what it is
// going to change. If no member responds, r.view is left as it is. That is not an error, because the rollout may be about to
// start the cluster.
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
	options = append(options, client.WithHTTPClient(&http.Client{Transport: r.transport}), client.WithServers(urlsOf(hosts)...))
	return client.New(options...)
}

func urlsOf(hosts []*Host) (urls []string) {
	for _, h := range hosts {
		urls = append(urls, "https://"+h.At.HTTP)
	}
	return urls
}

// busyError is the error of a check that failed although the node is making progress. Such an error restarts the timeout of
// [Rollout.await].
type busyError struct{ error }

// await repeats a check until it has passed without interruption for the duration `steady`. It gives up if the check still
// fails after healthWait. During a long wait, it shows the check's error from time to time.
func (r *Rollout) await(ctx context.Context, steady time.Duration, check func() error) error {
	began := time.Now()
	failed := began // when the check last failed
	shown := began  // when an error was last shown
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

// awaitHealthy waits until a node is ready, keeps up with its leader, and is a voter unless it is meant to be a non-voter.
func (r *Rollout) awaitHealthy(ctx context.Context, h *Host, steady time.Duration) error {
	addAfter := time.Now().Add(joinWait)
	err := r.await(ctx, steady, func() error { return r.checkHealthy(ctx, h, &addAfter) })
	if err != nil {
		return fmt.Errorf("stopped at %s, which is not healthy: %w", h.ID, err)
	}
	return nil
}

// checkHealthy returns why a node is not healthy yet, or nil. If a new node is still no member at the time *addAfter,
// checkHealthy asks the cluster to add it, and sets *addAfter to the time of the next such request.
func (r *Rollout) checkHealthy(ctx context.Context, h *Host, addAfter *time.Time) error {
	notReady := h.api.Ready(ctx)
	view, err := h.api.Cluster(ctx)
	if err != nil {
		return cmp.Or(notReady, err)
	}
	if view.NodeID != h.ID {
		return fmt.Errorf("%s responds at %s", view.NodeID, h.At.HTTP)
	}
	if h.joins { // a node that waits for its first snapshot knows no members, so ask the others
		if view, err = r.admin.Cluster(ctx); err != nil {
			return err
		}
	}

	if node, isMember := memberOf(view, h.ID); isMember {
		return checkMember(node, notReady)
	}

	// A new node looks for the cluster at the addresses in its settings. Those may all belong to former members, and then
	// the node never finds the cluster by itself.
	if h.joins && time.Now().After(*addAfter) {
		*addAfter = time.Now().Add(joinWait)
		if _, err := r.admin.AddNode(ctx, types.NewNode{RaftAddr: h.At.Raft}); err != nil {
			return err
		}
	}
	return cmp.Or(notReady, errors.New(h.ID+" is not a member yet"))
}

// checkMember returns why a member is not healthy yet, or nil. notReady is the result of the member's readiness check.
func checkMember(node types.Node, notReady error) error {
	if notReady != nil {
		if node.Reachable && node.NodeReport != nil && node.Task != "" {
			return busyError{errors.New(node.ID + ": " + node.Task)}
		}
		return notReady
	}
	awaitsPromotion := !node.Voter && !node.NonVoter
	if !node.Healthy || awaitsPromotion {
		return errors.New(node.ID + " has not caught up yet")
	}
	return nil
}

// awaitVoters waits until all voters are healthy, including the voters that the operator has not selected for this rollout.
// Only then may a node restart.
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

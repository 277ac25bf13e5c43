package rollout

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// connect makes the clients for the machines' present addresses. They also trust the system's CAs, because an operator may have given
// the API a public certificate.
func (r *Rollout) connect() error {
	token, err := cli.ReadAdminToken(r.Dir.Path(machine.AdminToken))
	if err != nil {
		return err
	}
	if r.web == nil {
		cas, err := secretfile.ReadPublic(r.Dir.Path(machine.CA))
		if err != nil {
			return err
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		roots.AppendCertsFromPEM(cas)
		r.web = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	}
	for _, h := range r.Hosts {
		if h.api, err = r.client([]*Host{h}, client.WithAdminToken(token), client.WithoutRetries()); err != nil {
			return err
		}
	}
	r.admin, err = r.client(r.where(func(h *Host) bool { return !r.isNew(h) }), client.WithAdminToken(token))
	return err
}

func (r *Rollout) client(hosts []*Host, options ...client.Option) (*client.Client, error) {
	return client.New(append(options, client.WithHTTPClient(r.web), client.WithServers(urlsOf(hosts)...))...)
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
			return fmt.Errorf("it does not know the admin token in %s", r.Dir.Path(machine.AdminToken))
		case errors.As(err, new(busyError)):
			began = time.Now()
		case time.Since(began) > healthWait:
			return cli.Fail(cli.ExitUnreachable, err)
		}
		if err != nil {
			if failed = time.Now(); failed.Sub(shown) > healthWait/5 {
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
		if r.isNew(h) { // a node that waits for its first snapshot knows no members
			if view, err = r.admin.Cluster(ctx); err != nil {
				return err
			}
		}
		at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.ID == h.ID })
		if at < 0 {
			if r.isNew(h) && time.Now().After(invite) { // the machine's settings may name only former members
				invite = time.Now().Add(joinWait)
				_, err = r.admin.AddNode(ctx, types.NewNode{RaftAddr: h.At.Raft})
			}
			return cmp.Or(err, notReady, errors.New(h.ID+" is not a member yet"))
		}
		switch node := view.Nodes[at]; {
		case notReady != nil && node.Reachable && node.NodeReport != nil && node.Task != "":
			return busyError{errors.New(h.ID + ": " + node.Task)}
		case notReady == nil && (!node.Healthy || !node.Voter && !node.NonVoter):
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
		return fmt.Errorf("%s was not upgraded: %w", h.ID, err)
	}
	return nil
}

// Package apply makes a cluster match a TOML file of plans, tenants, API keys, sources and destinations.
//
// Each table of the file is a thing, and becomes one request to /v1/admin/setup. The leader compares the thing with its state, and
// changes only what differs. So this package keeps no state, and any request can be repeated.
//
// This package checks the file's form, and the cluster checks the values: all things go through a dry run before the first change.
package apply

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// retryPause is the time between two requests to a cluster that cannot answer yet.
const retryPause = 250 * time.Millisecond

// Options say how a file is applied.
type Options struct {
	DryRun bool
	// Wait is how long a request is repeated while the cluster is unreachable or has no leader.
	Wait time.Duration
	// Waiting is told why a request has to be repeated, once for each request.
	Waiting func(why error)
}

// Result is what became of one thing, or would in a dry run.
type Result struct {
	// Kind is plan, tenant, key, source or destination.
	Kind string `json:"kind"`
	// Name follows the names of the thing's tenant and source, such as "shop stripe/default crm".
	Name    string              `json:"name"`
	Line    int                 `json:"line"`
	Action  string              `json:"action"`
	Changes []types.SetupChange `json:"changes"`
	Notes   []string            `json:"notes,omitzero"`
	// Extras are what the thing has in the cluster, but not in the file.
	Extras []types.SetupExtra `json:"extras,omitzero"`
}

// Apply makes the cluster match the file. The error is Faults if the file has any, and then nothing was changed. Beside another
// error, the results are those of the things that were done before.
func (f *File) Apply(ctx context.Context, admin *client.Client, o Options) ([]Result, error) {
	if len(f.faults) > 0 {
		o.Wait = 0 // the cluster could only add to the faults
	}
	err := f.check(ctx, admin, o)
	if faults := f.Faults(); faults != nil {
		return nil, faults
	} else if err != nil {
		return nil, err
	}
	results := make([]Result, 0, len(f.things))
	for _, t := range f.things {
		if !o.DryRun && t.planned.Action != "none" {
			if _, err := patiently(ctx, o, func() (*types.SetupResult, error) { return admin.SetUp(ctx, t.request(false)) }); err != nil {
				return results, fmt.Errorf("line %d: %s %s: %w; run the command again to do the rest", f.line(t.path), t.kind, t.label(), err)
			}
		}
		// The dry run says what happened: a request that is repeated after a lost response finds no difference.
		results = append(results, Result{t.kind, t.label(), f.line(t.path), t.planned.Action, t.planned.Changes, t.planned.Notes, f.extras(t)})
	}
	return results, nil
}

// extras returns what a thing has beyond its own table and the tables below that.
func (f *File) extras(t *thing) []types.SetupExtra {
	var extras []types.SetupExtra
	for _, e := range t.planned.Extras {
		if !slices.ContainsFunc(f.things, func(other *thing) bool {
			return other.parent == t && e == types.SetupExtra{Kind: other.kind, Name: other.name(), ID: other.planned.KeyID}
		}) {
			extras = append(extras, e)
		}
	}
	return extras
}

// check adds the faults that only the cluster can see, and plans each thing.
func (f *File) check(ctx context.Context, admin *client.Client, o Options) error {
	plans, err := patiently(ctx, o, func() (*types.PlanList, error) { return admin.Plans(ctx) })
	if err != nil {
		return err
	}
	f.checkPlans(plans.Plans)
	for _, t := range f.things {
		if err := f.plan(ctx, admin, o, t); client.CodeOf(err) == "not_found" {
			return errors.New("apply needs version 0.6.0 or later on all nodes; nothing was changed")
		} else if err != nil {
			return err
		}
	}
	f.checkLimits()
	return nil
}

// leadingField matches the field with which the detail of a problem begins, such as options.hmac.hash or secrets[1].
var leadingField = regexp.MustCompile(`^(\w+)[\w.\[\]-]*`)

// plan sends the dry run of a thing. The cluster names one fault at a time, so the run is repeated without each faulty field.
func (f *File) plan(ctx context.Context, admin *client.Client, o Options, t *thing) (err error) {
	for {
		t.planned, err = patiently(ctx, o, func() (*types.SetupResult, error) { return admin.SetUp(ctx, t.request(true)) })
		refusal, _ := errors.AsType[*client.Error](err)
		if refusal == nil || !isFault(refusal) {
			return err
		}
		text := t.inWordsOfFile(strings.TrimSuffix(refusal.Detail, "; nothing was changed"))
		if refusal.Code == "no_kek" { // each further source would wait for the same refusal
			f.fault(t.path, "%s", text)
			return err
		}
		if t.follows(text) {
			return nil
		}
		at := leadingField.FindStringSubmatch(text)
		if at == nil || !t.drop(at[1]) {
			f.fault(t.path, "%s", text)
			return nil
		}
		f.fault(t.path+"."+at[0], "%s", text)
	}
}

// isFault reports whether the cluster refuses what the file asks for.
func isFault(e *client.Error) bool {
	return e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge ||
		slices.Contains([]string{"conflict", "limit_reached", "no_kek", "upgrade_pending"}, e.Code)
}

// checkPlans refuses a tenant's plan that neither the file nor the cluster has.
func (f *File) checkPlans(stored []types.Plan) {
	var names []string
	for i := range stored {
		names = append(names, stored[i].Name)
	}
	for _, t := range f.things { // the plans come first
		switch fields := t.fields.(type) {
		case *types.PlanSetup:
			names = append(names, fields.Name)
		case *tenant:
			if fields.Plan != nil && !slices.Contains(names, *fields.Plan) {
				hint := "see syllecta plan list"
				if len(f.faults) < maxListed { // a suggestion compares the name with every plan
					_, hint = suggest(*fields.Plan, names)
				}
				f.fault(t.path+".plan", "plan %q is neither in the file nor in the cluster; %s", clip(*fields.Plan), hint)
				t.drop("plan")
			}
		}
	}
}

// checkLimits refuses new things that would fit one by one, but not together.
func (f *File) checkLimits() {
	created := make(map[siblings]int64)
	for _, t := range f.things {
		if t.planned == nil || t.planned.Action != "create" {
			continue
		}
		group := siblings{t.parent, t.kind}
		if created[group]++; created[group] == t.planned.Available+1 {
			f.fault(t.path, "this %s is one too many: the limit leaves space for %d new ones", t.kind, t.planned.Available)
		}
	}
}

// patiently repeats a call while the cluster is starting, or is electing a leader.
func patiently[T any](ctx context.Context, o Options, call func() (*T, error)) (*T, error) {
	giveUp := time.Now().Add(o.Wait)
	for first := true; ; first = false {
		result, err := call()
		if err == nil || !mayPass(err) || ctx.Err() != nil || o.Wait == 0 {
			return result, err
		}
		if time.Now().After(giveUp) {
			return nil, fmt.Errorf("gave up after %s: %w", o.Wait, err)
		}
		if first && o.Waiting != nil {
			o.Waiting(err)
		}
		if !ctxtime.Sleep(ctx, retryPause) {
			return nil, err
		}
	}
}

// mayPass reports whether the cause of an error can end by itself.
func mayPass(err error) bool {
	e, _ := errors.AsType[*client.Error](err)
	if e == nil || isFault(e) || errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(*tls.CertificateVerificationError)) {
		return false
	}
	return slices.Contains([]int{0, http.StatusTemporaryRedirect, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, e.Status)
}

package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// These annotations exempt a verb from the question for its tenant.
const (
	readOnly   = "read-only"
	unattended = "unattended"
)

// ReadOnly marks verbs that change nothing, so that they never ask for their tenant. It returns the verbs.
func ReadOnly(verbs ...*cobra.Command) []*cobra.Command {
	for _, cmd := range verbs {
		annotate(cmd, readOnly)
	}
	return verbs
}

// Unattended marks a verb that never asks for its tenant, although it changes something.
func Unattended(cmd *cobra.Command) { annotate(cmd, unattended) }

func annotate(cmd *cobra.Command, name string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[name] = "true"
}

// confirmTenant names the tenant of SYLLECTA_API_KEY, whose client is c. An operator who has only forgotten --tenant may mean
// another tenant, so it also asks before a change, and returns an error unless the operator agrees.
//
// Its lookups never fail the command: the key may work although the admin token does not.
func (f *TenantFlags) confirmTenant(cmd *cobra.Command, c *client.Client) error {
	const advice = "; add --tenant to use the admin token"
	tenant := "the tenant of SYLLECTA_API_KEY"
	note := "using " + tenant
	if cmd.Annotations[readOnly] != "" && !IsTerminal(f.Term.Err) {
		// A script that only reads should not pay a second request for the name.
		f.Term.Note(note + advice)
		return nil
	}

	ctx := cmd.Context()
	asks := f.mayAskForTenant(cmd) && f.hasSeveralTenants(ctx)
	me, err := c.Whoami(ctx)
	if err == nil && me.Tenant != nil {
		tenant = fmt.Sprintf("the tenant %q", me.Tenant.Slug)
		note += fmt.Sprintf(", which is %q", me.Tenant.Slug)
	}
	f.Term.Note(note + advice)

	keyIsRejected := client.CodeOf(err) == "invalid_api_key" // the verb's own request reports that
	if !asks || keyIsRejected {
		return nil
	}

	prompt := "The cluster has several tenants, and this command acts on " + tenant + "."
	if !IsTerminal(f.Term.Err) {
		// Confirm asks on standard error. Without this copy, the command would seem to hang.
		fmt.Fprint(f.Term.Out, prompt+goOn)
	}
	return f.Term.Confirm(ctx, Question{Prompt: prompt, Unchanged: "nothing was changed"})
}

// mayAskForTenant reports whether a person is watching a command that is about to change something.
func (f *TenantFlags) mayAskForTenant(cmd *cobra.Command) bool {
	// Both are false for a verb that lacks the flag.
	yes, _ := cmd.Flags().GetBool("yes")
	dryRun, _ := cmd.Flags().GetBool("dry-run")
	isExempt := cmd.Annotations[readOnly] != "" || cmd.Annotations[unattended] != ""
	if yes || dryRun || isExempt {
		return false
	}
	return IsTerminal(f.Term.In) && IsTerminal(f.Term.Out)
}

// hasSeveralTenants returns false if the tenants cannot be listed.
func (f *TenantFlags) hasSeveralTenants(ctx context.Context) bool {
	admin, err := f.AdminClient()
	if err != nil {
		return false
	}
	list, err := admin.Tenants(ctx, types.TenantQuery{Limit: 2})
	return err == nil && len(list.Tenants) > 1
}

package recordcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newRecordFind(f *cli.TenantFlags) *cobra.Command {
	var scope string
	cmd := &cobra.Command{
		Use:   "find KEY",
		Short: "Search for a key across all scopes and states",
		Long: `Search for a key across all scopes and states. Exact matches are listed first. They are followed by
keys that start with KEY, and by records that the HTTP middleware stored for KEY as an
Idempotency-Key.

The search for an Idempotency-Key can skip a scope that also contains keys from outside the
middleware. To search such a scope, specify it with --scope.`,
		Example: `  syllecta record find order-2001 --tenant shop
  syllecta record find order-2001 --api-key-file key --scope orders --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&scope, "scope", "", "search only the scope with this `name` (default all scopes)")
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		key := args[0]
		if key == "" {
			return cli.UsageErrorf("the key must not be empty")
		}
		all := &types.LockList{Records: []types.Lock{}, Completed: []types.CompletedRecord{}}
		var notes strings.Builder
		for _, search := range []struct {
			flag  string
			query types.LockQuery
		}{
			{"key", types.LockQuery{Key: key}},
			{"idempotency-key", types.LockQuery{IdempotencyKey: key}},
			{"prefix", types.LockQuery{Prefix: key}},
		} {
			search.query.Scope = scope
			search.query.State = "any"
			more, err := addFound(ctx, c, search.query, all)
			if err != nil {
				return f.WithHint(err)
			}
			if more {
				list := f.WithTenant(fmt.Sprintf("syllecta record list --state any --%s %q", search.flag, key))
				fmt.Fprintf(&notes, "note: there may be more matches; list them all with: %s\n", list)
			}
		}
		if len(all.Records)+len(all.Completed) == 0 {
			return keyNotFound(key)
		}
		if err := f.Print(all, nil, func() error { return f.Term.PrintTable(foundTable(f.Term, all, key)) }); err != nil {
			return err
		}
		_, err := fmt.Fprint(f.Term.Err, notes.String())
		return err
	})
	return cmd
}

// addFound runs a query, and adds each record that it finds to the list `all`, unless the list has that record already. It
// stops after the last page, or once it has read defaultRecordsLimit records. The result `more` is true if pages are left.
func addFound(ctx context.Context, c *client.Client, query types.LockQuery, all *types.LockList) (more bool, err error) {
	for read := 0; read < defaultRecordsLimit; {
		page, err := c.Locks(ctx, query)
		if err != nil {
			return false, err
		}
		for _, l := range page.Records {
			same := func(other types.Lock) bool { return other.Scope == l.Scope && other.Key == l.Key }
			if !slices.ContainsFunc(all.Records, same) {
				all.Records = append(all.Records, l)
			}
		}
		for _, r := range page.Completed {
			same := func(other types.CompletedRecord) bool { return other.Scope == r.Scope && other.Key == r.Key }
			if !slices.ContainsFunc(all.Completed, same) {
				all.Completed = append(all.Completed, r)
			}
		}
		if page.Cursor == "" {
			return false, nil
		}
		read += len(page.Records) + len(page.Completed)
		query.Cursor = page.Cursor
	}
	return true, nil
}

func keyNotFound(key string) error {
	return cli.Fail(cli.ExitNotFound, fmt.Errorf("no key equals or starts with %q%s", key, spaceHint(key)))
}

// spaceHint suggests the trimmed key if a key has spaces around it, as a pasted key may. For any other key it returns "".
func spaceHint(key string) string {
	if trimmed := strings.TrimSpace(key); trimmed != key && trimmed != "" {
		return fmt.Sprintf("; spaces are part of a key, so try %q", trimmed)
	}
	return ""
}

// foundTable returns one table of locks and completed records. The records whose key equals the parameter `first` are at the
// top.
func foundTable(t *cli.Terminal, found *types.LockList, first string) table.Writer {
	var exact, others []table.Row
	add := func(scope, key, state string, since types.Time, owner string, fence uint64, note string) {
		r := cli.Row(scope, key, state, since.String(), owner, fenceText(fence), note)
		if key == first {
			exact = append(exact, r)
		} else {
			others = append(others, r)
		}
	}
	for _, l := range found.Records {
		add(l.Scope, l.Key, l.State, l.LockedAt, l.Owner, l.Fence, lockNote(&l))
	}
	for _, r := range found.Completed {
		add(r.Scope, r.Key, "completed", r.CreatedAt, r.Owner, r.Fence, takeoverNote(r.Takeovers, r.EarlierHolder))
	}
	w := t.NewTable("SCOPE", "KEY", "STATE", "LOCKED OR SAVED", "OWNER", "FENCE", "NOTE")
	w.AppendRows(append(exact, others...))
	return w
}

// takeoverNote warns that the work may have run more than once. It returns "" unless the lock was taken over.
func takeoverNote(takeovers *int64, earlier *types.Holder) string {
	var from string
	if earlier != nil {
		owner := cmp.Or(earlier.Owner, "a client without an owner")
		from = fmt.Sprintf("; taken over from %s (fence %d, locked %s)", owner, earlier.Fence, earlier.LockedAt)
	}
	switch {
	case takeovers == nil || *takeovers == 0:
		return ""
	case *takeovers == 1:
		return "may have run twice" + from
	default:
		return fmt.Sprintf("may have run %d times%s", *takeovers+1, from)
	}
}

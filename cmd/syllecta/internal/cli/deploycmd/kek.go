package deploycmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newKEK(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kek",
		Short: "Manage the key-encryption key that protects webhook secrets and payloads",
		Example: `  syllecta kek generate --out kek

  # To rotate the key, add a new one:
  syllecta kek generate --out kek --add

  # After you have copied the file to every node:
  syllecta kek rewrap`,
	}
	cmd.AddCommand(newKEKGenerate(t), newKEKRewrap(t))
	return cmd
}

func newKEKGenerate(t *cli.Terminal) *cobra.Command {
	var out string
	var add bool
	cmd := &cobra.Command{
		Use:   "generate",
		Short: "Create a key-encryption key",
		Long: `Create a key-encryption key (KEK), and write it to a file. Configure every node of the cluster with
the same file, using --kek-file.

Keep a copy of the file, separate from your backups. The key is never stored in the log, in
snapshots or in backups, so the encrypted data cannot be recovered without it.

The file is created with mode 0600. If root creates it in a directory owned by root:syllecta, the
mode is 0640, which lets the syllecta group read it.

An existing file is never overwritten. If it contains only the key that "syllecta tls init" created,
the command keeps that key and succeeds.

To rotate the key, use --add, which inserts a new key at the top of the file. The new key is used
for encryption from then on, and the older keys are still used for decryption. Copy the file to
every node; no restart is required.`,
		Example: `  syllecta kek generate --out kek
  syllecta kek generate --out kek --add   # add a new key and keep the old ones`,
	}
	flags := cmd.Flags()
	flags.StringVar(&out, "out", "kek", "output `file` for the key")
	flags.BoolVar(&add, "add", false, "add a new key at the top of an existing file, and keep the old keys")
	t.AddJSON(flags)
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error {
		write := writeKEK
		if add {
			write = addKEK // keeps the file's owner
		} else {
			defer t.WatchOwners(out)()
		}
		kept := !add && isInitialKEK(out)
		if kept {
			write = envelope.LoadKEKs
		}

		keks, err := write(out)
		if err != nil {
			return err
		}
		if kept {
			fmt.Fprintf(t.Err, "%s already contains the key created by tls init, and was left unchanged\n", cli.Printable(out))
		}
		ids := keks.IDs()
		return t.Print(madeKEK{File: out, Current: ids[0], Keys: ids, Kept: kept}, func() error { return printKEKs(t, out, ids) })
	})
	return cmd
}

// madeKEK lists the key-encryption keys in a file, by id.
type madeKEK struct {
	File    string   `json:"file"`
	Current string   `json:"current"`
	Keys    []string `json:"keys"`           // the current one first
	Kept    bool     `json:"kept,omitempty"` // tls init had made the key
}

// initialKEKNote is the comment line that `tls init` writes into the key file, after the key.
const initialKEKNote = "# made by syllecta tls init"

// isInitialKEK reports whether a key file is still as `tls init` wrote it. Scripts run `kek generate` after `tls init` only
// to make sure that a key exists, so `kek generate` does not treat such a file as an error.
func isInitialKEK(path string) bool {
	content, err := cluster.ReadSecretFile(path)
	_, rest, _ := strings.Cut(string(content), "\n")
	return err == nil && strings.TrimSpace(rest) == initialKEKNote
}

// writeKEK creates a file with one new key.
func writeKEK(path string) (*envelope.KEKs, error) {
	_, line := envelope.NewKEK()
	out := &newFiles{dir: filepath.Dir(path)}
	err := out.write(filepath.Base(path), []byte(line+"\n"))
	if errors.Is(err, fs.ErrExist) {
		return nil, cli.Fail(cli.ExitConflict, fmt.Errorf("%s already exists and was not changed, "+
			"because the data encrypted with its keys would be lost; add a new key with --add", path))
	}
	if err != nil {
		return nil, errors.Join(err, out.remove())
	}
	return envelope.LoadKEKs(path)
}

// addKEK adds a new key as the first one of a file. It replaces the file atomically.
func addKEK(path string) (*envelope.KEKs, error) {
	old, err := cluster.ReadSecretFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, cli.UsageErrorf("--add: %s does not exist; omit --add to create it", path)
	}
	if err != nil {
		return nil, err
	}
	keks, err := envelope.ParseKEKs(old)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(keks.IDs()) == envelope.MaxKEKs {
		return nil, cli.UsageErrorf("%s already contains the maximum of %d keys; remove the keys that are no longer in use",
			path, envelope.MaxKEKs)
	}
	_, line := envelope.NewKEK()
	if err := replaceSecretFile(path, line+"\n"+string(old)); err != nil {
		return nil, err
	}
	return envelope.LoadKEKs(path)
}

// printKeyUses prints the keys of a file. The first one encrypts, and all of them decrypt.
func printKeyUses(t *cli.Terminal, ids []string) error {
	w := t.NewTable("KEY", "USE")
	use := "encrypts and decrypts"
	for _, id := range ids {
		w.AppendRow(cli.Row(id, use))
		use = "decrypts"
	}
	return t.PrintTable(w)
}

// printKEKs prints the ids of the keys in a file, and tells the operator what to do with the file.
func printKEKs(t *cli.Terminal, path string, ids []string) error {
	if err := printKeyUses(t, ids); err != nil {
		return err
	}
	_, err := fmt.Fprintf(t.Out, "\nCopy %s to every node as its --kek-file. Make it readable only by the node's user (mode 0600).\n"+
		"Keep another copy, separate from your backups: without it, the encrypted data is lost.\n", cli.Printable(path))
	return err
}

func newKEKRewrap(t *cli.Terminal) *cobra.Command {
	f := cli.NewAdminFlags(t)
	cmd := &cobra.Command{
		Use:   "rewrap",
		Short: "Re-encrypt all data keys with the current key-encryption key",
		Long: `Re-encrypt the data keys of all tenants with the current key-encryption key, which is the first key
in the leader's key file. The leader reloads that file first, and waits a few seconds for the other
nodes. If the file is unusable, or a reachable node is still missing the key, the command reports the
node and makes no changes.

Remove an old key from the nodes only if the command succeeds and its output shows the new key. A
changed file can arrive late, as a Kubernetes Secret does. If the output shows an old key, wait until
every node has the new file, and run the command again. Repeating it is safe.

Earlier backups still need the old keys. Keep a copy of those keys for as long as you might restore
one of those backups.`,
		Example: `  syllecta kek rewrap
  syllecta kek rewrap --json`,
	}
	f.AddTo(cmd)
	cmd.RunE = f.AsAdmin(func(ctx context.Context, c *client.Client, _ []string) error {
		all, err := rewrapDataKeys(ctx, c)
		if err != nil {
			return err
		}
		return reportRewrapped(f, all)
	})
	return cmd
}

// rewrapDataKeys sends requests until all data keys are rewrapped, that is, encrypted with the current key-encryption key.
// Each request rewraps only some of the keys.
func rewrapDataKeys(ctx context.Context, c *client.Client) (*types.RewrappedKeys, error) {
	var done int64
	for {
		part, err := c.RewrapDataKeys(ctx)
		if err != nil {
			return nil, err
		}
		if part.Remaining > 0 && part.Rewrapped == 0 {
			return nil, cli.Fail(cli.ExitUnreachable, fmt.Errorf("%d data keys were not re-encrypted because of concurrent "+
				"changes; try again", part.Remaining))
		}
		done += part.Rewrapped
		if part.Remaining == 0 {
			part.Rewrapped = done
			return part, nil
		}
	}
}

// reportRewrapped prints the result. It returns an error if a data key cannot be read.
func reportRewrapped(f *cli.AdminFlags, all *types.RewrappedKeys) error {
	if err := f.Print(all, nil, func() error { return printRewrapped(f.Term, all) }); err != nil {
		return err
	}
	for _, id := range all.UncheckedNodes {
		fmt.Fprintln(f.Term.Err, cli.Printable(id+" was not checked; it cannot accept webhooks unless its --kek-file contains "+all.KEK))
	}
	if n := int64(len(all.Unreadable)) + all.MoreUnreadable; n > 0 {
		return fmt.Errorf("%d data keys cannot be decrypted: add the missing key-encryption keys to the leader's --kek-file", n)
	}
	return nil
}

func printRewrapped(t *cli.Terminal, all *types.RewrappedKeys) error {
	if err := t.Say("%s re-encrypted with %s", cli.Count(all.Rewrapped, "data key"), all.KEK); err != nil {
		return err
	}
	if len(all.Unreadable) == 0 {
		fmt.Fprintf(t.Err, "Remove old keys from the nodes only if %s is your new key, and keep a copy for earlier backups.\n"+
			"Otherwise, wait until every node has the new --kek-file, and run this command again.\n", cli.Printable(all.KEK))
		return nil
	}
	w := t.NewTable("TENANT", "CANNOT BE DECRYPTED")
	for _, u := range all.Unreadable {
		w.AppendRow(cli.Row(u.Tenant, u.Detail))
	}
	return t.PrintTable(w)
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/fsm"
)

// restoreFlags are the flags of snapshot restore.
type restoreFlags struct {
	adminFlags
	reader                        backupReader
	otherCluster, reviveKeys, yes bool
	minEpoch                      uint64
}

func newSnapshotRestore(t *terminal) *cobra.Command {
	f := &restoreFlags{adminFlags: adminFlags{t: t}, reader: backupReader{t: t, again: true}}
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore a backup into a running cluster",
		Long: "Replace the state of a running cluster with a backup: tenants, API keys, usage, locks, records and events. The\n" +
			"cluster keeps its identity and its members. Everything that was acknowledged after the backup is lost.\n\n" +
			"New fences are greater than all of this cluster and of the backup's epoch. If another cluster was restored or\n" +
			"recovered since the backup, name an epoch above its own with --min-epoch, or both grant the same fences.\n\n" +
			"API keys that were revoked since the backup stay revoked. Events wait until you run:\n" +
			"syllecta cluster release-deliveries\n\n" +
			"This command verifies the file, and the leader verifies it again before it changes anything. The cluster responds\n" +
			"with 503 until every node has written the new state to its disk. If a node lacks the key-encryption key for the\n" +
			"backup's webhooks, the command warns before the restore and in its result.\n\n" + backupFormsHelp + "\n" +
			"A stream is kept until it is verified, in an encrypted file without a name in TMPDIR or /var/tmp.",
		Example: `  syllecta snapshot restore backup.snapshot --admin-token-file token
  syllecta snapshot restore backup.snapshot --yes --json
  syllecta snapshot restore - --identity identity.txt --yes < backup.snapshot.age`,
		Args: cobra.ExactArgs(1),
	}
	f.addTo(cmd)
	f.reader.addTo(cmd)
	cmd.Flags().BoolVar(&f.otherCluster, "other-cluster", false,
		"restore a backup of another cluster, although this one has tenants")
	cmd.Flags().BoolVar(&f.reviveKeys, "revive-keys", false,
		"make API keys valid again that were revoked since the backup")
	cmd.Flags().Uint64Var(&f.minEpoch, "min-epoch", 0, minEpochHelp)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	cmd.RunE = verb(func(cmd *cobra.Command, args []string) error {
		return f.restore(cmd.Context(), args[0])
	})
	return cmd
}

func (f *restoreFlags) restore(ctx context.Context, path string) error {
	if err := checkMinEpoch(f.minEpoch); err != nil {
		return err
	}
	c, err := f.admin()
	if err != nil {
		return err
	}
	keyboard := f.t.in
	if path == backupfile.StandardInput && !f.yes && !isTerminal(f.t.in) {
		tty, err := os.OpenFile(f.t.keyboard, os.O_RDONLY|syscall.O_NOCTTY, 0)
		if err != nil {
			return usageErrorf("a restore replaces everything in the cluster: standard input has the backup, and there is no terminal to confirm it; add --yes")
		}
		defer tty.Close()
		keyboard = tty
	}
	content, err := f.reader.open(ctx, path)
	if err != nil {
		return err
	}
	defer content.Close()
	file, err := f.t.inspect(content.Name, content)
	if err != nil {
		return err
	}
	keks := checkKEKs(ctx, c, &file)
	if !f.yes {
		if err := f.confirm(ctx, c, &file, keyboard, kekWarning(keks)); err != nil {
			return err
		}
	} else if warning := kekWarning(keks); warning != "" {
		fmt.Fprint(f.t.err, "syllecta: "+warning)
	}
	done, err := f.upload(ctx, c, content, file.bytes)
	if err != nil {
		return err
	}
	words := fmt.Sprintf("restored %d records at index %d; fences go on in epoch %d\n", done.Records, done.Index, done.Epoch)
	done.KEKs = cmp.Or(done.KEKs, keks) // a leader of an older release says nothing about keys
	words += kekWarning(done.KEKs) + f.describeRevoked(done.RevokedKeys, done.RevokedKeyIDs)
	if done.DeliveriesHeld {
		words += describeHold(done.QueuedEvents) + "\n"
	}
	return f.t.print(done, func() error { return f.t.write(words) })
}

// maxShownKeys bounds the revoked keys that are listed.
const maxShownKeys = 10

// describeRevoked says what happens to keys that were revoked since the backup. It returns "" if there are none.
func (f *restoreFlags) describeRevoked(total int, ids []string) string {
	if total == 0 {
		return ""
	}
	become := "stay revoked"
	if f.reviveKeys {
		become = "are good again"
	}
	shown := ids[:min(len(ids), maxShownKeys)]
	more := ""
	if total > len(shown) {
		more = fmt.Sprintf(" and %d more", total-len(shown))
	}
	return printable(fmt.Sprintf("API keys that were revoked since the backup was taken, and %s: %s%s",
		become, strings.Join(shown, ", "), more)) + "\n"
}

// revokedSince returns the keys that are valid in the file and were revoked since.
func revokedSince(ctx context.Context, c *client.Client, file *inspectedFile) (ids []string, err error) {
	revoked := make(map[string]int64)
	_, err = walkAudit(ctx, c, 0, math.MaxInt, func(e *types.AuditEntry) error {
		if e.Action == fsm.ActionRevokeKey {
			revoked[e.Target] = e.At.UnixMilli()
		}
		return nil
	})
	for _, k := range file.Directory.GoodKeys(revoked) {
		ids = append(ids, k.PublicID)
	}
	return ids, err
}

// confirm shows the present state and that of the backup, and asks the user to type the cluster's name.
func (f *restoreFlags) confirm(ctx context.Context, c *client.Client, file *inspectedFile, keyboard io.Reader, warning string) error {
	if err := needTerminal(keyboard, "a restore replaces everything in the cluster"); err != nil {
		return err
	}
	now, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if err := file.describe(f.t.err); err != nil {
		return err
	}
	revoked, err := revokedSince(ctx, c, file)
	if err != nil {
		return err
	}
	prompt := fmt.Sprintf("%-14s cluster %s (%s): %d records, %d locks\n\n%sThis replaces everything in it. "+
		"Type the cluster's name to continue: ", "Replaces",
		printable(now.ClusterName), printable(now.ClusterID), now.Records, now.Locks, warning+f.describeRevoked(len(revoked), revoked))
	if typed, err := f.t.ask(ctx, keyboard, prompt); err != nil || typed != now.ClusterName {
		return &failure{code: exitFailure, err: fmt.Errorf("that is not the name of the cluster: nothing was changed")}
	}
	return nil
}

func (f *restoreFlags) upload(ctx context.Context, c *client.Client, file io.ReadSeeker, size int64) (*types.RestoredSnapshot, error) {
	watcher, err := f.admin() // its failures must not change which node c prefers
	if err != nil {
		return nil, err
	}
	watching, stop := context.WithCancel(ctx)
	m, start := &transfer{what: "sent", total: size, then: "the cluster applies it"}, time.Now()
	finish := f.t.startMeter(func(time.Duration) string {
		if m.moved.Load() >= size {
			if task := firstTask(watching, watcher); task != "" {
				return fmt.Sprintf("%s, %s", task, time.Since(start).Round(time.Second))
			}
		}
		return m.line(time.Since(start))
	})
	defer finish()
	defer stop()
	return c.RestoreSnapshot(ctx, &countedFile{file, m}, types.SnapshotRestore{
		OtherCluster: f.otherCluster, ReviveKeys: f.reviveKeys, MinEpoch: int64(f.minEpoch),
	})
}

// firstTask says how far one busy node is, because a meter has one line. It returns "" if it learns of none in time.
func firstTask(ctx context.Context, c *client.Client) string {
	ctx, cancel := context.WithTimeout(ctx, meterEvery)
	defer cancel()
	if view, err := c.Cluster(ctx); err == nil {
		if tasks := nodeTasks(view); len(tasks) > 0 {
			return shorten(tasks[0])
		}
	}
	return ""
}

// countedFile shows how much of a file was read since the last Seek.
type countedFile struct {
	file  io.ReadSeeker
	count *transfer
}

func (m *countedFile) Read(p []byte) (int, error) {
	n, err := m.file.Read(p)
	m.count.moved.Add(int64(n))
	return n, err
}

func (m *countedFile) Seek(offset int64, whence int) (int64, error) {
	m.count.moved.Store(0)
	return m.file.Seek(offset, whence)
}

package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/backupfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/input"
)

const identityVariable = "SYLLECTA_IDENTITY_FILE"

const backupFormsHelp = `Specify "-" as FILE to read from standard input, or s3://bucket/key to read from a bucket. If you
specify an S3 prefix that contains the backups of a single cluster, the latest one is used. The
backup can be compressed with zstd or gzip, and encrypted with age.`

// backupReader has the flags of a command that reads a backup.
type backupReader struct {
	t             *cli.Terminal
	identityFiles []string
	store         storeFlags
	rereads       bool // the command reads the backup more than once
}

func (r *backupReader) addTo(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&r.identityFiles, "identity", nil,
		"`file` containing the age identity (secret key) that decrypts the backup; can be repeated ["+identityVariable+"]")
	r.store.addTo(cmd)
}

// open opens a backup, and attaches the matching exit code to an error.
//
// A local path may name a checkpoint, which is a snapshot in a node's data directory. Opening a checkpoint takes time,
// because all of its table files are read first. So open shows progress for every local file or directory.
func (r *backupReader) open(ctx context.Context, name string) (*backupfile.File, error) {
	if name == backupfile.StandardInput && cli.IsTerminal(r.t.In) {
		return nil, cli.UsageErrorf("a backup cannot be read from a terminal: redirect the input, or specify a file")
	}
	if err := r.store.check(name); err != nil {
		return nil, err
	}

	// The file of an identity (an age secret key) may be a pipe, which can be read only once. So the identities are cached.
	o := backupfile.Options{Stdin: r.t.In, Identities: sync.OnceValues(r.identities), Store: r.store.Options}
	if r.rereads {
		// Prefer /var/tmp, because /tmp is in memory on many systems.
		o.SpoolDir, o.SpoolBesideData = spoolDir(r.t.Env, "/var/tmp", os.TempDir())
	}

	// Show no progress for standard input, because the command that writes into the pipe may be asking for a passphrase on
	// the terminal.
	if name != backupfile.StandardInput && !bucket.IsURL(name) {
		start := time.Now()
		finishMeter := r.t.StartMeter(func(time.Duration) string {
			return fmt.Sprintf("verifying the files of the snapshot, %s so far", time.Since(start).Round(time.Second))
		})
		defer finishMeter()
	}

	f, err := backupfile.Open(ctx, name, o)
	if err == nil && f.Name != name {
		fmt.Fprintf(r.t.Err, "syllecta: using the latest backup, %s\n", cli.Printable(f.Name))
	}
	if err == nil || cli.HasExitCode(err) {
		return f, err
	}

	missing, _ := errors.AsType[*fs.PathError](err)
	switch {
	case errors.Is(err, backupfile.ErrNoIdentity):
		return nil, cli.UsageErrorf("%s: %w: specify the identity (secret key) file with --identity or %s",
			backupName(name), err, identityVariable)
	case errors.Is(err, backupfile.ErrWrongIdentity),
		errors.Is(err, backupfile.ErrNotAFile),
		errors.Is(err, backupfile.ErrSeveralClusters):
		return nil, cli.UsageErrorf("%s: %w", backupName(name), err)
	case errors.Is(err, backupfile.ErrNotFound) && missing != nil:
		return nil, cli.Fail(cli.ExitNotFound, missing)
	case errors.Is(err, backupfile.ErrNotFound):
		return nil, cli.Fail(cli.ExitNotFound, fmt.Errorf("%s: %w", backupName(name), err))
	}
	return nil, fmt.Errorf("%s: %w", backupName(name), err)
}

// backupName returns the name of a backup for messages.
func backupName(name string) string {
	if name == backupfile.StandardInput {
		return "standard input"
	}
	return name
}

func (r *backupReader) identities() (all []backupfile.Identity, err error) {
	from := "--identity"
	files := r.identityFiles
	if len(files) == 0 && r.t.Variable(identityVariable) != "" {
		from = identityVariable
		file, err := input.Path(r.t.Env(identityVariable))
		if err != nil {
			return nil, cli.UsageErrorf("%s: %w", from, err)
		}
		files = []string{file}
	}
	for _, file := range files {
		identities, err := backupfile.ReadIdentities(file)
		if err != nil {
			return nil, cli.UsageErrorf("%s: %w", from, err)
		}
		all = append(all, identities...)
	}
	return all, nil
}

// spoolDir returns the directory for the temporary copy of a backup that arrives as a stream. That is TMPDIR, or else the
// first writable directory in the parameter usual. In a container with a read-only root, none of those is writable. spoolDir
// then falls back to the node's data directory, and sets besideData.
func spoolDir(env func(string) string, usual ...string) (dir string, besideData bool) {
	dir = env("TMPDIR")
	if dir != "" {
		return dir, false
	}
	for _, dir = range usual {
		if unix.Access(dir, unix.W_OK) == nil {
			return dir, false
		}
	}
	return cmp.Or(env("SYLLECTA_DATA_DIR"), dir), true
}

package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/internal/durable"
)

const (
	// startWait bounds the wait for a node to open. One with a long log goes on opening afterwards.
	startWait = 30 * time.Second
	// restartWait is longer than the unit's RestartSec. Until then, a failure may be that of an earlier start.
	restartWait = 3 * time.Second
	startPoll   = 200 * time.Millisecond
)

// Installed is the result of [Install].
type Installed struct {
	NodeID  string   `json:"nodeId"`
	URL     string   `json:"url"`
	Changed bool     `json:"changed"`
	Kept    []string `json:"kept,omitzero"` // the files with secrets that differ from the bundle's
	Status  string   `json:"status"`        // as systemctl status shows it
}

// Install writes the files of a bundle that the machine lacks or has in an older version, and starts the service. It does not wait for
// the cluster, whose other nodes may come later. After a failure, another call goes on.
func Install(ctx context.Context, b Bundle) (Installed, error) {
	svc, err := service.Find(ctx)
	if err != nil {
		return Installed{}, fmt.Errorf("%w; install the package first", err)
	}
	stage, err := os.MkdirTemp("/run", "syllecta-bundle-") // in memory, so the secrets reach no other disk
	if err != nil {
		return Installed{}, fmt.Errorf("unpacking the bundle: %w", err)
	}
	defer os.RemoveAll(stage)
	p, err := newPlan(svc, b, stage)
	if err != nil {
		return Installed{}, fmt.Errorf("%s; the bundle was not installed", strings.ReplaceAll(err.Error(), stage+"/", "the bundle's "))
	}
	if p.first && !svc.Stopped() {
		if _, err := service.Systemctl(ctx, "stop"); err != nil { // this node has no cluster
			return Installed{}, err
		}
		svc.State = "inactive"
	}
	if err := p.apply(svc); err != nil {
		return Installed{}, err
	}
	done := Installed{NodeID: p.id, URL: p.node.Cluster.HTTPURL, Kept: p.kept, Changed: len(p.writes) > 0 || svc.Stopped() || !svc.Enabled}
	switch {
	case svc.Stopped() || !svc.Enabled:
		_, err = service.Systemctl(ctx, "enable", "--now", "--no-block")
	case done.Changed && svc.State == "active":
		if _, err = service.Systemctl(ctx, "reload"); err != nil {
			err = fmt.Errorf("the reload has failed: %s", lastError(ctx))
		}
	}
	if err == nil {
		done.Status, err = awaitOpen(ctx)
	}
	return done, err
}

func (p *plan) apply(svc *service.Service) error {
	uid, gid, _, err := svc.User()
	if err != nil {
		return err
	}
	if p.first { // later, an empty directory of root is the mount point of a disk that is missing
		if err := claimDirectory(p.node.Cluster.DataDir, uid, gid); err != nil {
			return fmt.Errorf("%w; mount its disk, or create the directory", err)
		}
		_ = claimDirectory(p.node.Cluster.BackupDir, uid, gid) // the node starts without this directory, and warns
	}
	for _, path := range append(p.present, p.node.OperatorTokenFile, p.node.CallbackProxyPasswordFile, p.node.BackupRecipientsFile) {
		if err := share(path, gid); err != nil {
			return err
		}
	}
	for _, w := range p.writes {
		target, _ := filepath.EvalSymlinks(w.path) // a new file has none
		err := durable.Replace(cmp.Or(target, w.path), func(f *os.File) error {
			_, err := f.Write(w.content)
			return errors.Join(err, f.Chown(os.Geteuid(), gid), f.Chmod(0o640)) // the service reads its files, and cannot change them
		})
		if err != nil {
			return fmt.Errorf("writing %s: %w", w.path, err)
		}
	}
	return nil
}

// share lets the service read a file that root has copied into the service's own directory.
func share(path string, gid int) error {
	if !strings.HasPrefix(filepath.Clean(path), ConfigDir) {
		return nil
	}
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 || info.Mode()&0o004 != 0 || owner.Gid != 0 && info.Mode()&0o040 != 0 {
		return nil
	}
	return errors.Join(os.Chown(path, 0, gid), os.Chmod(path, 0o640))
}

// claimDirectory gives the service a directory that is missing or empty, as a new disk is. It creates no parent, because a missing
// parent means that a disk is not mounted.
func claimDirectory(dir string, uid, gid int) error {
	if dir == "" {
		return nil
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
		return err
	}
	return os.Lchown(filepath.Clean(dir), uid, gid)
}

// awaitOpen returns the node's status as soon as the node has opened its ports and its data, or the reason why it has exited.
func awaitOpen(ctx context.Context) (status string, err error) {
	for deadline := time.Now().Add(startWait); ctxtime.Sleep(ctx, startPoll); {
		svc, err := service.Find(ctx)
		switch late := time.Now().After(deadline); {
		case err != nil:
			return "", err
		case svc.Runs && (svc.State == "active" || strings.HasPrefix(svc.Status, "not ready") || late):
			return svc.Status, nil
		case svc.Failed && !svc.Runs && time.Until(deadline) < startWait-restartWait, late:
			return "", fmt.Errorf("the node does not start: %s", lastError(ctx))
		}
	}
	return "", ctx.Err()
}

var errorLine = regexp.MustCompile(`(?m)^syllecta: (.*)|^(.*"level":"ERROR".*)`)

// lastError returns the error with which the node or its check has just ended, and where to read more.
func lastError(ctx context.Context) string {
	const hint = "see journalctl -u syllecta"
	out, _ := exec.CommandContext(ctx, "journalctl", "--identifier=syllecta", "--lines=10", "--output=cat").Output() // the hint remains
	if found := errorLine.FindAllStringSubmatch(string(out), -1); found != nil {
		return cmp.Or(found[len(found)-1][1:]...) + "; " + hint
	}
	return hint
}

package backupfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/bucket"
)

// ErrSeveralClusters is the error for a prefix in a bucket that holds backups of several clusters. The newest backup is not
// chosen automatically in that case, because it may be the backup of a new and empty cluster.
var ErrSeveralClusters = errors.New("it contains backups of several clusters")

// List returns the scheduled backups in a directory, or below a prefix in a bucket, oldest first. Each name can be passed to Open.
func List(ctx context.Context, location string, o bucket.Options) ([]cluster.StoredBackup, error) {
	if !bucket.IsURL(location) {
		all, err := cluster.ListBackupDir(location, "")
		for i := range all {
			all[i].Name = filepath.Join(location, all[i].Name)
		}
		return all, err
	}

	at, err := bucket.Parse(location)
	if err != nil {
		return nil, err
	}
	b, err := bucket.New(at, o)
	if err != nil {
		return nil, err
	}
	sizes, err := b.List(ctx)
	if err != nil {
		return nil, err
	}

	// Keep the first error from opening an object, and return it. Skipping that object could hide the newest backup.
	all := cluster.ListBackups(sizes, func(name string) (r io.ReadCloser, _ error) {
		if err == nil {
			r, _, err = b.Open(ctx, name)
		}
		return r, err
	})
	for i := range all {
		all[i].Name = b.URL(all[i].Name)
	}
	return all, err
}

// resolve returns the URL of the newest backup if name is the URL of a prefix, and otherwise name.
func resolve(ctx context.Context, name string, o bucket.Options) (string, error) {
	if !bucket.IsURL(name) {
		return name, nil
	}

	r, size, err := openObject(ctx, name, o)
	switch {
	case err == nil:
		// An empty object is no backup: some stores and consoles create one for each prefix.
		if err := r.Close(); err != nil || size > 0 {
			return name, err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return "", err
	}

	all, err := List(ctx, name, o)
	if err != nil {
		return "", err
	}
	newest := map[string]string{}
	for _, b := range all {
		newest[b.ClusterID] = fmt.Sprintf("\n  %s (%d bytes)", b.Name, b.Bytes)
	}
	switch len(newest) {
	case 0:
		return "", fmt.Errorf("%w: it is neither an object nor a prefix with scheduled backups", ErrNotFound)
	case 1:
		return all[len(all)-1].Name, nil
	}
	choices := strings.Join(slices.Sorted(maps.Values(newest)), "")
	return "", fmt.Errorf("%w, so specify one backup. The newest of each cluster is:%s", ErrSeveralClusters, choices)
}

func openObject(ctx context.Context, url string, o bucket.Options) (io.ReadCloser, int64, error) {
	at, err := bucket.Parse(url)
	if err != nil {
		return nil, 0, err
	}
	if at.Path == "" || strings.HasSuffix(url, "/") {
		return nil, 0, fs.ErrNotExist
	}
	prefix, name := path.Split(at.Path)
	b, err := bucket.New(bucket.Location{Bucket: at.Bucket, Path: strings.TrimSuffix(prefix, "/")}, o)
	if err != nil {
		return nil, 0, err
	}
	return b.Open(ctx, name)
}

package autobackup

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/snapshot"
)

const (
	backupSuffix     = ".snapshot"
	compressedSuffix = ".zst"
	encryptedSuffix  = ".age"
	backupTimeFormat = "20060102T150405Z"
)

// backupName matches CLUSTER-NODE-TIME-INDEX[-CLUSTERID].snapshot[.zst][.age].
//
// A backup has the short name, without CLUSTERID, if it is stored in a directory and is neither compressed nor encrypted.
// All releases name such a backup in this way, and only its content tells which cluster it belongs to. Every other backup
// has the long name, with CLUSTERID. A listing can then tell the backup's cluster from the name alone, and needs neither a
// decryption key nor the permission to read the backup.
var backupName = regexp.MustCompile(`^(.+)-([0-9]{8}T[0-9]{6}Z)-([0-9]+)(?:\.snapshot|-([0-9a-f]{32}(?:\.[0-9a-f]{16})?)\.snapshot(?:\.zst)?(\.age)?)$`)

func shortName(info BackupInfo) string { return backupStem(info) + backupSuffix }

// LongName returns the name of a backup with the id of its cluster, and with the suffixes for compression and encryption.
func (cfg Config) LongName(info BackupInfo) string {
	name := backupStem(info) + "-" + info.ClusterID + backupSuffix
	if cfg.Compress {
		name += compressedSuffix
	}
	if cfg.Encrypt != nil {
		name += encryptedSuffix
	}
	return name
}

func backupStem(info BackupInfo) string {
	return fmt.Sprintf("%s-%s-%s-%d", info.ClusterName, info.NodeID, info.TakenAt.Format(backupTimeFormat), info.Index)
}

// StoredBackup is a scheduled backup in a directory or a bucket.
type StoredBackup struct {
	Name      string
	ClusterID string
	TakenAt   time.Time
	Bytes     int64
	Encrypted bool

	// maker is the CLUSTER-NODE part of the name. It cannot be split reliably: "a-b-c" may be the node "c" of the cluster
	// "a-b", or the node "b-c" of the cluster "a".
	maker  string
	nodeID string // is set only if the content was read
	index  string
}

// ListBackups returns the scheduled backups among some files, oldest first. The parameter sizes maps the name of each file
// to its size. If a backup's name lacks the cluster id, ListBackups reads the id from the start of the file. It skips the
// file if that read fails.
func ListBackups(sizes map[string]int64, open func(name string) (io.ReadCloser, error)) (found []StoredBackup) {
	for name, size := range sizes {
		parts := backupName.FindStringSubmatch(name)
		if parts == nil {
			continue
		}
		at, err := time.Parse(backupTimeFormat, parts[2])
		if err != nil {
			continue
		}
		b := StoredBackup{
			Name: name, ClusterID: parts[4], TakenAt: at, Bytes: size, Encrypted: parts[5] != "",
			maker: parts[1], index: parts[3],
		}
		if b.ClusterID == "" {
			info := describedIn(name, open)
			if info == nil {
				continue
			}
			b.ClusterID = info.ClusterID
			b.nodeID = info.NodeID
		}
		found = append(found, b)
	}
	slices.SortFunc(found, func(x, y StoredBackup) int {
		return cmp.Or(
			x.TakenAt.Compare(y.TakenAt),
			len(x.index)-len(y.index), // the indexes are decimal numbers, so the shorter one is smaller
			strings.Compare(x.index, y.index),
			strings.Compare(x.Name, y.Name),
		)
	})
	return found
}

// describedIn returns the description at the start of a backup, or nil.
func describedIn(name string, open func(string) (io.ReadCloser, error)) *BackupInfo {
	f, err := open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	r, err := snapshot.NewReader(f)
	if err != nil {
		return nil
	}
	info, _ := ReadInfo(r) // nil with any error
	return info
}

// ListBackupDir is ListBackups for the files in a directory whose names begin with prefix.
func ListBackupDir(dir, prefix string) ([]StoredBackup, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", err)
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		if !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		if file, err := e.Info(); err == nil {
			sizes[e.Name()] = file.Size()
		}
	}
	return ListBackups(sizes, func(name string) (io.ReadCloser, error) { return os.Open(filepath.Join(dir, name)) }), nil
}

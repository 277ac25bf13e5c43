package cluster

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/legacy"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
)

// CheckRelease refuses a data directory whose release migrates by a backup, and names the steps. It only reads, so that
// release still opens the directory afterwards. It accepts a directory that it cannot read, because Open reports the cause.
func CheckRelease(dir string) error {
	if !isLegacy(dir) {
		return nil
	}
	return fmt.Errorf("%s was written by release %s, whose data migrates by a backup; nothing was changed. "+
		"1. Run \"syllecta snapshot save FILE\" against the cluster while it runs that release and gets no traffic; "+
		"if it has lost its majority, recover it with that release first. "+
		"2. Stop it, and start this release with empty data directories and the same key-encryption key. "+
		"3. Run \"syllecta snapshot restore FILE\". 4. Run \"syllecta cluster release-deliveries\". "+
		"Read more with: syllecta manual UPGRADING.md", dir, legacy.Release)
}

func isLegacy(dir string) bool {
	newest, err := snapstore.Newest(filepath.Join(dir, snapstore.Dir))
	if err != nil || newest == "" {
		return hasLegacyLog(dir)
	}
	f, err := os.Open(filepath.Join(newest, "state.bin"))
	if err != nil {
		return false
	}
	defer f.Close()
	return legacy.IsSnapshot(f)
}

// hasLegacyLog looks at the first command. Without a snapshot, that is the one that bootstrapped the cluster.
func hasLegacyLog(dir string) bool {
	kind, err := logstore.KindIn(dir)
	if err != nil || kind == "" {
		return false
	}
	store, err := logstore.Open(dir, logstore.Options{Kind: kind, Logger: hclog.NewNullLogger(), ReadOnly: true})
	if err != nil {
		return false
	}
	defer store.Close()
	logs, _ := logstore.Guard{Deadline: surveyDeadline, Fatal: func(error) {}, VerifyCommand: verifyCommand}.Watch(store, store)
	for index := uint64(1); ; index++ {
		var entry raft.Log
		if logs.GetLog(index, &entry) != nil {
			return false
		}
		if entry.Type == raft.LogCommand {
			return legacy.StartsTerm(entry.Data)
		}
	}
}

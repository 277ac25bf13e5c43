package rollout

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
)

// synchronisedFile is a file in the operator's directory. For each local file that cluster.toml names, it lists the versions that
// the operator and a node have had at the same time. With that list, a run tells the operator's edit from a colleague's.
const synchronisedFile = ".synchronised"

// versionOf returns the line of synchronisedFile for one content of a local file.
func versionOf(local string, content []byte) string {
	return fmt.Sprintf("%x %q", sha256.Sum256(content), local)
}

func (w workdir) synchronised() []string {
	text, _ := os.ReadFile(w.Path(synchronisedFile)) // without the list, each difference counts as a conflict
	return strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
}

// recordSynchronised adds the local versions that a node has, and forgets the versions that no node has any more. A failure
// does not stop the run, because it can only cause a needless conflict later.
func (w workdir) recordSynchronised(ctx context.Context, p *plan) {
	if p.file == nil || p.isForeign() {
		return
	}
	before := w.synchronised()
	now := map[string]bool{}
	for _, h := range p.Hosts {
		for _, local := range p.file.FilesOf(p.nodeOf(h)) {
			onNode, err := h.file(ctx, clusterfile.PathOnNode(local))
			if err != nil {
				return // the run's next command on that machine reports the cause
			}
			version := versionOf(local, onNode)
			ours, err := readLocal(p.localPath(local))
			isOurs := err == nil && versionOf(local, ours) == version
			if onNode != nil && (isOurs || slices.Contains(before, version)) {
				now[version] = true
			}
		}
	}

	versions := sortedKeys(now)
	if slices.Equal(before, versions) {
		return
	}
	if err := w.Put(synchronisedFile, []byte(strings.Join(versions, "\n")+"\n")); err != nil {
		w.out.Note(err.Error() + "; the next time you edit a file that a setting refers to, you may need --overwrite")
	}
}

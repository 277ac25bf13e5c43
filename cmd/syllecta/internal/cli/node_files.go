package cli

import (
	"fmt"
	"io/fs"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/owner"
)

// WatchOwners is for every command that creates files which a node may need. The command defers handOver, which gives what root
// has created at these paths to the owner of the directory. A failure of that is only reported, because the work itself is done.
// The files that are passed to handOver stay root's.
func (t *Terminal) WatchOwners(paths ...string) (handOver func(except ...fs.FileInfo)) {
	var places []*owner.Place
	for _, path := range paths {
		if p := owner.Watch(path); p != nil {
			places = append(places, p)
		}
	}
	return func(except ...fs.FileInfo) {
		for _, p := range places {
			for _, file := range except {
				p.Keep(file)
			}
			if err := p.HandOver(); err != nil {
				fmt.Fprintf(t.Err, "syllecta: the node's user may be unable to use the new files: %s\n", Printable(err.Error()))
			}
		}
	}
}

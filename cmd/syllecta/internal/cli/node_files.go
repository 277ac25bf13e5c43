package cli

import (
	"fmt"
	"io/fs"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/owner"
)

// WatchOwners keeps a command that runs as root from leaving files that the node's user cannot use. If a command creates
// files that a node may need, it must first call WatchOwners with their paths, and defer the returned function handOver.
//
// handOver finds the files that root has created at these paths since the call of WatchOwners. It gives them to the user who
// owns the directory in which they were created. Files that are passed to handOver as exceptions remain root's.
//
// If handOver fails, it only prints the error, because the command's own work is done by then.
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

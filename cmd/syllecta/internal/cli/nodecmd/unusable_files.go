package nodecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/owner"
)

// unusableFile names a file in a node's directories that this user cannot use, and how to mend that. It returns nil if there is none.
func unusableFile(dirs ...string) error {
	for _, dir := range dirs {
		if dir == "" {
			continue
		}
		if file := owner.Unusable(dir); file != "" {
			return fmt.Errorf("%s belongs to another user; if the node runs as %s, run: sudo chown -R %[2]s %s",
				file, owner.Self(), cli.ShellWord(filepath.Clean(dir)+"/"))
		}
	}
	return nil
}

// namingUnusable adds to a failure which file this user cannot use: one in the node's directories, or the one that the error names.
func namingUnusable(err error, dirs ...string) error {
	if err == nil {
		return nil
	}
	if unusable := unusableFile(dirs...); unusable != nil {
		return fmt.Errorf("%w; %w", err, unusable)
	}
	denied, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(denied, fs.ErrPermission) || denied.Op != "open" || !owner.Foreign(denied.Path) {
		return err
	}
	return fmt.Errorf("%w; the file belongs to another user; if the node runs as %s, run: sudo chown %[2]s %s",
		err, owner.Self(), cli.ShellWord(denied.Path))
}

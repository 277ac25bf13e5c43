package nodecmd

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/owner"
)

// unusableFile looks in a node's directories for a file that this user cannot use. It returns an error that names the file
// and the command that fixes it, or nil if there is no such file.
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

// withOwnerHint adds a hint to err if a file belongs to another user. It first checks the files in the node's directories.
// Then, if err says that permission to open a file was denied, it checks that file.
func withOwnerHint(err error, dirs ...string) error {
	if err == nil {
		return nil
	}
	if unusable := unusableFile(dirs...); unusable != nil {
		return fmt.Errorf("%w; %w", err, unusable)
	}
	denied, ok := errors.AsType[*fs.PathError](err)
	cannotOpen := ok && denied.Op == "open" && errors.Is(denied, fs.ErrPermission)
	if !cannotOpen || !owner.Foreign(denied.Path) {
		return err
	}
	return fmt.Errorf("%w; the file belongs to another user; if the node runs as %s, run: sudo chown %[2]s %s",
		err, owner.Self(), cli.ShellWord(denied.Path))
}

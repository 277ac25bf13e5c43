package cli

import (
	"errors"
	"fmt"
	"io/fs"
)

// LocalNode is how a command reaches the node of its own machine. Each field may be empty.
type LocalNode struct{ URL, CAFile, AdminTokenFile string }

// local returns the node of this machine, unless the user names a server: the node's token must not travel to another cluster.
func (f *AdminFlags) local() (LocalNode, error) {
	if len(f.servers) > 0 || f.Term.Variable("SYLLECTA_SERVER") != "" || f.Term.LocalNode == nil {
		return LocalNode{}, nil
	}
	return f.Term.LocalNode()
}

// localTokenFile returns the file with the admin token of this machine's node. Without one, it returns missing and the reason.
func (f *AdminFlags) localTokenFile(missing error) (string, error) {
	switch node, err := f.local(); {
	case errors.Is(err, fs.ErrPermission):
		missing = fmt.Errorf("%w; with sudo, the command takes the token of this machine's node", missing)
	case err != nil:
		missing = fmt.Errorf("%w; the settings of this machine's node cannot be used: %w", missing, err)
	case node.AdminTokenFile != "":
		return node.AdminTokenFile, nil
	}
	return "", Fail(ExitNotAuthorised, missing)
}

package rollout

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
)

// step is one action that the shell script takeSteps performs on a machine. The script has a function for each value of the
// field `verb`.
type step struct {
	verb    string
	target  string // a path, the name of a variable, or the arguments of systemctl
	content []byte
}

var (
	stopStep   = step{verb: "systemctl", target: "stop"}
	startStep  = step{verb: "systemctl", target: "start --no-block"}
	reloadStep = step{verb: "systemctl", target: "reload"}
)

// writeStep returns a step that replaces a file durably. The service can read the file, but cannot change it. If content is
// nil, the step deletes the file.
func writeStep(path string, content []byte) step {
	if content == nil {
		return step{verb: "delete", target: path}
	}
	return step{"write", path, content}
}

// claimStep returns a step that makes the service's user the owner of a directory, if that directory is empty or does not
// exist yet. The step creates no parent directory, because a missing parent may mean that a disk is not mounted.
func claimStep(dir string) step { return step{verb: "claim", target: dir} }

// stage is the random number in the name of the working directory that one run of the script takeSteps uses.
type stage uint64

func newStage() stage { return stage(rand.Uint64()) }

func (s stage) path(name string) string { return fmt.Sprintf("%s%d/%s", stagePrefix, s, name) }

// take runs steps on the machine, and stops at the first that fails.
func (h *Host) take(ctx context.Context, steps ...step) error {
	return h.takeIn(ctx, newStage(), steps)
}

func (h *Host) takeIn(ctx context.Context, in stage, steps []step) error {
	var input bytes.Buffer
	for _, s := range steps {
		if strings.Contains(s.target, "\n") {
			return fmt.Errorf("%s: the path %q contains a line break", h.Login, s.target)
		}
		fmt.Fprintf(&input, "%s\n%s\n%s\n", s.verb, s.target, base64.StdEncoding.EncodeToString(s.content))
	}
	input.WriteString("end\n")
	return h.run(ctx, fmt.Sprintf(takeSteps, in), input.Bytes(), new(struct{}))
}

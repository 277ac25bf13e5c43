package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// version is the version of this binary, and also of the npm and Python packages. A build may override it with
// -ldflags "-X main.version=1.2.3".
var version = "0.18.0"

// build describes the source of this binary.
type build struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`   // "" if there was no repository
	Modified bool   `json:"modified,omitempty"` // the working tree differed from Commit
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func thisBuild() build {
	b := build{Version: version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func (b build) String() string {
	const shortCommit = 12
	origin := ""
	if b.Commit != "" {
		origin = " commit " + b.Commit[:min(shortCommit, len(b.Commit))]
	}
	if b.Modified {
		origin += " (modified)"
	}
	return fmt.Sprintf("syllecta %s%s %s %s", b.Version, origin, b.Go, b.Platform)
}

func newVersion(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print version and build information",
		Example: `  syllecta version
  syllecta version --json`,
	}
	t.AddJSON(cmd.Flags())
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error {
		return t.Print(thisBuild(), func() error { return t.PrintText(thisBuild().String() + "\n") })
	})
	return cmd
}

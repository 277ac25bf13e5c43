package nodecmd

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/server"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// nodeSettings returns the settings of the node that a command is about. By default, that is the node that runs as this
// machine's systemd service, and nodeSettings also returns that service.
//
// The command also has settings of its own, from its flags, its environment and configFile. nodeSettings returns those,
// and a nil service, in two cases:
//   - The machine has no such service.
//   - The command's own settings are complete, and name a different data directory than the service uses.
func nodeSettings(cmd *cobra.Command, configFile string) (settings.Node, *service.Service, error) {
	own, ownErr := settings.Load(cmd.Flags(), os.Environ(), configFile)
	svc, err := service.Find(cmd.Context())
	if err != nil {
		return own, nil, ownErr
	}

	if svc.Reloads {
		// systemd runs this process as the unit's ExecReload command. Both ExecStart and ExecReload name a settings file,
		// and an override of the unit may have changed the path only in ExecStart. So use the file that the service was
		// started with.
		configFile = svc.ConfigFile
	} else if ownErr == nil && !sameFile(configFile, svc.ConfigFile) {
		ofService, err := svc.Settings()
		if err != nil || !sameFile(own.Cluster.DataDir, ofService.Cluster.DataDir) {
			return own, nil, nil
		}
	}

	// An operator's shell sets these two variables for the commands that call the API. They must not override the service's
	// settings for the token files.
	environ := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "SYLLECTA_ADMIN_TOKEN_FILE=") ||
			strings.HasPrefix(variable, "SYLLECTA_OPERATOR_TOKEN_FILE=")
	})
	s, err := settings.Load(cmd.Flags(), slices.Concat(svc.Environ, environ), cmp.Or(configFile, svc.ConfigFile))
	return s, svc, err
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

// check runs `syllecta server --check`.
func check(t *cli.Terminal, cmd *cobra.Command, configFile string) error {
	s, svc, err := nodeSettings(cmd, configFile)
	if err := cmp.Or(err, cluster.CheckMaxFeatureLevel(s.Cluster.MaxFeatureLevel)); err != nil {
		return cli.UsageErrorf("%w", err)
	}
	if svc != nil {
		if err := checkAsService(svc, s); err != nil {
			return withOwnerHint(err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Unknown)) {
		t.Note(name + " is unknown; did you mean " + s.Unknown[name] + "?")
	}
	for _, key := range slices.Sorted(maps.Keys(s.Overridden)) {
		t.Note(key + " in the settings file does not apply, because " + s.Overridden[key] + " overrides it")
	}
	for _, key := range slices.Sorted(maps.Keys(s.KeptPorts)) {
		t.Note("the node advertises " + s.KeptPorts[key] + ", but listens on another port; set " + key +
			" to the address at which others reach it")
	}
	id, err := server.Check(s)
	if err != nil {
		return withOwnerHint(err, s.Cluster.DataDir)
	}
	if err := server.CheckBackupDir(s); err != nil {
		t.Note("the node would start, but " + err.Error())
	}
	if !cluster.HasNode(s.Cluster.DataDir) {
		t.Note(s.Cluster.DataDir + " has no data, so a new node would start there")
	}
	return t.Say("The settings are valid: %s at %s, with its data in %s.",
		cmp.Or(id, "a new node"), s.Cluster.HTTPURL, s.Cluster.DataDir)
}

// checkAsService checks that the service can reach its paths and read its settings. It switches the process to the service's
// user, because root can read files that the service cannot.
func checkAsService(svc *service.Service, s settings.Node) error {
	if err := svc.Reaches(s); err != nil {
		return err
	}
	if err := svc.BecomeUser(); err != nil || svc.ConfigFile == "" {
		return err
	}
	file, err := os.Open(svc.ConfigFile)
	if err != nil {
		return fmt.Errorf("the service cannot read its settings: %w", err)
	}
	return file.Close()
}

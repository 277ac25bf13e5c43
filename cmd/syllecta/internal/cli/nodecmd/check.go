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

// nodeSettings returns the settings of the node that a command is about. That is the node of this machine's service, unless the command
// has complete settings with another data directory. The service is nil for such a node.
func nodeSettings(cmd *cobra.Command, configFile string) (settings.Node, *service.Service, error) {
	own, ownErr := settings.Load(cmd.Flags(), os.Environ(), configFile)
	svc, err := service.Find(cmd.Context())
	if err != nil {
		return own, nil, ownErr
	}
	if svc.Reloads {
		configFile = svc.ConfigFile // an override may have changed the file in ExecStart alone
	} else if ownErr == nil && !sameFile(configFile, svc.ConfigFile) {
		if its, err := svc.Settings(); err != nil || !sameFile(own.Cluster.DataDir, its.Cluster.DataDir) {
			return own, nil, nil
		}
	}
	// An operator's shell has these two variables for the commands that call the API.
	environ := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "SYLLECTA_ADMIN_TOKEN_FILE=") || strings.HasPrefix(variable, "SYLLECTA_OPERATOR_TOKEN_FILE=")
	})
	s, err := settings.Load(cmd.Flags(), slices.Concat(svc.Environ, environ), cmp.Or(configFile, svc.ConfigFile))
	return s, svc, err
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

// check is server --check.
func check(t *cli.Terminal, cmd *cobra.Command, configFile string) error {
	s, svc, err := nodeSettings(cmd, configFile)
	if err != nil {
		return cli.UsageErrorf("%w", err)
	}
	if svc != nil {
		if err := checkAsService(svc, s); err != nil {
			return namingUnusable(err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Unknown)) {
		t.Note(name + " is unknown; did you mean " + s.Unknown[name] + "?")
	}
	for _, key := range slices.Sorted(maps.Keys(s.Overridden)) {
		t.Note(key + " in the settings file does not apply, because " + s.Overridden[key] + " overrides it")
	}
	id, err := server.Check(s)
	if err != nil {
		return namingUnusable(err, s.Cluster.DataDir)
	}
	if err := server.CheckBackupDir(s); err != nil {
		t.Note("the node would start, but " + err.Error())
	}
	if !cluster.HasNode(s.Cluster.DataDir) {
		t.Note(s.Cluster.DataDir + " has no data, so a new node would start there")
	}
	return t.Say("The settings are fine: %s at %s, with its data in %s.", cmp.Or(id, "a new node"), s.Cluster.HTTPURL, s.Cluster.DataDir)
}

// checkAsService takes on the service's user, because root could read files that the service cannot.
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

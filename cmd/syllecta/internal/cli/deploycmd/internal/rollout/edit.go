package rollout

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// editSettings edits the machine's settings file and its files of environment variables, and adds the edited files to c. It
// touches only the lines of the changed keys. It fails with cli.ExitConflict if the systemd unit would still override a
// wanted setting.
func (c *change) editSettings() error {
	h := c.host
	if len(c.keys) == 0 {
		return nil
	}

	keys := c.keys
	isOverridden := func(key string) bool { return slices.Contains(overriddenKeys, key) }
	if h.files[upgradedPath] != nil && slices.ContainsFunc(keys, isOverridden) {
		// The file at upgradedPath is a marker that makes the node ignore all overriddenKeys in its settings file. One of
		// those keys is being changed, so the marker must be removed. Then the lines of all overriddenKeys take effect, so
		// all of them must be set to their wanted values.
		c.files[upgradedPath] = nil
		keys = slices.Concat(keys, overriddenKeys)
	}
	if err := c.editSettingsFile(slices.DeleteFunc(slices.Clone(keys), clusterfile.IsVariable)); err != nil {
		return err
	}
	if err := c.editVariables(keys); err != nil {
		return err
	}

	readChanged := func(path string) ([]byte, error) {
		content, changed := c.files[path]
		if !changed {
			var err error
			if content, err = h.fetched(path); err != nil {
				return nil, err
			}
		}
		if content == nil {
			return nil, fs.ErrNotExist
		}
		return content, nil
	}
	_, result, err := h.settingsWith(readChanged)
	if err != nil {
		return err
	}
	if stuck := result.Differing(c.want); len(stuck) > 0 {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("the systemd unit overrides %s; to see where, run: systemctl cat syllecta",
			strings.Join(stuck, ", ")))
	}
	return nil
}

// settingsPath returns the path of the settings file. If the Syllecta package is not installed on the machine yet, it
// returns the default path.
func (h *Host) settingsPath() string {
	if h.service.ConfigFile == "" {
		return service.ConfigFile
	}
	return h.service.ConfigFile
}

func (c *change) editSettingsFile(keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	text, err := c.host.fetched(c.host.settingsPath())
	if err != nil {
		return err
	}
	c.files[c.host.settingsPath()], err = withSettings(text, c.want, keys)
	return err
}

// withSettings returns the text of a settings file in which each of the given keys is set to its entry in `values`.
func withSettings(text []byte, values settings.Values, keys []string) ([]byte, error) {
	file, err := tomlfile.ParseSettings(text)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		top := file.Sections()[0]
		top.To = tomlfile.End // append a new key after the comments that the file was installed with
		if file, err = file.Set(top, key, values.Typed(key)); err != nil {
			return nil, err
		}
	}
	return append([]byte{}, file.Text()...), nil
}

// editVariables edits the files that set the service's environment variables. It deletes the variables that would override a
// changed setting. If a changed key is the name of a variable, such as AWS_REGION, editVariables writes the variable's new
// value.
func (c *change) editVariables(keys []string) error {
	var names []string
	var assignments string
	for _, key := range keys {
		if !clusterfile.IsVariable(key) {
			names = append(names, settings.VariablesFor(key)...)
			continue
		}
		names = append(names, key)
		if value := c.want.Get(key); value != "" {
			assignments += key + `="` + value + "\"\n" // cluster.toml allows no character that needs an escape
		}
	}

	for _, path := range c.host.service.VariableFiles {
		before, err := c.host.fetched(path)
		if err != nil {
			return err
		}
		after := append([]byte{}, service.WithoutVariables(before, names)...)
		if path == service.VariablesFile && assignments != "" {
			if len(after) > 0 && !bytes.HasSuffix(after, []byte("\n")) {
				after = append(after, '\n')
			}
			after = append(after, assignments...)
		}
		if !bytes.Equal(before, after) {
			c.files[path] = after
		}
	}
	return nil
}

package rollout

import (
	"bytes"
	"context"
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

// editSettings adds the machine's settings file and its files of variables, in which only the lines of the changed keys differ.
func (c *change) editSettings(ctx context.Context) error {
	h := c.host
	if len(c.keys) == 0 {
		return nil
	}
	keys := c.keys
	isOverridden := func(key string) bool { return slices.Contains(overriddenKeys, key) }
	if h.files[upgradedPath] != nil && slices.ContainsFunc(keys, isOverridden) {
		c.files[upgradedPath] = nil
		keys = slices.Concat(keys, overriddenKeys) // lines that were ignored would begin to apply
	}
	if err := c.editSettingsFile(ctx, slices.DeleteFunc(slices.Clone(keys), clusterfile.IsVariable)); err != nil {
		return err
	}
	if err := c.editVariables(ctx, keys); err != nil {
		return err
	}
	_, result, err := h.settingsWith(func(path string) ([]byte, error) {
		content, changed := c.files[path]
		if !changed {
			return h.reader(ctx)(path)
		}
		if content == nil {
			return nil, fs.ErrNotExist
		}
		return content, nil
	})
	if err != nil {
		return err
	}
	if stuck := result.Differing(c.want); len(stuck) > 0 {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("its unit decides %s; see there: systemctl cat syllecta", strings.Join(stuck, ", ")))
	}
	return nil
}

// settingsPath returns the path of the settings file, also for a machine that has yet to get the package.
func (h *Host) settingsPath() string {
	if h.service.ConfigFile == "" {
		return service.ConfigFile
	}
	return h.service.ConfigFile
}

func (c *change) editSettingsFile(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	text, err := c.host.file(ctx, c.host.settingsPath())
	if err != nil {
		return err
	}
	c.files[c.host.settingsPath()], err = withSettings(text, c.want, keys)
	return err
}

// withSettings returns the text of a settings file in which some keys have their values.
func withSettings(text []byte, values settings.Values, keys []string) ([]byte, error) {
	file, err := tomlfile.ParseSettings(text)
	for _, key := range keys {
		if err != nil {
			break
		}
		top := file.Sections()[0]
		top.To = tomlfile.End // a new key follows the package's comments
		file, err = file.Set(top, key, values.Typed(key))
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{}, file.Text()...), nil
}

// editVariables deletes the variables that would override the changed keys, and sets those that are keys themselves.
func (c *change) editVariables(ctx context.Context, keys []string) error {
	var names []string
	var assignments string
	for _, key := range keys {
		if !clusterfile.IsVariable(key) {
			names = append(names, settings.VariablesFor(key)...)
			continue
		}
		names = append(names, key)
		if value := c.want.Get(key); value != "" {
			assignments += key + `="` + value + "\"\n" // the file allows no character that needs an escape
		}
	}
	for _, path := range c.host.service.VariableFiles {
		before, err := c.host.file(ctx, path)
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

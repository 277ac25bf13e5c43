package releases

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// 581cd29 had neither a client nor a description of the API, so these tools compare with the later releases.
const (
	apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"
	oasdiff = "github.com/oasdiff/oasdiff@v1.39.0"
)

// install returns the path of a tool. The compiler is faster with fewer garbage collections.
func install(t *testing.T, tool string) string {
	run(t, "", "env", "GOGC=400", "GOBIN="+binaries, "go", "install", tool)
	name, _, _ := strings.Cut(filepath.Base(tool), "@")
	return filepath.Join(binaries, name)
}

func TestGoAPIStays(t *testing.T) {
	t.Parallel()
	tool, exported := install(t, apidiff), filepath.Join(t.TempDir(), "exported")
	for _, release := range chosen(upgradable) {
		old := release.source(t)
		for pkg := range strings.FieldsSeq(run(t, old, "go", "list", "./api/client/...", "./api/types")) {
			run(t, old, tool, "-w", exported, pkg)
			if breaks := run(t, today.source(t), tool, "-incompatible", exported, pkg); breaks != "" {
				t.Errorf("%s of %s:\n%s", pkg, release.name, breaks)
			}
		}
	}
	if !strings.Contains(run(t, "", tool, "-incompatible", exported, "errors"), "removed") {
		t.Error("apidiff does not notice when a package is replaced by another")
	}
}

// oasdiff-levels.txt has our two departures from the defaults: no field of a response may go, and new codes and states may come.
func TestHTTPAPIStays(t *testing.T) {
	t.Parallel()
	tool := install(t, oasdiff)
	breaks := func(old, description string) string {
		if hasHints := strings.Contains(read(t, old), `"x-anyOf"`); !hasHints {
			description = withoutGeneratorHints(t, description)
		}
		return strings.TrimSpace(run(t, "", tool, "breaking", old, description, "--format=json", "--severity-levels=oasdiff-levels.txt"))
	}
	const file = "/api/openapi.json"
	for _, release := range upgradable {
		if found := breaks(release.source(t)+file, today.source(t)+file); found != "[]" {
			t.Errorf("the breaking changes since %s begin with: %.5000s", release.name, strings.ReplaceAll(found, `{"id"`, "\n"+`{"id"`))
		}
	}

	old, broken := released("late 0.4").source(t)+file, filepath.Join(t.TempDir(), "openapi.json")
	rename := strings.NewReplacer(`"/v1/record/renew"`, `"/v1/record/x"`, `"waitMs"`, `"y"`, `"leaderGapMs"`, `"z"`)
	assert.Must(t, os.WriteFile(broken, []byte(rename.Replace(read(t, old))), 0o600))
	found := breaks(old, broken)
	for _, name := range []string{"/v1/record/renew", "waitMs", "leaderGapMs"} {
		if !strings.Contains(found, name) {
			t.Errorf("oasdiff does not notice when %s is renamed", name)
		}
	}
}

// withoutGeneratorHints returns the path of a copy of a description, in the notation that releases before 0.12.0 used. Later ones
// describe the same JSON in a way that suits client generators, and oasdiff would take that for a change of the API.
func withoutGeneratorHints(t *testing.T, file string) string {
	var document any
	assert.Must(t, json.Unmarshal([]byte(read(t, file)), &document))
	removeGeneratorHints(document)
	text, err := json.Marshal(document)
	assert.Must(t, err)
	plain := filepath.Join(t.TempDir(), "openapi.json")
	assert.Must(t, os.WriteFile(plain, text, 0o600))
	return plain
}

func removeGeneratorHints(node any) {
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			removeGeneratorHints(child)
		}
	case map[string]any:
		for _, child := range node {
			removeGeneratorHints(child)
		}
		if node["format"] == "int64" {
			delete(node, "format")
		}
		if properties, ok := node["x-properties"]; ok {
			node["properties"] = properties
		}
		if alternatives, ok := node["x-anyOf"]; ok {
			clear(node)
			node["anyOf"] = alternatives
		}
		text := map[string]any{"type": "string"}
		textOrList := []any{text, map[string]any{"type": "array", "items": text}}
		if reflect.DeepEqual(node["anyOf"], textOrList) {
			delete(node, "anyOf")
			node["type"] = []string{"string", "array"}
			node["items"] = text
		}
	}
}

//go:build containers

package containers

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const (
	installPage    = "../../docs/tasks/install.md"
	kubernetesPage = "../../docs/KUBERNETES.md"
)

var (
	headingOrBlock = regexp.MustCompile("(?ms)^#+ ([^\n]*)|^```(\\w*)\n(.*?)^```\n")
	// commentedBlock matches the indented lines with which a YAML file shows commands in its comments.
	commentedBlock = regexp.MustCompile(`(?m)(^#   .*\n)+`)
	commentMark    = regexp.MustCompile(`(?m)^#   `)
)

func contentOf(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// blocksOf returns a page's blocks in a language, by their heading.
func blocksOf(t *testing.T, page, language string) map[string][]string {
	t.Helper()
	blocks := map[string][]string{}
	heading := ""
	for _, match := range headingOrBlock.FindAllStringSubmatch(contentOf(t, page), -1) {
		if match[1] != "" {
			heading = match[1]
		} else if match[2] == language {
			blocks[heading] = append(blocks[heading], match[3])
		}
	}
	return blocks
}

// commandsInComments returns the blocks of commands that the comments of a YAML file show.
func commandsInComments(yaml string) []string {
	var blocks []string
	for _, block := range commentedBlock.FindAllString(yaml, -1) {
		blocks = append(blocks, commentMark.ReplaceAllString(block, ""))
	}
	return blocks
}

// recipe returns the blocks of commands under a heading of the page for Kubernetes, with the name of the installed image.
func (l *lab) recipe(heading string) []string {
	l.t.Helper()
	blocks := blocksOf(l.t, kubernetesPage, "sh")[heading]
	if len(blocks) == 0 {
		l.t.Fatalf("%s has no commands under %q", kubernetesPage, heading)
	}
	for i, block := range blocks {
		blocks[i] = strings.ReplaceAll(block, "YOUR/IMAGE", l.installed.image())
	}
	return blocks
}

// follow runs all blocks of a recipe.
func (l *lab) follow(heading string) {
	l.t.Helper()
	for _, block := range l.recipe(heading) {
		l.sh(block)
	}
}

func TestEveryRecipeHasATest(t *testing.T) {
	tests := contentOf(t, "kubernetes_test.go") + contentOf(t, "kubernetes_losses_test.go")
	for heading := range blocksOf(t, kubernetesPage, "sh") {
		if !strings.Contains(tests, `("`+heading+`")`) {
			t.Errorf("no test follows the commands under %q", heading)
		}
	}
}

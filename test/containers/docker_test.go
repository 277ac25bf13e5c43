//go:build containers

package containers

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestDocker follows "Docker and Docker Compose" of the page on installing, and the comments of compose.yaml.
func TestDocker(t *testing.T) {
	t.Parallel()
	l := newLab(t, 0)
	assert.Must(l.t, os.Symlink(current.dist(), filepath.Join(l.home, "dist")))
	page := strings.Split(strings.TrimSpace(strings.Join(commandsUnder(t, installPage, "Docker and Docker Compose"), "")), "\n")
	if len(page) != 3 {
		t.Fatalf("the page has the commands %q, want those to build, to run dev and to generate compose.yaml", page)
	}
	l.sh(page[0])
	l.checkDev(page[1])
	l.sh(page[2])

	instructions := commandsInComments(contentOf(t, filepath.Join(l.home, "compose.yaml")))
	if len(instructions) != 3 {
		t.Fatalf("compose.yaml has the instructions %q, want those to start, to apply a file and to update", instructions)
	}
	started := l.sh(instructions[0])
	jobs := l.startTraffic(endpoint{
		servers: "https://localhost:4000,https://localhost:4001,https://localhost:4002",
		ip:      "127.0.0.1",
		caFile:  filepath.Join(l.home, "ca.pem"),
		apiKey:  apiKeyPattern.FindString(started),
	})
	l.sh(`echo 'tenants = [{ slug = "billing" }]' > setup.toml` + "\n" + instructions[1])
	l.await("docker compose exec node2 syllecta tenant list", "billing")
	l.checkComposeLimits()
	l.checkComposeAdvice()
	l.checkComposeUpdate(instructions[2])
	jobs.stop()

	l.sh("docker compose down; docker compose up --detach")
	jobs.checkResults()
}

// checkDev runs the command in a terminal, reaches the cluster through the published port, and presses Ctrl-C.
func (l *lab) checkDev(command string) {
	l.t.Helper()
	assert.Must(l.t, os.WriteFile(filepath.Join(l.home, "dev.sh"), []byte(command), 0o600))
	l.sh(`mkfifo keyboard
		script --quiet --flush --command 'sh dev.sh' terminal <>keyboard &>/dev/null &
		until grep --quiet --no-messages 'Ready in' terminal; do kill -0 $!; sleep 0.2; done
		eval "$(grep '^export ' terminal | sed 's/\x1b[^m]*m//g; s/\r//')"
		syllecta once --scope orders --key 1 -- echo first
		syllecta once --scope orders --key 1 -- echo second | grep first
		until docker ps --filter health=healthy --quiet | grep .; do sleep 0.2; done
		printf '\003' >keyboard
		wait $!`)
	if left := l.sh("docker ps --all --quiet"); left != "" {
		l.t.Errorf("Ctrl-C has left the containers %s", left)
	}
}

func (l *lab) checkComposeLimits() {
	l.t.Helper()
	for _, node := range []string{"node1", "node2", "node3"} {
		budget := l.sh("docker compose logs " + node + ` | grep '"memory budget"'`)
		if !strings.Contains(budget, "1073741824") {
			l.t.Errorf("%s has logged %s; want a budget of 1 GiB", node, budget)
		}
		if size := l.sh("docker compose cp " + node + ":/etc/syllecta/ca.key - 2>/dev/null | tar -xO | wc -c"); size != "0\n" {
			l.t.Errorf("%s can read the key of the CA", node)
		}
	}
}

// checkComposeAdvice kills a node, and runs the commands that doctor prints.
func (l *lab) checkComposeAdvice() {
	l.t.Helper()
	const doctor = "docker compose exec node1 syllecta doctor"
	l.await(doctor, "3 of 3 voters healthy")
	l.sh("docker compose kill node3")
	l.await(doctor, "node3 has been down")
	l.sh(doctor + ` > advice || true
		grep -o 'docker compose .*' advice > commands
		bash -e commands > /dev/null`)
	l.await(doctor, "3 of 3 voters healthy")
}

// checkComposeUpdate puts another image into the file. Each node must be healthy again before the next one stops.
func (l *lab) checkComposeUpdate(commands string) {
	l.t.Helper()
	l.sh(`image=$(docker compose config --images | sed -n 1p)
		printf 'FROM %s\nLABEL next=yes\n' "$image" | docker build --quiet --tag localhost/syllecta:next -
		sed -i "s|$image|localhost/syllecta:next|" compose.yaml
		until [ "$(docker ps --filter health=healthy --quiet | wc -l)" = 3 ]; do sleep 0.2; done`)
	began := time.Now().Format(time.RFC3339Nano)
	l.sh(commands)
	ended := time.Now().Format(time.RFC3339Nano)
	events := l.sh("docker events --since " + began + " --until " + ended + ` --filter event=die --filter event=health_status \
		--format '{{index .Actor.Attributes "com.docker.compose.service"}} {{.Status}}' | grep ^node`)
	var want []string
	for _, node := range []string{"node1", "node2", "node3"} {
		want = append(want, node+" die", node+" health_status: healthy")
	}
	if got := strings.Split(strings.TrimSpace(events), "\n"); !slices.Equal(got, want) {
		l.t.Errorf("Docker's events are %q, want %q", got, want)
	}
	if got := l.sh("docker ps --format '{{.Image}}' | uniq"); got != "localhost/syllecta:next\n" {
		l.t.Errorf("the nodes run %q, want only the new image", got)
	}
}

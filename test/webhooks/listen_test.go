package webhooks

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const acme = "/v1/admin/tenants/acme"

// startListener starts `syllecta listen` for a verifier, and returns the process with the destination that it has announced.
func startListener(t *testing.T, c *harness.Cluster, to *verifier, flags ...string) (*testcluster.Process, types.Destination) {
	t.Helper()
	var servers []string
	for _, n := range c.Nodes {
		servers = append(servers, n.URL())
	}
	args := []string{"listen", "generic", "--tenant=acme", "--json", "--to=" + to.url, "--server=" + strings.Join(servers, ",")}
	cmd, problems := harness.AdminVerb(t.Context(), c.Nodes[0], append(args, flags...)...)
	printed, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = out
	p, err := testcluster.StartProcess(cmd, "", nil)
	out.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)

	var announced types.Destination
	line, _ := bufio.NewReader(printed).ReadBytes('\n')
	if err := json.Unmarshal(line, &announced); err != nil {
		p.Kill()
		t.Fatalf("the listener printed %q, and then %s", line, problems)
	}
	go io.Copy(io.Discard, printed) // ends with the process
	return p, announced
}

func awaitEvents(t *testing.T, v *verifier, want int) {
	t.Helper()
	testcluster.Eventually(t, fmt.Sprint(want, " events reach the service"), func() bool {
		got, _ := v.Delivered()
		return got == want
	})
}

// A laptop and two listeners of a lasting destination get every event, although the leader is killed, one listener dies, and the
// laptop sleeps until its destination is gone. The cluster may reach none of their services.
func TestListeners(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--raft-multiplier=3", "--kek-file="+harness.WriteKEK(t), "--callback-allow-listeners")
	c.NewTenant("acme", 0)
	var source types.Source
	c.Admin(http.MethodPost, acme+"/sources", map[string]any{
		"provider": "generic", "callbackUrl": "listener", "secrets": []string{harness.WebhookSecret},
		"retryDelaysSeconds": []int{1, 1, 1, 1, 1, 1, 1, 1, 1, 1}, "timeoutSeconds": 5,
	}, &source)
	show := func() (shown types.Source) {
		c.Admin(http.MethodGet, acme+"/sources/"+source.ID, nil, &shown)
		return shown
	}
	sender := &harness.WebhookSender{Cluster: c}
	sent := 0
	send := func(events int) {
		for range events {
			if _, err := sender.Deliver(sent); err != nil {
				t.Fatal(err)
			}
			sent++
		}
	}

	send(8)
	testcluster.Eventually(t, "an attempt fails without a listener", func() bool {
		failure := show().Delivery.LastFailure
		return failure != nil && failure.Error == "no listener is connected"
	})
	service, onLaptop := newVerifier(t), newVerifier(t)
	service.secret.Store(source.SigningSecret)
	first, _ := startListener(t, c, service, "--destination=default")
	startListener(t, c, service, "--destination=default")
	awaitEvents(t, service, 8)

	laptop, temporary := startListener(t, c, onLaptop)
	onLaptop.secret.Store(temporary.SigningSecret)
	send(5)
	c.Leader().Kill()
	send(5)
	first.Kill()
	send(5)
	awaitEvents(t, service, 23)
	awaitEvents(t, onLaptop, 15)

	laptop.Signal(syscall.SIGSTOP)
	c.Admin(http.MethodDelete, acme+"/sources/"+source.ID+"/destinations/"+temporary.Name, nil, new(types.Done))
	laptop.Signal(syscall.SIGCONT)
	testcluster.Eventually(t, "the laptop has its destination again", func() bool {
		found := show().TemporaryDestinations
		return len(found) == 1 && found[0].Name == temporary.Name && found[0].Delivery.ListenerConnected
	})

	file := filepath.Join(t.TempDir(), "event.json")
	if err := os.WriteFile(file, []byte(`{"id":"mine","type":"invoice.paid"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		harness.MustCommand(t, c.Leader(), "source", "test", "generic", "--tenant=acme", "--file="+file, "--destination="+temporary.Name)
	}
	awaitEvents(t, onLaptop, 17)

	laptop.Signal(syscall.SIGINT)
	if !laptop.AwaitExit() || laptop.ExitCode() != 0 {
		t.Error("the listener did not end with the exit code 0")
	}
	if left := show().TemporaryDestinations; len(left) > 0 {
		t.Errorf("the listener has left %+v", left)
	}
	testcluster.Eventually(t, "only the lasting destination's events remain", func() bool {
		counts := eventCounts(c)
		return counts["processed"] == 23 && counts["queued"] == 0
	}, func() string { return fmt.Sprint(eventCounts(c)) })
}

//go:build linux

package clients

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/faults"
)

const (
	typeScriptJob = `import { Syllecta } from "syllecta"
console.log(await new Syllecta({ %s }).once("jobs", "1", () => "the work ran"))`
	pythonJob = `from syllecta import Syllecta
@Syllecta().once("jobs", key=lambda: "1")
def work():
    return "the work ran"
print(work())`
)

// TestOneNameServerDown runs the first job of a new process while each lookup takes five seconds.
func TestOneNameServerDown(t *testing.T) {
	t.Parallel()
	typeScript.require(t)
	python.require(t)
	dns := faults.NewNameServers(t)
	dns.Silence(1)

	nodes := nameTheNodes(t)
	leader, _, err := cluster.Leader()
	assert.Must(t, err)
	leaderLast := slices.Concat(nodes[leader+1:], nodes[:leader+1])
	inNode := func(options string) []string {
		return []string{"env", "-C", "js", "node", "--input-type=module", "-e", fmt.Sprintf(typeScriptJob, options)}
	}

	var jobs sync.WaitGroup
	defer jobs.Wait()
	for client, line := range map[string][]string{
		"TypeScript": inNode(""),
		"Python":     inPython("-c", pythonJob),
		// fetch does its own lookups, so the manual advises a shorter timeout for the resolver.
		"TypeScript with fetch": append([]string{"env", "RES_OPTIONS=timeout:1"}, inNode("fetch")...),
	} {
		for route, servers := range map[string][]string{"the leader": leaderLast[2:], "a follower": leaderLast[:1], "all nodes": leaderLast} {
			var output bytes.Buffer
			cmd := newTenant(t).command(t, line...)
			cmd.Env = append(cmd.Env, "SYLLECTA_SERVER="+strings.Join(servers, ","))
			cmd.Stdout = &output
			cmd.Stderr = &output
			began := time.Now()
			assert.Must(t, dns.Do(cmd.Start))
			jobs.Go(func() {
				if err := cmd.Wait(); err != nil || output.String() != "the work ran\n" {
					t.Errorf("%s at %s: got %v and %q, want only the result", client, route, err, &output)
				}
				t.Logf("%s at %s: exited after %v", client, route, time.Since(began).Round(time.Millisecond))
			})
		}
	}
}

// nameTheNodes returns a URL with a host name for each node. Redirects lead to these URLs, too.
func nameTheNodes(t *testing.T) (named []string) {
	var replacements []string
	for i, node := range strings.Split(cluster.Servers, ",") {
		proxy := httputil.NewSingleHostReverseProxy(assert.MustGet(url.Parse(node)))
		proxy.ModifyResponse = func(resp *http.Response) error {
			if location := resp.Header.Get("Location"); location != "" {
				resp.Header.Set("Location", strings.NewReplacer(replacements...).Replace(location))
			}
			return nil
		}
		server := httptest.NewUnstartedServer(proxy)
		defer server.Start() // once all replacements are known
		t.Cleanup(server.Close)
		address := strings.Replace(server.Listener.Addr().String(), "127.0.0.1", fmt.Sprintf("http://node%d.test", i+1), 1)
		named = append(named, address)
		replacements = append(replacements, node, address)
	}
	return named
}

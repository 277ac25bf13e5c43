//go:build containers

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client"
)

// start follows the first recipe with a build, and returns how clients reach the Service.
func (l *lab) start(b *build) endpoint {
	l.t.Helper()
	l.install(b)
	l.follow("Start")
	return endpoint{
		servers: "https://syllecta-api:4000",
		ip:      l.sh("kubectl get service/syllecta-api --output jsonpath={.spec.clusterIP}"),
		caFile:  filepath.Join(l.home, "tls/ca.pem"),
		apiKey:  apiKeyPattern.FindString(l.sh("kubectl exec syllecta-0 -- syllecta key create --tenant shop")),
	}
}

func (l *lab) awaitVoters(count int) {
	l.t.Helper()
	l.await("kubectl exec syllecta-1 -- syllecta cluster status", fmt.Sprintf("%d of %d voters healthy", count, count))
}

// podIDs returns what changes when Kubernetes replaces one of the pods.
func (l *lab) podIDs(pods string) []string {
	l.t.Helper()
	return strings.Fields(l.sh("kubectl get pods " + pods + " --no-headers --output custom-columns=:metadata.uid"))
}

// checkReplaced fails the test if one of the pods with these ids is left.
func (l *lab) checkReplaced(ids []string) {
	l.t.Helper()
	now := strings.Join(l.podIDs(""), " ")
	for _, id := range ids {
		if strings.Contains(now, id) {
			l.t.Errorf("the pod %s was not replaced", id)
		}
	}
}

func TestKubernetesStartAndRestart(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	jobs := l.startTraffic(l.start(current), client.WithoutRetries())
	before := l.podIDs("")
	l.sh(l.recipe("Update")[0])
	l.checkReplaced(before)
	l.awaitVoters(3)
	jobs.stop()
	jobs.checkResults()
}

func TestKubernetesUpgradeOfARelease(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	jobs := l.startTraffic(l.start(released), client.WithoutRetries())
	before := l.podIDs("")
	l.install(current)
	l.sh(l.recipe("Update")[1])
	l.checkReplaced(before)
	l.awaitVoters(3)
	jobs.stop()
	jobs.checkResults()
}

func TestKubernetesScaling(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	jobs := l.startTraffic(l.start(current), client.WithoutRetries())
	l.follow("Scale up")
	l.awaitVoters(5)
	l.sh(l.recipe("Update")[1] + "kubectl get statefulset/syllecta | grep 5/5")
	l.follow("Scale down")
	l.awaitVoters(3)
	jobs.stop()
	jobs.checkResults()
}

func TestKubernetesSetUpAndRestore(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	service := l.start(current)
	job := blocksOf(t, kubernetesPage, "yaml")["Set up from a file"][0]
	l.must(os.WriteFile(filepath.Join(l.home, "job.yaml"), []byte(strings.ReplaceAll(job, "YOUR/IMAGE", current.image())), 0o600))
	l.sh(`kubectl create configmap syllecta-setup --from-literal 'setup.toml=tenants = [{ slug = "billing" }]'
		kubectl create secret generic syllecta-setup
		kubectl wait --for=condition=Complete "$(kubectl create -f job.yaml --output name)" --timeout 4m
		kubectl exec syllecta-0 -- syllecta tenant list | grep billing`)

	jobs := l.startTraffic(service, client.WithoutRetries())
	jobs.stop()
	commands := l.recipe("Backups")
	l.sh(commands[0] + "mv syllecta-*.snapshot backup.snapshot")
	l.sh("kubectl exec syllecta-0 -- syllecta tenant create later")
	l.sh(commands[1])
	if tenants := l.sh("kubectl exec syllecta-0 -- syllecta tenant list"); strings.Contains(tenants, "later") {
		t.Error("the tenant that was created after the backup still exists")
	}
	jobs.checkResults()
}

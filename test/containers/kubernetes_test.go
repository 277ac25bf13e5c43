//go:build containers

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
	"github.com/syllecta/syllecta/test/testcluster"
)

// start follows the first recipe with a build, and returns how clients reach the Service.
func (l *lab) start(b *build) endpoint {
	l.t.Helper()
	l.install(b)
	l.follow("Create the cluster")
	return endpoint{
		servers: "https://syllecta-api:4000",
		ip:      l.sh("kubectl get service/syllecta-api --output jsonpath={.spec.clusterIP}"),
		caFile:  filepath.Join(l.home, "tls/ca.pem"),
		apiKey:  apiKeyPattern.FindString(l.sh("kubectl exec syllecta-0 -- syllecta key create --tenant shop")),
	}
}

// customise writes the page's example of kustomization.yaml, in which the operator has replaced some values.
func (l *lab) customise(oldAndNew ...string) {
	l.t.Helper()
	example := mdtest.Read(l.t, kubernetesPage).Section("Customize the manifests").Code("yaml")
	edited := strings.NewReplacer(oldAndNew...).Replace(example)
	assert.Must(l.t, os.WriteFile(filepath.Join(l.home, "kustomization.yaml"), []byte(edited), 0o600))
}

// checkCustomised fails the test unless each pod has the memory limit and the user id of that example.
func (l *lab) checkCustomised() {
	l.t.Helper()
	const columns = ":spec.containers[0].resources.limits.memory,:spec.securityContext.runAsUser"
	for pod := range strings.Lines(l.sh("kubectl get pods --no-headers --output 'custom-columns=" + columns + "'")) {
		if got := strings.Join(strings.Fields(pod), " "); got != "4Gi 10001" {
			l.t.Errorf("a pod has the limit and the user %q", got)
		}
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
	testcluster.Nightly(t)
	t.Parallel()
	l := newLab(t, 3)
	jobs := l.startTraffic(l.start(current), client.WithoutRetries())
	before := l.podIDs("")
	l.sh(l.recipe("Restart the pods")[0])
	l.checkReplaced(before)
	l.awaitVoters(3)
	jobs.stop()
	jobs.checkResults()
}

// beginRollout gives the newest pod today's image, and waits until that pod says why it cannot serve.
func (l *lab) beginRollout() {
	l.t.Helper()
	l.install(current)
	l.sh("kubectl set image statefulset/syllecta syllecta=" + current.image())
	l.await("kubectl logs syllecta-2", "stop all nodes")
}

func TestKubernetesUpgradeThroughTheLastRelease(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	l := newLab(t, 3)
	jobs := l.startTraffic(l.start(released), client.WithoutRetries())
	l.sh("rm syllecta.yaml kustomization.yaml") // the release's page wrote neither
	l.beginRollout()
	l.sh("kubectl rollout undo statefulset/syllecta; kubectl delete pod/syllecta-2")
	upgrade := func(b *build, level int) {
		before := l.podIDs("")
		l.install(b)
		l.sh(l.recipe("Upgrade the cluster")[0])
		l.checkReplaced(before)
		l.awaitVoters(3)
		l.await("kubectl exec syllecta-1 -- syllecta cluster status", fmt.Sprint("feature level ", level))
	}
	upgrade(lastCompatible, fsm.Level11)
	upgrade(last, fsm.BaseLevel)
	upgrade(current, fsm.FeatureLevel)
	jobs.stop()
	jobs.checkResults()
}

func TestKubernetesUpgradeWithAStop(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	l := newLab(t, 3)
	jobs := l.startTraffic(l.start(released), client.WithoutRetries())
	l.sh("rm syllecta.yaml kustomization.yaml") // the release's page wrote neither
	l.beginRollout()
	jobs.stop()
	before := l.podIDs("")
	l.follow("Upgrade from an older release")
	l.checkReplaced(before)
	l.awaitVoters(3)
	jobs.checkResults()
}

func TestKubernetesScaling(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	l := newLab(t, 5)
	l.customise()
	jobs := l.startTraffic(l.start(current), client.WithoutRetries())
	l.follow("Scale up")
	l.awaitVoters(5)
	l.sh(l.recipe("Upgrade the cluster")[0] + "kubectl get statefulset/syllecta | grep 5/5")
	l.follow("Scale down")
	l.awaitVoters(3)
	l.checkCustomised()

	pods := l.podIDs("")
	l.customise("20Gi", "50Gi")
	l.follow("Expand the volumes")
	l.sh(`kubectl get pvc --output 'jsonpath={..requests.storage}' | grep -x '50Gi 50Gi 50Gi'
		kubectl get statefulset/syllecta --output 'jsonpath={..requests.storage}' | grep -x 50Gi`)
	if now := l.podIDs(""); !slices.Equal(now, pods) {
		t.Errorf("the pods %v were replaced by %v", pods, now)
	}
	jobs.stop()
	jobs.checkResults()
}

func TestKubernetesSetUpAndRestore(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	l := newLab(t, 3)
	service := l.start(current)
	job := contentOf(t, setupJob)
	assert.Must(l.t, os.WriteFile(filepath.Join(l.home, "job.yaml"), []byte(strings.ReplaceAll(job, "YOUR/IMAGE", current.image())), 0o600))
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

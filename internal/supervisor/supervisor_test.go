package supervisor

import (
	"slices"
	"testing"
)

func TestAdviceFitsTheSupervisor(t *testing.T) {
	const systemd, kubernetes, compose = "SYLLECTA_SYSTEMD", "KUBERNETES_SERVICE_HOST", "COMPOSE_PROJECT_NAME"
	ofPod := []string{"kubectl describe pod syllecta-2", "kubectl logs syllecta-2 --tail 50"}
	for name, c := range map[string]struct {
		variable, raftAddr, httpURL string
		want                        []string
	}{
		"a machine that is named like a pod": {systemd, "syllecta-2.example.net:4100", "", []string{
			"ssh syllecta-2.example.net journalctl -u syllecta -n 50", "ssh syllecta-2.example.net sudo systemctl restart syllecta",
		}},
		"a pod":                          {kubernetes, "[10.244.2.7]:4100", "https://syllecta-2.syllecta:4000", ofPod},
		"a pod of 0.7.0":                 {kubernetes, "syllecta-2.syllecta:4100", "", ofPod},
		"a pod that has never responded": {kubernetes, "[10.244.2.7]:4100", "", []string{"kubectl get pods --output wide"}},
		"a service of Compose": {compose, "node3:4100", "https://node3:4000", []string{
			"docker compose logs --tail 50 node3", "docker compose restart node3",
		}},
		"a process that was started by hand": {"HOME", "node3:4100", "https://node3:4000", nil},
		"dev in a pod":                       {kubernetes, "127.0.0.1:4101", "http://127.0.0.1:4001", nil},
		"an address without a port":          {systemd, "node3", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			environment := map[string]string{c.variable: "1"}
			kind := Of(func(name string) string { return environment[name] })
			if got := kind.AdviceFor(c.raftAddr, c.httpURL).Commands(); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// Package supervisor detects which program runs a node: systemd, Kubernetes or Docker Compose. For each of them, it knows
// the commands with which an operator brings a stopped node back.
//
// These commands are called advice, and a running node gives them for a node that is down. The node that is down cannot report
// its supervisor, so the running node assumes that both have the same supervisor.
package supervisor

import (
	"net"
	"regexp"
)

// Kind is a program that starts nodes and keeps their logs.
type Kind int

// The kinds of supervisors.
const (
	Systemd    Kind = iota // with the packaged unit
	Kubernetes             // with any manifests
	Compose                // with the file of `syllecta generate compose`
	Unknown
)

// Of returns the supervisor of a process. Each supervisor sets a variable of its own in the process's environment.
func Of(getenv func(name string) string) Kind {
	switch {
	case getenv("SYLLECTA_SYSTEMD") != "":
		return Systemd
	case getenv("KUBERNETES_SERVICE_HOST") != "":
		return Kubernetes
	case getenv("COMPOSE_PROJECT_NAME") != "":
		return Compose
	default:
		return Unknown
	}
}

// Advice has the commands for a node that is down. The zero value means that no command is known.
type Advice struct {
	// Inspect shows why the node has stopped.
	Inspect []string
	// Restart starts the node again. It is empty if the supervisor keeps trying by itself.
	Restart string
}

// Commands returns all commands in the order of their use.
func (a Advice) Commands() []string {
	var all []string
	all = append(all, a.Inspect...)
	if a.Restart != "" {
		all = append(all, a.Restart)
	}
	return all
}

// AdviceFor returns the commands for the node that advertises these addresses. httpURL is empty if the node has never responded.
func (k Kind) AdviceFor(raftAddr, httpURL string) Advice {
	host, _, err := net.SplitHostPort(raftAddr)
	if err != nil {
		return Advice{}
	}
	// A loopback address indicates a node of `syllecta dev`. Such a node has no supervisor, even if k is Kubernetes because
	// the developer's shell runs in a pod.
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return Advice{}
	}
	switch k {
	case Systemd:
		return Advice{
			Inspect: []string{"ssh " + host + " journalctl -u syllecta -n 50"},
			Restart: "ssh " + host + " sudo systemctl restart syllecta",
		}
	case Kubernetes:
		return Advice{Inspect: inspectPod(raftAddr, httpURL)}
	case Compose:
		return Advice{
			Inspect: []string{"docker compose logs --tail 50 " + host},
			Restart: "docker compose restart " + host,
		}
	default:
		return Advice{}
	}
}

// podName matches an address or a URL that contains a pod's name, in the form that the manifests of `syllecta generate
// kubernetes` use.
var podName = regexp.MustCompile(`^(?:https?://)?(syllecta-\d+)\.syllecta[.:]`)

// inspectPod returns the commands that inspect the pod that one of the addresses names. If none names a pod, it returns a
// command that lists all pods with their IP addresses.
func inspectPod(addresses ...string) []string {
	for _, address := range addresses {
		if match := podName.FindStringSubmatch(address); match != nil {
			pod := match[1]
			return []string{"kubectl describe pod " + pod, "kubectl logs " + pod + " --tail 50"}
		}
	}
	return []string{"kubectl get pods --output wide"}
}

// Package supervisor knows the programs that run nodes, and the commands with which an operator brings a node back under each.
//
// A node that is down cannot say how it runs. So the advice for it assumes that it runs as the responding node does.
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
	// The nodes of `syllecta dev` have no supervisor, even if the developer's shell runs in a pod.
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

// podName matches an address or a URL with the name of a pod of `syllecta generate kubernetes`.
var podName = regexp.MustCompile(`^(?:https?://)?(syllecta-\d+)\.syllecta[.:]`)

// inspectPod lists all pods with their IP addresses if none of the addresses names the pod.
func inspectPod(addresses ...string) []string {
	for _, address := range addresses {
		if match := podName.FindStringSubmatch(address); match != nil {
			pod := match[1]
			return []string{"kubectl describe pod " + pod, "kubectl logs " + pod + " --tail 50"}
		}
	}
	return []string{"kubectl get pods --output wide"}
}

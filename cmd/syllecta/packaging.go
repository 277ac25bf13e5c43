package main

import (
	_ "embed"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd"
)

// These are the files that `syllecta generate` prints. That command is in package deploycmd, but the files are embedded
// here, because go:embed reaches only files below the package's own directory.
var (
	//go:embed packaging/syllecta.service
	unitFile string
	//go:embed packaging/compose.yaml
	composeFile string
	//go:embed packaging/kubernetes.yaml
	kubernetesFile string
	//go:embed packaging/kubernetes-recover.yaml
	recoverPodFile string
	//go:embed packaging/alerts.yml
	alertsFile string
	//go:embed packaging/dashboard.json
	dashboardFile string
)

func thisRelease() deploycmd.Release {
	return deploycmd.Release{
		Version:    version,
		NewRoot:    newRoot,
		Unit:       unitFile,
		Compose:    composeFile,
		Kubernetes: kubernetesFile,
		RecoverPod: recoverPodFile,
		Alerts:     alertsFile,
		Dashboard:  dashboardFile,
	}
}

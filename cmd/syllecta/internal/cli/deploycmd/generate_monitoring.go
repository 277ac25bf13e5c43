package deploycmd

import (
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func newGeneratePrometheusRules(t *cli.Terminal, r Release) *cobra.Command {
	return &cobra.Command{
		Use:   "prometheus-rules",
		Short: "Print the Prometheus alerting rules",
		Long: `Print the Prometheus alerting rules. Add the file to rule_files in your Prometheus configuration,
and scrape /metrics on all nodes, with one job per cluster.`,
		Example: `  syllecta generate prometheus-rules > /etc/prometheus/syllecta-alerts.yml`,
		RunE:    cli.Verb(func(*cobra.Command, []string) error { return t.PrintText(r.Alerts) }),
	}
}

func newGenerateGrafana(t *cli.Terminal, r Release) *cobra.Command {
	return &cobra.Command{
		Use:   "grafana",
		Short: "Print the Grafana dashboard",
		Long: `Print the Grafana dashboard. Import the file into Grafana, and select the Prometheus data source
that scrapes the nodes.`,
		Example: `  syllecta generate grafana > syllecta-dashboard.json`,
		RunE:    cli.Verb(func(*cobra.Command, []string) error { return t.PrintText(r.Dashboard) }),
	}
}

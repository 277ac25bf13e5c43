// Package manual runs the commands of the manual against real processes, and checks the alerts and the dashboard.
package manual

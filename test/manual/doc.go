// Package manual tests the manual by running the commands in it. The tests of the tutorial, the alerts and the dashboard
// need only local processes.
//
// The build tag `machines` selects the other tests. They follow the manual's pages on tasks and emergencies, on machines
// with systemd. They need root, and the packages that test/machines/site.sh names.
package manual

// Package manual runs the commands of the manual. The tutorial, the alerts and the dashboard need only processes.
//
// The build tag machines selects the other tests, which follow the pages for tasks and emergencies on machines with systemd. They
// need root, and what test/machines/site.sh names.
package manual

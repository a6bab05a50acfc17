// Package process fits a daemon into the system that runs it: the service manager, the limits of a container, and
// child processes.
package process

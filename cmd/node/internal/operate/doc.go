// Package operate implements the commands for running and maintaining a node: run, relay, status, dashboard, doctor,
// backup, admin and version.
package operate

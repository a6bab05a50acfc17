// Package operate holds the commands that run and maintain a member: run, relay, status, open, doctor, backup, admin
// and version.
package operate

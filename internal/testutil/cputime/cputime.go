//go:build unix

// Package cputime measures CPU time, which depends less on the machine's load than wall-clock time does.
package cputime

import (
	"syscall"
	"time"
)

// Used returns the user and system CPU time that all threads of this process have used.
func Used() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

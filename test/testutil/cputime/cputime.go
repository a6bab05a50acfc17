//go:build unix

// Package cputime measures processor time, which depends less on the load of the machine than the clock does.
package cputime

import (
	"syscall"
	"time"
)

// Used returns the processor time that all threads of this process have used, in user mode and in the kernel.
func Used() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

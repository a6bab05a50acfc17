// Package commands assembles the command frostfed from the packages beside it. Its tests use the whole program as an
// operator would, which is why they are here and not with the single commands.
package commands

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// Main runs the program with the arguments, environment and standard streams of this process, and then exits.
func Main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal ends the process at once.
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Getenv, os.Stdin, os.Stdout, os.Stderr))
}

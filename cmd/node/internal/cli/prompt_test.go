package cli

import (
	"bufio"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"
)

func TestInterruptEndsEveryWaitForInput(t *testing.T) {
	waits := map[string]func(context.Context, *App) error{
		"confirmation": func(_ context.Context, a *App) error { return a.AskToConfirm("Sure?") },
		"yes or no": func(ctx context.Context, a *App) error {
			_, err := a.PromptYesNo(ctx, bufio.NewScanner(a.In), "Sure?")
			return err
		},
		"long line": func(ctx context.Context, a *App) error {
			_, err := a.PromptLongLine(ctx, "Invitation: ")
			return err
		},
		"file on stdin": func(_ context.Context, a *App) error {
			_, err := a.ReadFile("-", 100)
			return err
		},
	}
	for name, wait := range waits {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stdin, silent := io.Pipe()
				defer silent.Close()
				ctx, interrupt := context.WithCancel(t.Context())
				a := &App{In: stdin, Err: io.Discard, command: new(cobra.Command)}
				a.command.SetContext(ctx)
				var err error
				go func() { err = wait(ctx, a) }()
				synctest.Wait()

				interrupt()
				synctest.Wait()

				if !errors.Is(err, context.Canceled) {
					t.Errorf("error = %v, want context.Canceled", err)
				}
			})
		})
	}
}

package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// PromptLine prints a prompt and reads a line. It returns io.EOF if the input has ended.
func (a *App) PromptLine(ctx context.Context, input *bufio.Scanner, prompt string) (string, error) {
	fmt.Fprint(a.Err, prompt)
	return Interruptible(ctx, func() (string, error) {
		if !input.Scan() {
			return "", cmp.Or(input.Err(), io.EOF)
		}
		return input.Text(), nil
	})
}

// PromptYesNo repeats a question until the answer is yes or no. It returns io.EOF if the input has ended.
func (a *App) PromptYesNo(ctx context.Context, input *bufio.Scanner, question string) (bool, error) {
	for {
		answer, err := a.PromptLine(ctx, input, question+" [yes/no] ")
		if err != nil {
			return false, err
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "yes", "y":
			return true, nil
		case "no", "n":
			return false, nil
		}
	}
}

// PromptLongLine is PromptLine for text that may be longer than a terminal's line buffer, which has 1 to 4 KiB. It
// therefore reads from a terminal in raw mode, without echo.
func (a *App) PromptLongLine(ctx context.Context, prompt string) (string, error) {
	input := bufio.NewScanner(a.In)
	input.Buffer(nil, MaxSetupFile)
	fd, isTerminal := TerminalOf(a.In)
	if !isTerminal {
		return a.PromptLine(ctx, input, "")
	}
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", err
	}
	input.Split(func(data []byte, _ bool) (int, []byte, error) {
		switch i := strings.IndexAny(string(data), "\r\n\x03\x04"); {
		case i < 0:
			return 0, nil, nil
		case data[i] == '\r' || data[i] == '\n':
			return i + 1, data[:i], nil
		}
		return 0, nil, context.Canceled // Ctrl-C or Ctrl-D
	})
	line, err := a.PromptLine(ctx, input, "Paste, then press Enter. Nothing is shown.\r\n"+prompt)
	fmt.Fprint(a.Err, "\r\n")
	return line, errors.Join(err, term.Restore(fd, before))
}

// AskToConfirm returns nil if --yes was given, or if the operator answers a question with yes.
func (a *App) AskToConfirm(yes bool, question string) error {
	if yes {
		return nil
	}
	fmt.Fprintf(a.Err, "\n%s [y/N] ", Clean(question))
	answer, _ := bufio.NewReader(io.LimitReader(a.In, 100)).ReadString('\n') // no answer means no
	if slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return nil
	}
	fmt.Fprintln(a.Err)
	return Hinted(errors.New("not confirmed, so nothing was done"), "answer y, or give --yes")
}

// AddYesFlag adds --yes, whose value is for [App.AskToConfirm].
func AddYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}

// TerminalOf returns the file descriptor of a stream, if the stream is a terminal.
func TerminalOf(stream any) (fd int, ok bool) {
	f, ok := stream.(*os.File)
	if !ok {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

// Interruptible returns the result of read, or the error of ctx if ctx ends first. Nothing can wake a blocked read, so
// its goroutine then stays behind.
func Interruptible[T any](ctx context.Context, read func() (T, error)) (value T, err error) {
	done := make(chan struct{})
	var late T
	var lateErr error
	go func() {
		defer close(done)
		late, lateErr = read()
	}()
	select {
	case <-done:
		return late, lateErr
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

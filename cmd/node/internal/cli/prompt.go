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

	"github.com/frostfed/frostfed/internal/base/blocking"
)

// PromptLine prints a prompt and reads a line. It returns io.EOF at the end of the input.
func (a *App) PromptLine(ctx context.Context, input *bufio.Scanner, prompt string) (string, error) {
	fmt.Fprint(a.Err, prompt)
	return blocking.Interruptible(ctx, func() (string, error) {
		if !input.Scan() {
			return "", cmp.Or(input.Err(), io.EOF)
		}
		return input.Text(), nil
	})
}

// PromptYesNo repeats a question until the answer is yes or no. It returns io.EOF at the end of the input.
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

// PromptLongLine is like PromptLine for text that may not fit in a terminal's line buffer (1 to 4 KiB). To get around
// that limit, it puts the terminal in raw mode, which also disables echo.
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
	input.Split(scanRawLine)

	line, err := a.PromptLine(ctx, input, "Paste the text and press Enter. It won't be displayed.\r\n"+prompt)
	fmt.Fprint(a.Err, "\r\n")
	restoreErr := term.Restore(fd, before)
	return line, errors.Join(err, restoreErr)
}

// scanRawLine is a [bufio.SplitFunc] for a terminal in raw mode, where Ctrl-C and Ctrl-D arrive as ordinary bytes.
func scanRawLine(data []byte, _ bool) (advance int, line []byte, err error) {
	const ctrlC, ctrlD = "\x03", "\x04"
	end := strings.IndexAny(string(data), "\r\n"+ctrlC+ctrlD)
	if end < 0 {
		return 0, nil, nil
	}
	if data[end] == '\r' || data[end] == '\n' {
		return end + 1, data[:end], nil
	}
	return 0, nil, context.Canceled
}

// AskToConfirm asks a yes-or-no question, unless --yes was passed. It returns an error if the answer isn't yes.
func (a *App) AskToConfirm(question string) error {
	if a.Yes {
		return nil
	}

	input := bufio.NewScanner(io.LimitReader(a.In, 100))
	answer, err := a.PromptLine(a.context(), input, "\n"+Clean(question)+" [y/N] ")
	if slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return nil
	}

	fmt.Fprintln(a.Err)
	if errors.Is(err, context.Canceled) {
		return err
	}
	return FailAs(ReasonNotConfirmed, errors.New("not confirmed; nothing was changed"), "answer y or pass --yes")
}

// context returns the running command's context, which ends on Ctrl-C.
func (a *App) context() context.Context {
	if a.command == nil { // as during shell completion
		return context.Background()
	}
	return a.command.Context()
}

// MayAsk reports whether a person can see and answer a prompt, and hasn't passed --yes.
func (a *App) MayAsk() bool {
	_, canAnswer := TerminalOf(a.In)
	_, canSee := TerminalOf(a.Err)
	return canAnswer && canSee && !a.Yes
}

// AddYesFlag adds --yes, which sets a.Yes.
func (a *App) AddYesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&a.Yes, "yes", "y", false, "don't ask for confirmation")
}

// TerminalOf returns a stream's file descriptor and reports whether it's a terminal.
func TerminalOf(stream any) (fd int, ok bool) {
	f, ok := stream.(*os.File)
	if !ok {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

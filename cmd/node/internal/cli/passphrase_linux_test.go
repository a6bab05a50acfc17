package cli_test

import (
	"context"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestInterruptEndsThePassphrasePromptAndRestoresTheEcho(t *testing.T) {
	_, terminal := kit.OpenTerminal(t)
	echoes := func() bool {
		state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
		must.Do(t, err)
		return state.Lflag&unix.ECHO != 0
	}
	// The reader outlives the prompt. Leave its descriptor open so that it can't end up reading another test's file.
	fd, err := unix.FcntlInt(terminal.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	must.Do(t, err)

	ctx, interrupt := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := cli.ReadPassword(ctx, fd)
		done <- err
	}()
	for echoes() {
		runtime.Gosched()
	}
	interrupt()

	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("ReadPassword = %v, want context.Canceled", err)
	}
	if !echoes() {
		t.Error("terminal echo was not restored")
	}
}

func TestPromptAcceptsLongInvitations(t *testing.T) {
	typist, terminal := kit.OpenTerminal(t)
	prompt, shown := io.Pipe()
	want := strings.Repeat("invitation", 2000)
	// Write errors are ignored, because the test fails anyway if any input is missing.
	go func() {
		_, _ = prompt.Read(make([]byte, 1)) // the prompt appears once the terminal is raw
		go func() { _, _ = io.Copy(io.Discard, prompt) }()
		_, _ = io.WriteString(typist, want+"\r")
	}()
	defer shown.Close()

	a := &cli.App{In: terminal, Err: shown}
	if got, err := a.PromptLongLine(t.Context(), "Invitation: "); got != want || err != nil {
		t.Errorf("PromptLongLine = %d characters, %v; want all %d", len(got), err, len(want))
	}
}

// A reader that started after the interrupt would turn off the echo once the prompt had already restored it.
func TestPassphrasePromptLeavesTheTerminalAloneAfterAnInterrupt(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()

	const notOpen = -1 // any use of it fails with another error
	if _, err := cli.ReadPassword(ctx, notOpen); !errors.Is(err, context.Canceled) {
		t.Errorf("ReadPassword = %v, want context.Canceled", err)
	}
}

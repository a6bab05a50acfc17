package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/keystore"
)

// phraseFlags name the source of the passphrase of the seed.
type phraseFlags struct {
	file string
	fd   int
}

func (p *phraseFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.file, "passphrase-file", "",
		"file whose first line is the passphrase (also $FROSTFED_PASSPHRASE_FILE)")
	cmd.Flags().IntVar(&p.fd, "passphrase-fd", -1, "inherited file descriptor to read the passphrase from")
	cmd.MarkFlagsMutuallyExclusive("passphrase-file", "passphrase-fd")
}

// passphrase reads the passphrase from a descriptor, a file or the terminal. At the terminal, a fresh passphrase must
// be typed twice. The caller clears the result.
func (a *app) passphrase(ctx context.Context, p phraseFlags, fresh bool) ([]byte, error) {
	if p.fd >= 0 {
		f := os.NewFile(uintptr(p.fd), "passphrase")
		defer f.Close()
		phrase, err := interruptible(ctx, func() ([]byte, error) { return keystore.ReadPassphrase(f) })
		if errors.Is(err, syscall.EBADF) {
			return nil, usage(fmt.Errorf("descriptor %d is not open", p.fd),
				"open it in the shell, as in --passphrase-fd 3 3<FILE")
		}
		return phrase, err
	}
	if file := a.phraseFile(p); file != "" {
		return interruptible(ctx, func() ([]byte, error) { return readPhraseFile(file) }) // it may be a pipe
	}
	return a.askPassphrase(ctx, fresh)
}

// phraseFile returns the file that the flags or the environment name, or "".
func (a *app) phraseFile(p phraseFlags) string {
	return cmp.Or(p.file, a.env("FROSTFED_PASSPHRASE_FILE"))
}

func readPhraseFile(path string) ([]byte, error) {
	if err := filemode.CheckPrivate(path); err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}
	defer f.Close()
	return keystore.ReadPassphrase(f)
}

func (a *app) askPassphrase(ctx context.Context, fresh bool) ([]byte, error) {
	fd, isTerminal := terminalOf(a.in)
	if !isTerminal {
		return nil, usage(errors.New("no passphrase, and no terminal to ask for it"),
			"give --passphrase-file FILE or --passphrase-fd N")
	}
	ask := func(prompt string) ([]byte, error) {
		fmt.Fprint(a.err, prompt)
		defer fmt.Fprintln(a.err)
		return readPassword(ctx, fd)
	}
	if !fresh {
		phrase, err := ask("Passphrase of the seed: ")
		if err == nil {
			fmt.Fprintln(a.err, "decrypting the seed, which takes a moment")
		}
		return phrase, err
	}
	first, err := ask("New passphrase for the seed: ")
	if err != nil {
		return nil, err
	}
	again, err := ask("Repeat the new passphrase: ")
	defer clear(again)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(first, again) {
		clear(first)
		return nil, hint.New("the two passphrases differ", "run the command again")
	}
	fmt.Fprintln(a.err, "encrypting the seed, which takes a moment")
	return first, nil
}

// readPassword reads a line from a terminal without echo. If ctx ends first it leaves the terminal as it was.
func readPassword(ctx context.Context, fd int) ([]byte, error) {
	before, err := term.GetState(fd)
	if err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}
	phrase, err := interruptible(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), term.Restore(fd, before))
	}
	if err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}
	return phrase, nil
}

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// phraseFlags say where the passphrase of the seed comes from.
type phraseFlags struct {
	file string
	fd   int
}

func (p *phraseFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.file, "passphrase-file", "", "file whose first line is the passphrase (also $FROSTFED_PASSPHRASE_FILE)")
	cmd.Flags().IntVar(&p.fd, "passphrase-fd", -1, "inherited file descriptor to read the passphrase from")
	cmd.MarkFlagsMutuallyExclusive("passphrase-file", "passphrase-fd")
}

func (a *app) passphraseCmd() *cobra.Command {
	return group("passphrase", "Change the passphrase of the seed", a.passphraseChangeCmd())
}

func (a *app) passphraseChangeCmd() *cobra.Command {
	var old, fresh phraseFlags
	cmd := &cobra.Command{
		Use:   "change",
		Short: "Change the passphrase of the seed",
		Long: `Encrypt the seed of this member with a new passphrase. Keys stay as they are. The
member may run meanwhile; its next start needs the new passphrase.

Old backups of seed.age still open with the old passphrase, so replace them.

JSON: an empty object.`,
		Example: `  frostfed passphrase change
  frostfed passphrase change --passphrase-file old --new-passphrase-file new`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := a.dir()
			if err != nil {
				return err
			}
			before, err := a.passphrase(cmd.Context(), old, false)
			if err != nil {
				return err
			}
			defer clear(before)
			after, err := a.newPassphrase(cmd.Context(), fresh)
			if err != nil {
				return err
			}
			defer clear(after)
			if bytes.Equal(before, after) {
				return hint.New("the new passphrase is the old one", "choose another")
			}
			if err := dir.ChangePassphrase(before, after); errors.Is(err, keystore.ErrPassphrase) {
				return hinted(err, "check the old passphrase; nothing was changed")
			} else if err != nil {
				return err
			}
			return a.show(struct{}{}, func(w io.Writer) {
				fmt.Fprintln(w, "The passphrase is changed. The next start needs the new one: update the passphrase file if there is one.")
				fmt.Fprintln(w, "Old backups of seed.age still open with the old passphrase: replace them.")
			})
		},
	}
	old.add(cmd)
	f := cmd.Flags()
	f.StringVar(&fresh.file, "new-passphrase-file", "", "file whose first line is the new passphrase")
	f.IntVar(&fresh.fd, "new-passphrase-fd", -1, "inherited file descriptor to read the new passphrase from")
	cmd.MarkFlagsMutuallyExclusive("new-passphrase-file", "new-passphrase-fd")
	return cmd
}

// newPassphrase reads the passphrase that replaces another, which the environment may name.
func (a *app) newPassphrase(ctx context.Context, p phraseFlags) ([]byte, error) {
	if p.fd < 0 && p.file == "" {
		return a.askPassphrase(ctx, true)
	}
	return a.passphrase(ctx, p, true)
}

// passphrase reads it; a new one is asked for twice. The caller wipes it.
func (a *app) passphrase(ctx context.Context, p phraseFlags, fresh bool) ([]byte, error) {
	if p.fd >= 0 {
		f := os.NewFile(uintptr(p.fd), "passphrase")
		defer f.Close()
		phrase, err := await(ctx, func() ([]byte, error) { return keystore.ReadPassphrase(f) })
		if errors.Is(err, syscall.EBADF) {
			return nil, usage(fmt.Errorf("descriptor %d is not open", p.fd), "open it in the shell, e.g. --passphrase-fd 3 3<FILE")
		}
		return phrase, err
	}
	if p.file == "" {
		p.file = a.env("FROSTFED_PASSPHRASE_FILE")
	}
	if p.file != "" {
		return await(ctx, func() ([]byte, error) { return readPhraseFile(p.file) }) // it may be a pipe
	}
	return a.askPassphrase(ctx, fresh)
}

func readPhraseFile(path string) ([]byte, error) {
	f, err := openSecret("passphrase", path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return keystore.ReadPassphrase(f)
}

// openSecret opens a file unless other users have access to it, by the rule of filemode.CheckPrivate.
func openSecret(what, path string) (*os.File, error) {
	if err := filemode.CheckPrivate(path); err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	return f, nil
}

func (a *app) askPassphrase(ctx context.Context, fresh bool) ([]byte, error) {
	in, ok := a.in.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return nil, usage(errors.New("no passphrase, and no terminal to ask for it"), "give --passphrase-file FILE or --passphrase-fd N")
	}
	ask := func(prompt string) ([]byte, error) {
		fmt.Fprint(a.err, prompt)
		defer fmt.Fprintln(a.err)
		return readPassword(ctx, int(in.Fd()))
	}
	if !fresh {
		phrase, err := ask("Passphrase of the seed: ")
		if err == nil {
			fmt.Fprintln(a.err, "opening the seed, which takes a moment")
		}
		return phrase, err
	}
	first, err := ask("New passphrase for the seed: ")
	if err != nil {
		return nil, err
	}
	again, err := ask("The same again: ")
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
	phrase, err := await(ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
	if ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), term.Restore(fd, before))
	}
	if err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}
	return phrase, nil
}

// await returns what read returns, or the error of ctx if that ends first. Then it leaves read behind, as nothing can wake it.
func await[T any](ctx context.Context, read func() (T, error)) (value T, err error) {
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

// keys asks for the passphrase and opens the member's keys.
func (a *app) keys(ctx context.Context, dir node.Dir, p phraseFlags) (*node.Keys, error) {
	phrase, err := a.passphrase(ctx, p, false)
	if err != nil {
		return nil, err
	}
	defer clear(phrase)
	keys, err := dir.OpenKeys(phrase)
	if errors.Is(err, keystore.ErrPassphrase) {
		return nil, hinted(err, "check the passphrase; without it the seed in %s cannot be used", dir)
	}
	return keys, err
}

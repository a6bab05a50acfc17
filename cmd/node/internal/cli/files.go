package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/internal/base/textfile"
	"github.com/frostfed/frostfed/internal/base/visible"
)

// ErrTooLarge means that a file exceeds the limit passed to [App.ReadFile].
var ErrTooLarge = hint.New("file too large", "use a smaller file")

// ReadFile reads a file of at most limit bytes. The name "-" means stdin.
func (a *App) ReadFile(name string, limit int64) ([]byte, error) {
	in := a.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}

	in = io.LimitReader(in, limit+1) // it may be a terminal or a pipe, and so block
	body, err := blocking.Interruptible(a.context(), func() ([]byte, error) { return io.ReadAll(in) })
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if int64(len(body)) > limit {
		return nil, fmt.Errorf("read %s: %w (over %d bytes)", name, ErrTooLarge, limit)
	}
	return body, nil
}

// ReadText is like ReadFile for a hand-edited text file. It accepts the encodings that common editors produce.
// People read a file before they vote on it, so it refuses one whose control characters could disguise it.
func (a *App) ReadText(name string, limit int64) ([]byte, error) {
	file, err := a.ReadFile(name, limit)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	if line, err := visible.Check(text); err != nil {
		return nil, fmt.Errorf("%s:%d: %w", name, line, err)
	}
	if err := visible.CheckEncoding(file, text); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// secretFileError explains a failure to read a secret from the file that a flag or variable names.
func secretFileError(secret, source string, err error) error {
	err = fmt.Errorf("read %s from %s: %w", secret, source, redact.Path(err))
	if errors.As(err, new(*fs.PathError)) {
		return hint.Add(err, "set %s to the path of a file that you can read, not to the %s itself", source, secret)
	}
	return err
}

// WriteNew writes a file atomically. It never replaces an existing file.
func WriteNew(path string, body []byte) error {
	err := durable.Create(path, body, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return FailAs(ReasonAlreadyExists, fmt.Errorf("%s already exists", path),
			"choose a different name, or move the existing file")
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// AddOutFlag adds --out, which names a new file for the command's result. The name "-" means stdout, so it leaves path
// empty, just like omitting the flag.
func AddOutFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().VarP(outValue{path}, "out", "o", "write the result to this new `FILE` (default -, for standard output)")
}

type outValue struct{ path *string }

func (v outValue) String() string { return *v.path }
func (v outValue) Type() string   { return "string" }

func (v outValue) Set(text string) error {
	if text == "-" {
		text = ""
	}
	*v.path = text
	return nil
}

// RefuseDash returns a usage error if path is "-". Use it for any output that can't go to stdout, or the command would
// report success after writing to a file named "-". name says where the path came from, such as "--dir".
func RefuseDash(name, path string) error {
	if path != "-" {
		return nil
	}
	return Usage(fmt.Errorf("%s can't be standard input or output", name),
		"specify a path instead of -, or ./- if that really is its name")
}

// checkDirName is like [RefuseDash], but also refuses a leading tilde or variable. Shells don't expand --dir=~/x,
// environment files expand neither, and the command would create a directory named "~" or "$HOME".
func checkDirName(name, path string) error {
	if strings.HasPrefix(path, "~") || strings.HasPrefix(path, "$") {
		return Usage(fmt.Errorf("%s: %c is not expanded in %q", name, path[0], path), "use the full path")
	}
	return RefuseDash(name, path)
}

// checkDirNames calls checkDirName for each argument and flag that the command's help calls DIR.
func checkDirNames(cmd *cobra.Command, args []string) error {
	var problems []error
	for i, name := range argumentNames(cmd.Use) {
		if name == "DIR" && i < len(args) {
			problems = append(problems, checkDirName(name, args[i]))
		}
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if name, _ := pflag.UnquoteUsage(f); name == "DIR" {
			problems = append(problems, checkDirName("--"+f.Name, f.Value.String()))
		}
	})
	return hint.Join(problems...)
}

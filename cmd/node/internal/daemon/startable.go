package daemon

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
)

// interpreterLine matches a script's first line, and captures its interpreter and any program name that follows.
var interpreterLine = regexp.MustCompile(`^#![ \t]*(\S+)(?:[ \t]+([\w.]\S*))?[^\r\n]*(\n|$)`)

// CheckStartable returns an error if a program is missing, or is a script that the kernel can't start. The kernel's own
// error would claim that the script doesn't exist.
func CheckStartable(name string) error {
	path, err := exec.LookPath(name)
	if err != nil || runtime.GOOS == "windows" {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil // a binary doesn't have to be readable
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, 256))
	if isBinary := bytes.ContainsRune(head, 0); err != nil || isBinary {
		return err
	}

	line := interpreterLine.FindStringSubmatch(string(head))
	if line == nil {
		return fmt.Errorf("%s must start with a #! line, without a byte order mark or Windows line endings", path)
	}
	interpreter := line[1]
	if filepath.Base(interpreter) == "env" && line[2] != "" {
		interpreter = line[2]
	}
	if _, err := exec.LookPath(interpreter); err != nil {
		return fmt.Errorf("the interpreter of %s: %w", path, err)
	}
	return nil
}

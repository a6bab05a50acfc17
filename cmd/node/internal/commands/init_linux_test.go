package commands

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestInitDoesNotOverwriteAMemberCreatedDuringItsPrompt(t *testing.T) {
	const passphrase = "only for tests\n"
	root := t.TempDir()
	dir := filepath.Join(root, "alice")
	file := filepath.Join(root, "passphrase")
	pipe := filepath.Join(root, "pipe")
	must.Do(t, os.WriteFile(file, []byte(passphrase), 0o600))
	must.Do(t, syscall.Mkfifo(pipe, 0o600))
	initWith := func(port, source string) outcome {
		return execute(t, dir, "", "init", "--name=alice", "--work-factor=10", "--port", port,
			"--passphrase-file", source)
	}

	slow := make(chan outcome, 1)
	go func() { slow <- initWith("9501", pipe) }()
	prompt := must.Get(os.OpenFile(pipe, os.O_WRONLY, 0)) // blocks until the command asks for its passphrase
	initWith("9502", file).want(t, cli.ExitOK)
	must.Get(prompt.WriteString(passphrase))
	must.Do(t, prompt.Close())

	(<-slow).want(t, cli.ExitError, "already initialized")
	if text := string(must.Get(os.ReadFile(config.Path(dir)))); !strings.Contains(text, "9502") {
		t.Errorf("the configuration was overwritten:\n%s", text)
	}
}

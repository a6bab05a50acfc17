//go:build unix

package commands

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Only the first line is used, so a PEM key would make its public header the passphrase.
func TestOnlyNewPassphraseMustBeOneLine(t *testing.T) {
	const pem = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n"

	for _, source := range []string{"file", "fd"} {
		t.Run(source, func(t *testing.T) {
			flag := func(name, content string) string {
				value := filepath.Join(t.TempDir(), "passphrase")
				must.Do(t, os.WriteFile(value, []byte(content), 0o600))
				if source == "fd" {
					value = strconv.Itoa(must.Get(syscall.Open(value, syscall.O_RDONLY, 0))) // The command closes it.
				}
				return "--" + name + "-" + source + "=" + value
			}
			dir := filepath.Join(t.TempDir(), "alice")
			create := func(content string) outcome {
				return execute(t, dir, "", "init", "--name=alice", "--work-factor=10", flag("passphrase", content))
			}
			change := func(from, to string) outcome {
				return execute(t, dir, "", "admin", "passphrase", "--work-factor=10",
					flag("passphrase", from), flag("new-passphrase", to))
			}

			create(pem).want(t, cli.ExitError, "more than one line", "hint: ")
			create("# my passphrase\n\nsecret").want(t, cli.ExitError, "more than one line")
			create("old passphrase\r\n \r\n").want(t, cli.ExitOK)

			change("old passphrase", pem).want(t, cli.ExitError, "more than one line")
			change("old passphrase\nsecond line\n", "new passphrase\n").want(t, cli.ExitOK)
		})
	}
}

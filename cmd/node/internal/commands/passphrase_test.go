//go:build unix

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Only the first line is used, so a PEM key would make its public header the passphrase.
func TestOnlyNewPassphraseMustBeOneLine(t *testing.T) {
	const pem = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n"

	for _, source := range []string{"file", "pipe"} {
		t.Run(source, func(t *testing.T) {
			flag := func(name, content string) string {
				value := filepath.Join(t.TempDir(), "passphrase")
				must.Do(t, os.WriteFile(value, []byte(content), 0o600))
				if source == "pipe" {
					r, w, err := os.Pipe()
					must.Do(t, err)
					t.Cleanup(func() { r.Close() })
					must.Get(w.WriteString(content))
					must.Do(t, w.Close())
					value = fmt.Sprintf("/dev/fd/%d", r.Fd())
				}
				return "--" + name + "-file=" + value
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

package commands

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Each subtest makes a mistake and then follows the hint. Cases that need a daemon are in testdata/hints.txt.
func TestHintsLeadToSuccess(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2, frostfedtest.WithValidator(nil), frostfedtest.WithNames("alice", "bob"))
	c.EnsureKey("releases", frostfed.WithSuite(frostfed.Ed25519))
	c.EnsureKey("orders", frostfed.WithSuite(frostfed.Ed25519), frostfed.WithDoubleSignProtection())

	t.Run("approving during a pause", func(t *testing.T) {
		alice := terminalsOf(t, c)[0]
		const sign = "sign message paused --key releases --no-wait"
		alice.run("admin pause", cli.ExitOK)

		refused := alice.run(sign, cli.ExitError)
		alice.exec("yes\n", alice.hintOf(refused)).want(t, cli.ExitOK)
		alice.run(sign, cli.ExitOK)
	})

	t.Run("a missing reference", func(t *testing.T) {
		alice := terminalsOf(t, c)[0]
		const sign = "sign message order --key orders --no-wait"

		alice.run(sign, cli.ExitError, "hint: pass --reference NUMBER")
		alice.run(sign+" --reference 1", cli.ExitOK)
	})

	t.Run("a token's name is taken", func(t *testing.T) {
		alice := terminalsOf(t, c)[0]
		const create = "admin token create shop --access read"
		alice.run(create, cli.ExitOK)

		alice.run(create, cli.ExitError, "hint: .*revoke that token")
		alice.run("admin token revoke shop", cli.ExitOK)
		alice.run(create, cli.ExitOK)
	})
}

// If the operator supplies the certificate, adding a name to api.hosts would stop the node from starting.
func TestHintDoesNotSuggestRegeneratingOperatorsCertificate(t *testing.T) {
	member := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
	}))
	defer member.Close()
	file := filepath.Join(t.TempDir(), "own.crt")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: member.Certificate().Raw})
	must.Do(t, os.WriteFile(file, certificate, 0o600))
	call := func(url string) outcome {
		return execute(t, "", "", "admin", "token", "list", "--api", url, "--api-cert", file)
	}

	otherName := strings.Replace(member.URL, "127.0.0.1", "localhost", 1)
	call(otherName).want(t, cli.ExitError, "hint: connect using a name in the node's certificate, or ask its")
	call(member.URL).want(t, cli.ExitOK)
}

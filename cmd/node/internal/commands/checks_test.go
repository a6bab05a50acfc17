package commands

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// initAt initializes a member that announces the given address.
func initAt(t *testing.T, name, address string) terminal {
	t.Helper()
	term := terminal{t, filepath.Join(t.TempDir(), name)}
	phrase := filepath.Join(t.TempDir(), "passphrase")
	must.Do(t, os.WriteFile(phrase, []byte("correct horse battery"), 0o600))
	execute(t, term.dir, "", "init", "--name", name, "--work-factor", "10",
		"--listen", "/ip4/127.0.0.1/tcp/0", "--announce", address, "--passphrase-file", phrase).want(t, cli.ExitOK)
	return term
}

func TestCreateRefusesCardsWithOneAddress(t *testing.T) {
	t.Parallel()
	codeWithDHT := map[string]int{
		"/ip4/127.0.0.1/tcp/9470":    cli.ExitError,
		"/dns4/example.org/tcp/9470": cli.ExitError,
		"/ip4/192.168.1.2/tcp/9470":  cli.ExitOK, // two homes can have the same private address
	}
	for address, withDHT := range codeWithDHT {
		alice, bob := initAt(t, "alice", address), initAt(t, "bob", address)
		create := "create --name test --cards " + filepath.Join(bob.dir, "card.txt")
		alice.run(create, cli.ExitError, "have the same address "+address)
		alice.run(create+" --public-network", withDHT)

		if withDHT == cli.ExitOK {
			adopt := "create --yes --charter " + filepath.Join(alice.dir, "charter.toml")
			bob.run(adopt, cli.ExitError, "have the same address "+address)
			bob.run(adopt+" --public-network", cli.ExitOK)
		}
	}
}

func TestDoctorReadsEachCertificate(t *testing.T) {
	t.Parallel()
	const missing = "/missing.pem"
	alice := initAt(t, "alice", "/ip4/127.0.0.1/tcp/9470")
	changes := []func(*config.File){
		func(f *config.File) {
			f.API.Listen = "127.0.0.1:0"
			f.API.CertFile, f.API.KeyFile = missing, missing
		},
		func(f *config.File) { f.API.CertFile, f.API.KeyFile = missing, missing },
		func(f *config.File) {
			f.Chain.URL = "https://127.0.0.1:1"
			f.Chain.CertFile = missing
		},
		func(f *config.File) {
			f.Listen = []string{"/ip4/127.0.0.1/tcp/0/tls/ws"}
			f.Certificate.CertFile, f.Certificate.KeyFile = missing, missing
		},
	}
	for _, change := range changes {
		file := config.Default("regtest")
		file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
		change(&file)
		must.Do(t, os.WriteFile(config.Path(alice.dir), file.Text(), 0o600))

		alice.run("doctor", cli.ExitError, "^problem +config: .*"+missing)
		alice.run("doctor --preflight", cli.ExitError, "^problem .*"+missing)
	}
}

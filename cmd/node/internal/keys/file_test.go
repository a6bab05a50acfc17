package keys

import (
	"crypto/ed25519"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestOnlyAValidSignatureIsSkipped(t *testing.T) {
	key := func(letter string) ssh.Signer {
		seed := []byte(strings.Repeat(letter, ed25519.SeedSize))
		return must.Get(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed)))
	}
	s := &fileSigning{namespace: "file", public: key("a").PublicKey()}
	s.App = &cli.App{Err: io.Discard}
	s.Ctx = t.Context()
	path := filepath.Join(t.TempDir(), "app")
	must.Do(t, os.WriteFile(path, []byte("new"), 0o600))

	rows := []struct {
		content, key, namespace string
		isValid                 bool
	}{
		{"new", "a", "file", true},
		{"old", "a", "file", false},
		{"new", "b", "file", false},
		{"new", "a", "git", false},
	}
	for _, hash := range sshsig.SupportedHashAlgorithms() {
		for _, row := range rows {
			sig := must.Get(sshsig.Sign(strings.NewReader(row.content), key(row.key), hash, row.namespace))
			must.Do(t, os.WriteFile(path+".sig", sshsig.Armor(sig), 0o600))

			files, err := s.readUnsigned([]string{path})

			if len(files) != 0 {
				t.Errorf("%s, %v: %d files to sign, want none", hash, row, len(files))
			}
			if (err == nil) != row.isValid {
				t.Errorf("%s, %v: error = %v, want the file skipped: %t", hash, row, err, row.isValid)
			}
		}
	}
}

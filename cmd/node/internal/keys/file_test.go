package keys

import (
	"crypto/ed25519"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestOnlyAValidSignatureIsSkipped(t *testing.T) {
	key := func(letter string) ssh.Signer {
		k, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed([]byte(strings.Repeat(letter, ed25519.SeedSize))))
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	s, path := &fileSigning{namespace: "file", public: key("a").PublicKey()}, filepath.Join(t.TempDir(), "app")
	s.App, s.Ctx = &cli.App{Err: io.Discard}, t.Context()
	for _, hash := range sshsig.SupportedHashAlgorithms() {
		for row, isValid := range map[struct{ content, key, namespace string }]bool{
			{"new", "a", "file"}: true,
			{"old", "a", "file"}: false,
			{"new", "b", "file"}: false,
			{"new", "a", "git"}:  false,
		} {
			sig, err := sshsig.Sign(strings.NewReader(row.content), key(row.key), hash, row.namespace)
			if err != nil {
				t.Fatal(err)
			}
			err = os.WriteFile(path, []byte("new"), 0o600)
			if err := errors.Join(err, os.WriteFile(path+".sig", sshsig.Armor(sig), 0o600)); err != nil {
				t.Fatal(err)
			}
			if files, err := s.readUnsigned([]string{path}); len(files) != 0 || (err == nil) != isValid {
				t.Errorf("%s, %v: %d files to sign, %v; want it skipped: %t", hash, row, len(files), err, isValid)
			}
		}
	}
}

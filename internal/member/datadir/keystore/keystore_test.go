package keystore

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/filemode"
)

var (
	phrase = []byte("correct horse battery")
	seed   = bytes.Repeat([]byte{0x5e}, seedSize)
)

func create(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := Create(dir, seed, phrase, WorkFast); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestSeedIsStoredEncryptedAndPrivate(t *testing.T) {
	dir := create(t)
	got, err := Open(dir, phrase)
	if err != nil || !bytes.Equal(got, seed) {
		t.Fatalf("Open = %x, %v; want %x", got, err, seed)
	}
	info, err := os.Stat(filepath.Join(dir, FileName))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("mode of the seed file = %v, %v; want 0600", info.Mode(), err)
	}
	stored, err := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil || bytes.Contains(stored, seed) || bytes.Contains(stored, []byte(hex.EncodeToString(seed))) {
		t.Fatal("the file is unreadable or contains the plain seed, want it encrypted")
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 1 {
		t.Fatalf("temporary files left: %v, %v", left, err)
	}
}

func TestCreateNeverOverwritesASeed(t *testing.T) {
	dir := create(t)
	if err := Create(dir, bytes.Repeat([]byte{1}, seedSize), phrase, WorkFast); !errors.Is(err, ErrExists) {
		t.Fatalf("a second Create = %v, want %v", err, ErrExists)
	}
	if got, err := Open(dir, phrase); err != nil || !bytes.Equal(got, seed) {
		t.Fatalf("the old seed is gone: %v", err)
	}
}

func TestMissingExposedOrDamagedSeedIsRefused(t *testing.T) {
	rows := []struct {
		name  string
		spoil func(dir string) error
		want  error
	}{
		{"missing", func(dir string) error { return os.Remove(filepath.Join(dir, FileName)) }, ErrMissing},
		{"open file", func(dir string) error {
			return os.Chmod(filepath.Join(dir, FileName), 0o644)
		}, filemode.ErrReaders},
		{"open directory", func(dir string) error { return os.Chmod(dir, 0o755) }, filemode.ErrReaders},
		{"link to an open file", func(dir string) error {
			path := filepath.Join(dir, FileName)
			if err := os.Rename(path, path+".away"); err != nil {
				return err
			}
			return errors.Join(os.Chmod(path+".away", 0o644), os.Symlink(path+".away", path))
		}, filemode.ErrReaders},
		{"truncated", func(dir string) error { return os.Truncate(filepath.Join(dir, FileName), 100) }, ErrDamaged},
		{"empty", func(dir string) error { return os.Truncate(filepath.Join(dir, FileName), 0) }, ErrDamaged},
	}

	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			dir := create(t)
			if err := Check(dir); err != nil {
				t.Fatalf("Check of an intact seed: %v", err)
			}

			if err := r.spoil(dir); err != nil {
				t.Fatal(err)
			}
			if err := Check(dir); !errors.Is(err, r.want) {
				t.Errorf("Check: got %v, want %v", err, r.want)
			}
			if _, err := Open(dir, phrase); !errors.Is(err, r.want) {
				t.Fatalf("Open: got %v, want %v", err, r.want)
			}
		})
	}
}

func TestWrongPassphrase(t *testing.T) {
	_, err := Open(create(t), []byte("wrong horse battery"))
	if !errors.Is(err, ErrPassphrase) || strings.Contains(err.Error(), "horse") {
		t.Fatalf("Open with a wrong passphrase = %v, want %v without the passphrase", err, ErrPassphrase)
	}
}

func TestReadPassphrase(t *testing.T) {
	for _, r := range []struct {
		in, want string
		ok       bool
	}{
		{"hunter2 hunter2\n", "hunter2 hunter2", true},
		{"first\r\nsecond\n", "first", true},
		{"no newline", "no newline", true},
		{"\ufeffwith a byte order mark\r\n", "with a byte order mark", true},
		{"\xff\xfeU\x00T\x00F\x00\r\x00\n\x00", "UTF", true},
		{"\ufeff\n", "", false},
		{"\n", "", false},
		{strings.Repeat("x", maxPassphrase+1), "", false},
	} {
		got, err := ReadPassphrase(strings.NewReader(r.in))
		if (err == nil) != r.ok || string(got) != r.want {
			t.Errorf("ReadPassphrase(%.20q) = %q, %v; want %q", r.in, got, err, r.want)
		}
	}
}

func TestPassphraseOpensInEitherNormalForm(t *testing.T) {
	forms := [][]byte{[]byte("caf\u00e9 horse battery"), []byte("cafe\u0301 horse battery")}
	for i, form := range forms {
		sealed, err := Encrypt(seed, form, WorkFast)
		if err == nil {
			_, err = Decrypt(sealed, forms[1-i])
		}
		if err != nil || !SamePassphrase(form, forms[1-i]) {
			t.Errorf("%+q wasn't accepted for %+q: %v", forms[1-i], form, err)
		}
	}
}

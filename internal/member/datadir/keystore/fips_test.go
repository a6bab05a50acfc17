package keystore

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestFIPSOnlyModeIsRefused(t *testing.T) {
	if !fips140.Enforced() { // The mode can only be set when a process starts.
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG=fips140=only")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("with GODEBUG=fips140=only: %v\n%s", err, output)
		}
		return
	}

	passphrase := []byte("correct horse battery")
	_, encryptErr := Encrypt(nil, passphrase, WorkFast)
	_, decryptErr := Decrypt(nil, passphrase)

	for name, err := range map[string]error{"Encrypt": encryptErr, "Decrypt": decryptErr} {
		if err == nil || !strings.Contains(err.Error(), "GODEBUG") {
			t.Errorf("%s = %v, want an error that names GODEBUG", name, err)
		}
	}
}

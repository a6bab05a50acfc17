// Package vectortest locates test vector files, and reports which files and how many cases a test ran.
//
// A test refers to a file by its official name, as "set/file", such as "bip445/tweak_vectors.json". By default, it gets
// our own cases in the same schema, such as testdata/own_tweak.json, or a file from one of the project's dependencies.
// Its SHA-256 and number of cases are then asserted, so that a changed file or a skipped loop can't go unnoticed.
//
// The FROSTFED_VECTORS environment variable specifies a directory with official files, such as a clone of bitcoin/bips.
// Their hashes and counts are printed instead of asserted. A test fails if its official set isn't there: this package
// never falls back to our own cases, and never skips a test. See docs/security/vectors.md.
package vectortest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// Read returns the named file from FROSTFED_VECTORS, as [External] does. Otherwise, it returns our own cases from
// testdata, whose hex SHA-256 must equal pin.
func Read(t testing.TB, name, pin string) []byte {
	t.Helper()
	file := mustLocate(t, name)
	if file == "" {
		return Pinned(t, OwnFile(name), pin)
	}

	data, sum := readFile(t, file)
	if sum == pin {
		t.Fatalf("vectors: %s is a copy of our own %s, not an official file", file, OwnFile(name))
	}
	return data
}

// OwnFile returns the path of our own cases for the named file. It never has an official name, so that nobody mistakes
// one for the other.
func OwnFile(name string) string {
	base := strings.NewReplacer("test_vectors_", "", "_vectors", "").Replace(path.Base(name))
	return filepath.Join("testdata", "own_"+base)
}

// Load decodes the JSON file that Read returns into v. Fields that v doesn't have are ignored.
func Load(t testing.TB, name, pin string, v any) {
	t.Helper()
	if err := json.Unmarshal(Read(t, name, pin), v); err != nil {
		t.Fatalf("vectors: decode %s: %v", name, err)
	}
}

// External returns the named file from FROSTFED_VECTORS. It returns false if the variable is empty or the file has no
// official version, in which case the caller must use its own vectors.
func External(t testing.TB, name string) (data []byte, ok bool) {
	t.Helper()
	file := mustLocate(t, name)
	if file == "" {
		return nil, false
	}
	data, _ = readFile(t, file)
	return data, true
}

// Pinned returns the contents of a file whose hex SHA-256 must equal pin.
func Pinned(t testing.TB, file, pin string) []byte {
	t.Helper()
	data, sum := readFile(t, file)
	if sum != pin {
		t.Fatalf("vectors: SHA-256 of %s is %s, want %s", file, sum, pin)
	}
	return data
}

func readFile(t testing.TB, file string) (data []byte, sum string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("vectors: %v", err)
	}
	hash := sha256.Sum256(data)
	sum = hex.EncodeToString(hash[:])
	t.Logf("vectors: read %s, SHA-256 %s", file, sum)
	return data, sum
}

// PackageDir returns the directory of a package that the test imports, directly or indirectly. The package is in the
// module cache because the test was built from it, and go.sum covers the files next to it.
func PackageDir(t testing.TB, importPath string) string {
	t.Helper()
	var stderr bytes.Buffer
	list := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", importPath)
	list.Stderr = &stderr
	out, err := list.Output()
	dir := strings.TrimSpace(string(out))
	if err != nil || dir == "" {
		t.Fatalf("vectors: go list does not find %s, whose module holds the vectors: %v\n%s", importPath, err, &stderr)
	}
	return dir
}

// Count prints how many cases ran for the named file, and whose they are. It fails the test if none ran, or if the
// default vectors were used and the number is not want.
func Count(t testing.TB, name string, ran, want int) {
	t.Helper()
	setName := path.Dir(name)
	external := mustLocate(t, name) != ""
	switch {
	case external:
		t.Logf("vectors: %s: %d cases from %s", setName, ran, variable)
	case setName == shippedSet:
		t.Logf("vectors: %s: %d official cases", setName, ran)
	default:
		t.Logf("vectors: %s: %d cases of our own, NOT official", setName, ran)
	}

	switch {
	case ran == 0:
		t.Errorf("vectors: %s: no case ran", setName)
	case ran != want && !external:
		t.Errorf("vectors: %s: ran %d cases, want %d", setName, ran, want)
	}
}

func mustLocate(t testing.TB, name string) string {
	t.Helper()
	dir := os.Getenv(variable)
	file, err := locate(dir, name)
	if err != nil {
		t.Fatalf("vectors: %s=%s: %v", variable, dir, err)
	}
	return file
}

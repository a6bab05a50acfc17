//go:build !toygroup

package reshare

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// checkInPython runs our second implementation on the two files of vectors, and returns its output.
func checkInPython(t *testing.T, vectors, absentVectors string) (string, error) {
	t.Helper()
	const script = "testdata/check_vectors.py"
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed, so the vectors are NOT recomputed")
	}

	// The go test cache only tracks files that this process uses.
	for _, path := range []string{script, "../../docs/operations/recover_keys.py", vectors, absentVectors} {
		must.Get(os.Stat(path))
	}

	out, err := exec.CommandContext(t.Context(), "python3", "-B", script, vectors, absentVectors).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func TestPythonComputesTheSameResults(t *testing.T) {
	level.Need(t, level.CI)

	got, err := checkInPython(t, "testdata/vectors.json", "testdata/absent_vectors.json")
	if err != nil {
		t.Fatalf("%v: %s", err, got)
	}
	if want := "18 sessions, 56 dealings, 14 records, 127 shares"; got != want {
		t.Errorf("the script checked %s, want %s", got, want)
	}
}

func TestPythonNoticesACorruptedResult(t *testing.T) {
	level.Need(t, level.CI)
	ordinary := readVectors(t).Ceremonies[0]
	var absent absentVectors
	must.Do(t, json.Unmarshal(must.Get(os.ReadFile("testdata/absent_vectors.json")), &absent))
	withAbsent := absent.Ceremonies[0]

	tests := []struct {
		name  string
		value []byte
		want  string
	}{
		{"session ID", ordinary.Session, ordinary.Name + ": session mismatch"},
		{"dealing", ordinary.Log[0].Bytes, ordinary.Name + ": dealing mismatch"},
		{"record", ordinary.Result.Record, ordinary.Name + ": record mismatch"},
		{"share", ordinary.Result.Shares[0][0], ordinary.Name + ": share mismatch"},
		{"absent receiver's share", withAbsent.Shares[withAbsent.Absent[0]], withAbsent.Name + ": share mismatch"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			vectors := corruptFirstCeremony(t, "vectors.json", tt.value)
			absentVectors := corruptFirstCeremony(t, "absent_vectors.json", tt.value)

			got, err := checkInPython(t, vectors, absentVectors)

			if err == nil || got != tt.want {
				t.Errorf("the script printed %q with error %v, want it to fail with %q", got, err, tt.want)
			}
		})
	}
}

// corruptFirstCeremony copies a file's first ceremony, flips the last bit of value wherever it appears, and returns the
// copy's path.
func corruptFirstCeremony(t *testing.T, name string, value []byte) string {
	t.Helper()
	var file struct {
		Ceremonies [1]json.RawMessage `json:"ceremonies"`
	}
	must.Do(t, json.Unmarshal(must.Get(os.ReadFile(filepath.Join("testdata", name))), &file))

	flipped := bytes.Clone(value)
	flipped[len(flipped)-1] ^= 1
	data := bytes.ReplaceAll(must.Get(json.Marshal(file)), hex.AppendEncode(nil, value), hex.AppendEncode(nil, flipped))

	path := filepath.Join(t.TempDir(), name)
	must.Do(t, os.WriteFile(path, data, 0o600))
	return path
}

package operate

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func storedRecovery(name string) []byte {
	return must.Get(os.ReadFile("../../../../internal/recovery/testdata/" + name))
}

// withChecksum repairs the checksum of an edited recovery file, as any forger can.
func withChecksum(t *testing.T, text string) []byte {
	checksum := regexp.MustCompile(`"checksum": "\w*"`)
	var compact bytes.Buffer
	must.Do(t, json.Compact(&compact, []byte(checksum.ReplaceAllString(text, `"checksum": ""`))))
	return []byte(checksum.ReplaceAllString(text, fmt.Sprintf(`"checksum": "%x"`, sha256.Sum256(compact.Bytes()))))
}

// tampered returns a different JSON value of the same type. Hex strings stay valid.
func tampered(value string) string {
	switch value {
	case "true":
		return "false"
	case "false":
		return "true"
	}

	last := len(strings.TrimSuffix(value, `"`)) - 1
	digit := "1"
	if value[last] == '1' {
		digit = "2"
	}
	return value[:last] + digit + value[last+1:]
}

func TestCheckNeverVouchesForATamperedField(t *testing.T) {
	level.Need(t, level.CI)
	text := string(storedRecovery("recovery.json"))
	genuine := must.Get(recovery.Parse(withChecksum(t, text)))

	fields := regexp.MustCompile(`(?m)^ *"(\w+)": (".+"|\w+),?$`).FindAllStringSubmatchIndex(text, -1)
	if len(fields) < 100 {
		t.Fatalf("found %d fields, want at least 100", len(fields))
	}
	for _, at := range fields {
		name := text[at[2]:at[3]]
		if name == "checksum" {
			continue
		}

		t.Run(fmt.Sprintf("%s on line %d", name, 1+strings.Count(text[:at[0]], "\n")), func(t *testing.T) {
			edited := text[:at[4]] + tampered(text[at[4]:at[5]]) + text[at[5]:]
			forged, err := recovery.Parse(withChecksum(t, edited))
			if err != nil {
				return
			}

			// A file with another serial number and nothing else changed is as good as the genuine one.
			if name != "serial" {
				if _, err := compareRecovery(forged, nil, genuine); err == nil {
					t.Error("the check passed against the data directory, want an error")
				}
				if _, err := compareRecovery(forged, genuine, nil); err == nil {
					t.Error("the check passed against the backup, want an error")
				}
			}

			for _, serial := range []uint64{genuine.Serial - 1, genuine.Serial + 1} {
				forged.Serial = serial
				if notChecked, err := compareRecovery(forged, genuine, genuine); err == nil && len(notChecked) == 0 {
					t.Errorf("the check vouched for serial %d, want an error or a list of what wasn't checked", serial)
				}
			}
		})
	}
}

func TestCheckSaysWhatItCannotVerifyInAGenuineFile(t *testing.T) {
	older := must.Get(recovery.Parse(storedRecovery("older.json")))
	newer := must.Get(recovery.Parse(storedRecovery("recovery.json")))
	tests := []struct {
		name          string
		inBackup, own *recovery.File
		want          []string
	}{
		{name: "matches the data directory", inBackup: older, own: newer},
		{name: "matches the backup", inBackup: newer, want: []string{"no confirmed copy"}},
		{name: "newer than the backup", inBackup: older, want: []string{"no confirmed copy", "forger", `key "old"`}},
		{name: "newer than the data directory", own: older, want: []string{"ahead", "forger", `key "old"`}},
		{name: "nothing to compare with", want: []string{"no confirmed copy", "forger", `key "old"`}},
	}
	for _, test := range tests {
		got, err := compareRecovery(newer, test.inBackup, test.own)
		if err != nil || !slices.EqualFunc(got, test.want, strings.Contains) {
			t.Errorf("%s: got %q, %v, want %q", test.name, got, err, test.want)
		}
	}
}

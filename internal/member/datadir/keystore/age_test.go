package keystore

import (
	"bytes"
	"testing"
)

func TestNewPassphraseMustBeAsItLooks(t *testing.T) {
	tests := map[string]bool{
		"seven quiet harbor lamps":       true,
		"se\u0301pt ha\u0302vres":        true, // combining accents
		"七つの静かな港の灯りです":                   true,
		"seven quiet harbor lamps ":      false,
		" seven quiet harbor lamps":      false,
		"seven\u00a0quiet harbor lamps":  false, // no-break space
		"seven\u3000quiet harbor lamps":  false, // ideographic space
		"seven\u2028quiet harbor lamps":  false, // line separator
		"seven quiet harbor lamps\u200b": false, // zero-width space
		"\ufeffseven quiet harbor lamps": false, // byte order mark
		"seven qui\u00adet harbor lamps": false, // soft hyphen
		"seven \u202equiet harbor lamps": false, // right-to-left override
		"seven quiet harbor lamps\ufe0f": false, // variation selector
		"seven\u3164quiet harbor lamps":  false, // Hangul filler
		"seven\u2800quiet harbor lamps":  false, // blank Braille pattern
	}
	for passphrase, isAccepted := range tests {
		if err := CheckNewPassphrase([]byte(passphrase)); (err == nil) != isAccepted {
			t.Errorf("CheckNewPassphrase(%+q) = %v, want accepted = %t", passphrase, err, isAccepted)
		}

		// Seeds that already have such a passphrase can still be opened, backed up and restored.
		sealed, err := Encrypt([]byte("seed"), []byte(passphrase), 1)
		if err != nil {
			t.Fatalf("Encrypt with %+q: %v", passphrase, err)
		}
		if got, err := Decrypt(sealed, []byte(passphrase)); !bytes.Equal(got, []byte("seed")) {
			t.Errorf("Decrypt with %+q = %q, %v; want the seed", passphrase, got, err)
		}
	}
}

func TestUnusableWorkFactorIsRefused(t *testing.T) {
	for _, workFactor := range []int{-1, 0, WorkMax + 1, 31, 256 + WorkFast} {
		if _, err := Encrypt([]byte("seed"), newPhrase, workFactor); err == nil {
			t.Errorf("Encrypt with work factor %d succeeded, want an error", workFactor)
		}
	}
	if err := CheckWorkFactor(WorkMax); err != nil {
		t.Errorf("CheckWorkFactor(WorkMax) = %v, want nil", err)
	}
}

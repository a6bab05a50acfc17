package keystore

import (
	"bytes"
	"errors"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/frostfed/frostfed/internal/testutil/must"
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

// Release 0.2.0 uses Unicode 15, which leaves this passphrase as it is. Unicode 16 combines its two Kirat Rai signs.
func TestFileFromAnOlderUnicodeVersionOpens(t *testing.T) {
	const passphrase = "seven quiet \U00016d63\U00016d67 lamps"
	recipient := must.Get(age.NewScryptRecipient(passphrase))
	recipient.SetWorkFactor(1)
	var sealed bytes.Buffer
	text := armor.NewWriter(&sealed)
	w := must.Get(age.Encrypt(text, recipient))
	must.Get(w.Write([]byte("seed")))
	must.Do(t, errors.Join(w.Close(), text.Close()))

	if got, err := Decrypt(sealed.Bytes(), []byte(passphrase)); string(got) != "seed" {
		t.Errorf("Decrypt = %q, %v; want the seed", got, err)
	}
	if _, err := Decrypt(sealed.Bytes(), []byte(passphrase+"!")); !errors.Is(err, ErrPassphrase) {
		t.Errorf("Decrypt with a wrong passphrase = %v, want %v", err, ErrPassphrase)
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

package setupcode

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// The text and the key were computed from the specification with Python's hashlib.
var (
	testCode = Code{
		Host:     protocols.NodeID("host").Fingerprint(),
		Password: "\x9b\xe9\x4e\x73\x7a",
	}
	testCodeText = "RM3G-RGCF-15X3-16Z9-9SSQ-NBZ9"
	testCodeKey  = "eea54e29eb00a106907e6df55b8e12f52ad8830e8979d1c258182180bf2c4349"
)

func TestParseCodeToleratesFormatting(t *testing.T) {
	if got := testCode.String(); got != testCodeText {
		t.Errorf("text of the code = %s, want %s", got, testCodeText)
	}
	for _, code := range []Code{testCode, {Password: "\x01\x01\x01\x01\x01"}} {
		text := code.String()
		spellings := []string{
			text,
			strings.ToLower(text),
			" " + strings.ReplaceAll(text, "-", " ") + "\r\n",
			strings.ReplaceAll(text, "-", ""),
			strings.ReplaceAll(text, "-", "\u2013"),
			strings.NewReplacer("0", "o", "1", "l").Replace(text),
			strings.NewReplacer("0", "O", "1", "I").Replace(text),
		}
		for _, same := range spellings {
			if got, err := ParseCode(same); err != nil || got != code {
				t.Errorf("ParseCode(%q) = %v, %v; want %v", same, got, err, code)
			}
		}
	}
}

func TestTypingErrorsInACodeAreNamed(t *testing.T) {
	text := strings.ReplaceAll(testCodeText, "-", "")
	mistyped := map[string]string{
		"":                         "got 0 letters and digits, expected 24",
		text[:23]:                  "got 23 letters and digits",
		text + "A":                 "got 25 letters and digits",
		text[:9] + "U" + text[10:]: "group 3 contains invalid character 'U'",
		text[:23] + "é":            "group 6 contains invalid character 'É'",
	}
	for i := range text {
		for _, r := range codeAlphabet {
			mistyped[text[:i]+string(r)+text[i+1:]] = "checksum mismatch"
		}
		if i > 0 {
			mistyped[text[:i-1]+text[i:i+1]+text[i-1:i]+text[i+1:]] = "checksum mismatch"
		}
	}
	delete(mistyped, text)

	for typed, want := range mistyped {
		_, err := ParseCode(typed)
		if !errors.Is(err, ErrCode) || !strings.Contains(err.Error(), want) {
			t.Fatalf("ParseCode(%q): error %v, want ErrCode with %q", typed, err, want)
		}
		if strings.Contains(err.Error(), text[16:20]) {
			t.Fatalf("ParseCode(%q): error %q repeats the secret part", typed, err)
		}
	}
}

// With a constant salt, a single table of stretched passwords would break every setup session.
func TestPasswordIsSaltedWithThePublicPart(t *testing.T) {
	secret := testCode.Secret()
	if got := hex.EncodeToString([]byte(secret.key)); got != testCodeKey {
		t.Errorf("key of the code = %s, want %s", got, testCodeKey)
	}

	other := testCode
	other.Host[7] ^= 1
	if other.Secret() == secret {
		t.Error("two sessions with the same password have the same key, want different keys")
	}
}

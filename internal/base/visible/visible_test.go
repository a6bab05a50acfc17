package visible

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestCharactersThatHideOrReorderTextAreRefused(t *testing.T) {
	const hiding = "\x00\b\v\f\r\x1a\x1b\x7f\u0085\u009b\u2028\u2029" +
		"\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"

	for _, r := range hiding {
		line, err := Check(fmt.Appendf(nil, "first\r\na%cb\r\n", r))
		if line != 2 || err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%U", r)) {
			t.Errorf("%U: got line %d and %v, want an error that names it in line 2", r, line, err)
		}
	}
}

func TestOrdinaryTextIsAllowed(t *testing.T) {
	texts := []string{
		"", "a\tb", "a\r\nb\r\n", "a\r\r\nb\r", "José\u00a0€", "می\u200cخواهم", "👩\u200d💻", "\u200fשלום\u200e\u061c",
	}

	for _, text := range texts {
		if _, err := Check([]byte(text)); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		if err := CheckEncoding([]byte(text), []byte(text)); err != nil {
			t.Errorf("%q as UTF-8: %v", text, err)
		}
	}
}

func TestUTF16CannotSmuggleControlBytes(t *testing.T) {
	allowed := map[string]bool{
		"José": true, "می\u200cخواهم": true, "Иван": true, "😀": true,

		"\u620d": false, "\u0d62": false, // carriage return
		"\u620a": false, "\u6208": false, "\u5b1b": false, // newline, backspace and escape
		"\u9bc2\uc29b": false, // U+009B in UTF-8
	}

	for label, want := range allowed {
		text := "a," + label + ",b\r\n"
		var little, big []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			little = append(little, byte(unit), byte(unit>>8))
			big = append(big, byte(unit>>8), byte(unit))
		}

		for _, file := range [][]byte{little, big} {
			if err := CheckEncoding(file, []byte(text)); (err == nil) != want {
				t.Errorf("%q: got %v, want allowed = %t", file, err, want)
			}
		}
	}
}

func TestPrintableReplacesOnlyWhatCanMislead(t *testing.T) {
	for _, text := range []string{"", "a  b", "José €", "می\u200cخواهم", "👩\u200d💻", "❤\ufe0f\u200d🔥", "അവന്\u200d"} {
		if got := Printable(text); got != text {
			t.Errorf("Printable(%+q) = %+q, want no change", text, got)
		}
	}

	shown := map[string]string{
		"a\tb\r\nc\u00a0d\u2028":   "a b  c d ",
		"\x00\x1b[2J\u009b\x7f":    "��[2J��",
		"é\u202eé\u2066é\u200f":    "é�é�é�",
		"é\u200bé\ufeff\U000e0067": "é�é��",
		"\xff\xc2":                 "��",
		"\u200dab\u200cc":          "�ab�c",
		"é\u200d\u200d\u200d":      "é\u200d��",
	}
	for text, want := range shown {
		if got := Printable(text); got != want {
			t.Errorf("Printable(%+q) = %+q, want %+q", text, got, want)
		}
	}
}

func TestClipKeepsWithinItsLimit(t *testing.T) {
	clipped := map[string]string{
		"12345678":     "12345678",
		"123456789":    "12345...",
		"ééééé":        "éé...",
		"\x00\x00\x00": "�...", // replacements are longer
	}
	for text, want := range clipped {
		if got := Clip(text, 8); got != want {
			t.Errorf("Clip(%+q, 8) = %+q, want %+q", text, got, want)
		}
	}
}

package node

import "testing"

func TestPlainText(t *testing.T) {
	for name, file := range map[string]string{
		"plain":      "name = 'é'",
		"marked":     "\xef\xbb\xbfname = 'é'",
		"UTF-16, LE": "\xff\xfen\x00a\x00m\x00e\x00 \x00=\x00 \x00'\x00\xe9\x00'\x00",
		"UTF-16, BE": "\xfe\xff\x00n\x00a\x00m\x00e\x00 \x00=\x00 \x00'\x00\xe9\x00'",
	} {
		if got, err := PlainText([]byte(file)); err != nil || string(got) != "name = 'é'" {
			t.Errorf("%s: %q %v", name, got, err)
		}
	}
	for _, short := range []string{"", "a", "ab", "\xff"} {
		if got, err := PlainText([]byte(short)); err != nil || string(got) != short {
			t.Errorf("%q is read as %q, %v", short, got, err)
		}
	}
}

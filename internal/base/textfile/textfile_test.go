package textfile

import "testing"

func TestByteOrderMarksAreDecoded(t *testing.T) {
	for _, file := range []string{"a,1", "\xef\xbb\xbfa,1", "\xff\xfea\x00,\x001\x00", "\xfe\xff\x00a\x00,\x001"} {
		if got, err := Decode([]byte(file)); string(got) != "a,1" || err != nil {
			t.Errorf("Decode(%q) = %q, %v; want \"a,1\"", file, got, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Fuzz(func(t *testing.T, file []byte) {
		if text, _ := Decode(file); len(text) > 3*len(file) {
			t.Errorf("%d bytes decode to %d bytes, want at most three times as many", len(file), len(text))
		}
	})
}

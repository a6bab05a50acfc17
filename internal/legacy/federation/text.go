package federation

import (
	"unicode"
	"unicode/utf8"

	"github.com/frostfed/frostfed/internal/codec"
)

// maxText bounds every text for people, in bytes.
const maxText = 512

// text is for people. What any member writes, all can read: it is cut between characters, and those
// that do not print are replaced.
func text[T ~string](f *codec.Codec, v *T) {
	said := printable(string(*v))
	if codec.Bytes(f, 2, &said); f.Reading() {
		f.Check(said == printable(said))
		*v = T(said)
	}
}

func printable(text string) string {
	var out []byte
	for _, r := range text {
		if !readable(r) {
			r = '?'
		}
		if len(out)+utf8.RuneLen(r) > maxText {
			break
		}
		out = utf8.AppendRune(out, r)
	}
	return string(out)
}

// readable keeps from terminals and logs what controls them or reorders text, and
// bytes that are not UTF-8.
func readable(r rune) bool { return unicode.IsPrint(r) && r != utf8.RuneError }

package membership

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// isLine reports whether s has 1 to maxSize printable ASCII characters. Such a string is safe to show in a terminal.
func isLine(s string, maxSize int) bool {
	isUnprintable := func(r rune) bool { return r < ' ' || r > '~' }
	return s != "" && len(s) <= maxSize && !strings.ContainsFunc(s, isUnprintable)
}

// isWord is isLine for a string without spaces.
func isWord(s string, maxSize int) bool { return isLine(s, maxSize) && !strings.Contains(s, " ") }

// unwrapText returns the bytes of a text that consists of a prefix and unpadded base64url. It ignores white space,
// because mail and chat programs break long lines.
func unwrapText(text, prefix string, maxSize int) ([]byte, error) {
	body, ok := strings.CutPrefix(strings.Join(strings.Fields(text), ""), prefix)
	if !ok {
		return nil, fmt.Errorf("it must begin with %q", prefix)
	}
	if len(body) > base64.RawURLEncoding.EncodedLen(maxSize) {
		return nil, fmt.Errorf("it holds more than %d bytes", maxSize)
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(body)
	if err != nil {
		return nil, errors.New("the text is damaged or incomplete")
	}
	return raw, nil
}

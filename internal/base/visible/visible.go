// Package visible rejects or replaces text that a terminal or an editor could show differently from how a program reads
// it.
package visible

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// Printable makes text safe for one line of a terminal or log. White space becomes plain spaces, and invalid UTF-8,
// control characters and invisible ones become U+FFFD. It keeps a joiner that follows a non-ASCII character, because
// Persian and emoji need them.
//
// The result depends on Go's Unicode tables, so the log's rules must use module.IsPlainText instead.
func Printable(text string) string {
	canJoin := false
	return strings.Map(func(r rune) rune {
		joins := canJoin && unicode.Is(unicode.Join_Control, r)
		canJoin = r > unicode.MaxASCII && unicode.IsPrint(r)
		switch {
		case unicode.IsPrint(r) || joins:
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return unicode.ReplacementChar
	}, text)
}

// Clip is like [Printable], but returns at most limit bytes. It ends with "..." if it had to cut the text.
func Clip(text string, limit int) string {
	text = Printable(text)
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("...")], "") + "..."
}

// Check returns an error and its line number if UTF-8 text has a character that can hide or reorder other text. For
// example, whatever follows a carriage return overwrites the start of its line. Tabs and CRLF line endings are allowed.
func Check(text []byte) (line int, err error) {
	if bytes.HasPrefix(text, []byte("PK\x03\x04")) {
		return 1, hint.New("this is a workbook or another ZIP archive, not text", "save a workbook as CSV")
	}

	for content := range bytes.Lines(text) {
		line++
		for _, r := range string(bytes.Trim(content, "\r\n")) {
			if canDisguise(r) {
				return line, hint.Add(fmt.Errorf("the control character %U can hide or reorder other text", r),
					"remove it, and save the file as UTF-8 with LF or CRLF line endings")
			}
		}
	}
	return 0, nil
}

// canDisguise allows joiners and direction marks, which Persian and emoji need. They do no more than a letter can.
func canDisguise(r rune) bool {
	isSeparator := r == '\u2028' || r == '\u2029'
	setsDirection := r >= '\u202a' && unicode.Is(unicode.Bidi_Control, r) // embeddings, overrides and isolates
	return (unicode.IsControl(r) && r != '\t') || isSeparator || setsDirection
}

// CheckEncoding checks the file from which text was decoded. A terminal doesn't decode UTF-16, so it takes half of a
// character such as U+620D for a carriage return.
func CheckEncoding(file, text []byte) error {
	shown := bytes.Map(func(r rune) rune {
		if r <= unicode.MaxASCII && unicode.IsControl(r) && !strings.ContainsRune("\b\n\r\x1b", r) {
			return -1 // common in UTF-16, and can't overwrite anything
		}
		return r
	}, file)

	newline := []byte("\n")
	if _, err := Check(shown); err != nil || bytes.Count(shown, newline) != bytes.Count(text, newline) {
		return hint.Add(errors.New("a terminal would take some of its UTF-16 characters for control characters"),
			"save the file as UTF-8")
	}
	return nil
}

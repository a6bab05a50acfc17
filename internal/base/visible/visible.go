// Package visible rejects text that a terminal or an editor could show differently from how a program reads it.
package visible

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// Check returns an error and its line number if UTF-8 text has a character that can hide or reorder other text. For
// example, whatever follows a carriage return overwrites the start of its line. Tabs and CRLF line endings are allowed.
func Check(text []byte) (line int, err error) {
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

package node

import (
	"fmt"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/frostfed/frostfed/internal/durable"
)

// PlainText returns what a person's editor or spreadsheet wrote as UTF-8 without a byte order
// mark. Some programs put that mark before text, and some write UTF-16.
func PlainText(file []byte) ([]byte, error) {
	out, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), file)
	if err != nil {
		return nil, fmt.Errorf("text cannot be read: %w", err)
	}
	return out, nil
}

// readText reads a file that a person may have written.
func readText(path string, limit int64) ([]byte, error) {
	file, err := durable.Read(path, limit)
	if err != nil {
		return nil, err
	}
	return PlainText(file)
}

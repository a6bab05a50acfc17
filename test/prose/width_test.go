package prose

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// generatedPages take their lines from help texts and API comments.
var generatedPages = []string{"docs/run/cli.md", "docs/library/api.md"}

// TestPagesFitIn120Columns holds Markdown to the limit that the linter enforces for Go. Table rows and code blocks are
// exempt, because a line break would change their meaning.
func TestPagesFitIn120Columns(t *testing.T) {
	walk(t, func(path, source string) {
		if filepath.Ext(path) != ".md" || slices.Contains(generatedPages, path) {
			return
		}
		inCode := false
		for i, line := range strings.Split(source, "\n") {
			text := strings.TrimSpace(line)
			if strings.HasPrefix(text, "```") {
				inCode = !inCode
			}
			if width := utf8.RuneCountInString(line); width > 120 && !inCode && !strings.HasPrefix(text, "|") {
				t.Errorf("%s:%d: the line has %d columns, want at most 120", path, i+1, width)
			}
		}
	})
}

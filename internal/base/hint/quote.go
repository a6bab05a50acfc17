package hint

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w%+,./:@-]+$`)

// escaper escapes text for use between double quotes. Hints put commands in single quotes, and people paste those too,
// so an apostrophe has to be spelled without one. Otherwise it would end the quotation, and the rest would run.
var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`", "!", `"\!"`, "'", `$(printf "\47")`)

// Quote returns text as a single word for a Unix shell. Use it for any path or ID in a suggested command.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}

	// The CLI shows consecutive spaces as symbols, so separate them with quotes, which the shell removes.
	text = escaper.Replace(text)
	for strings.Contains(text, "  ") {
		text = strings.ReplaceAll(text, "  ", ` "" `)
	}
	return `"` + text + `"`
}

package config

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/textfile"
)

// Update applies change to the configuration file in dir, and returns the keys whose values changed. All other lines
// are preserved, including the operator's comments. Update doesn't validate the new values.
func Update(dir string, change func(*File)) ([]string, error) {
	path, err := filepath.EvalSymlinks(Path(dir)) // otherwise we'd replace the link and leave its target unchanged
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	original, err := textfile.Read(path, maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	before, _, err := decode(original)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrInvalid, Path(dir), err)
	}
	after := before
	change(&after)

	text := original
	old := before.Settings()
	var changed []string
	for i, s := range after.Settings() {
		isChanged := s.Text() != old[i].Text()
		if isChanged {
			changed = append(changed, s.Key)
		}
		// Never add a missing safeguard that the file already needed, since that would hide a truncated file.
		isNewlyNeeded := before.Network == "" && after.Network != "" && s.requiresFunds() && s.isAlwaysWritten()
		if isChanged || isNewlyNeeded {
			text = withSetting(text, s)
		}
	}
	if changed == nil {
		return nil, nil
	}

	// withSetting expects one line per dotted key, as Write produces, but the operator may have reformatted the file.
	if saved, _, err := decode(text); err != nil || !bytes.Equal(saved.Text(), after.Text()) {
		return nil, hint.Add(fmt.Errorf("cannot update %s automatically", Path(dir)),
			"edit %s in that file", strings.Join(changed, ", "))
	}
	if err := durable.Replace(path, text, 0o600); err != nil {
		return nil, fmt.Errorf("write configuration: %w", err)
	}
	return changed, nil
}

var sectionHeader = regexp.MustCompile(`(?m)^[ \t]*\[`)

// withSetting returns a copy of text in which the line for s is replaced, or added if there isn't one.
func withSetting(text []byte, s Setting) []byte {
	line := s.Key + " = " + s.Text()
	existing := regexp.MustCompile(`(?m)^[ \t]*["']?` + regexp.QuoteMeta(s.Key) + `["']?[ \t]*=[^\r\n]*`)
	if at := existing.FindIndex(text); at != nil {
		return slices.Concat(text[:at[0]], []byte(line), text[at[1]:])
	}

	entry := []byte("\n" + comment(s.Doc) + line + "\n")
	if sectionHeader.Match(text) {
		return slices.Concat(entry, text) // at the end, it would become part of the last section
	}
	return slices.Concat(text, entry)
}

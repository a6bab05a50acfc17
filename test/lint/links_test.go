// Package lint checks properties of the repository: the core is pure, imports go one way, links work, and the tests,
// files and channels mentioned in prose exist.
package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

const root = "../.."

// flat joins a file's lines, stripping comment markers.
func flat(source string) string {
	var text strings.Builder
	for line := range strings.Lines(source) {
		text.WriteString(strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), "//")) + " ")
	}
	return text.String()
}

// proseFiles lists the extensions of the files that can contain prose.
var proseFiles = []string{".md", ".go", ".proto", ".yml", ".yaml", ".js", ".txt", ".pml", ".py"}

// walk calls f for each file that can contain prose, with its path relative to the root.
func walk(t *testing.T, f func(path, source string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains([]string{".git", "dist", "third_party", "fuzz"}, d.Name()) { // not written by hand here
				return filepath.SkipDir
			}
			return nil
		}
		name := filepath.ToSlash(strings.TrimPrefix(path, root+string(filepath.Separator)))
		if !slices.Contains(proseFiles, filepath.Ext(name)) ||
			name == "test/lint/names_test.go" || name == "test/lint/links_test.go" {
			return nil
		}
		source, err := os.ReadFile(path)
		if err == nil {
			f(name, string(source))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	fence   = regexp.MustCompile("(?ms)^```.*?^```")
	// pointer matches a reference to the docs in a hint or comment: "see Restore in docs/operations/recover.md", or
	// the same with any verb and a quoted heading.
	pointer = regexp.MustCompile(
		`(?:(?:["']([A-Z][^"'\n]+)["']|[Ss]ee (?:step \d of )?([A-Z][\w ]*?)) in )?\b(docs/[\w/.-]+\.md)`)
	symbol = regexp.MustCompile(`[^\w\- ]`)
	// file matches the path of a source file in the docs, relative to the root.
	file = regexp.MustCompile("`((?:[\\w.-]+/)+[\\w-]+\\.(?:go|txt|proto|yml|yaml|pml|targets))`")
)

// anchors returns the anchors that GitHub generates for a page's headings, and those of its rules.
func anchors(t *testing.T, page string) (out []string) {
	t.Helper()
	source, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(string(source), ""), -1) {
		out = append(out, anchor(m[1]))
	}
	for _, m := range ruleHeading.FindAllStringSubmatch(string(source), -1) {
		out = append(out, m[1])
	}
	return out
}

func anchor(heading string) string {
	return strings.ReplaceAll(symbol.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// TestLinks follows links between pages, from code to the docs, and from the docs to source files.
func TestLinks(t *testing.T) {
	followed := 0
	sections := make(map[string][]string) // by page
	check := func(from, page, section string) {
		t.Helper()
		followed++
		if _, err := os.Stat(page); err != nil {
			t.Errorf("%s links to %s, which does not exist", from, page)
			return
		}
		if section != "" && sections[page] == nil {
			sections[page] = anchors(t, page)
		}
		if section != "" && !slices.Contains(sections[page], section) {
			t.Errorf("%s links to section %q of %s, which does not exist", from, section, page)
		}
	}
	walk(t, func(path, source string) {
		if filepath.Ext(path) != ".md" {
			if !strings.Contains(source, "docs/") {
				return
			}
			for _, m := range pointer.FindAllStringSubmatch(flat(source), -1) {
				check(path, filepath.Join(root, m[3]), anchor(m[1]+m[2]))
			}
			return
		}
		if strings.HasPrefix(path, "docs/") {
			for _, m := range file.FindAllStringSubmatch(source, -1) {
				check(path, filepath.Join(root, m[1]), "")
			}
		}
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(source, ""), -1) {
			page, section, _ := strings.Cut(m[1], "#")
			switch {
			case strings.Contains(page, ":") || (page == "" && section == ""):
			case page == "":
				check(path, filepath.Join(root, path), section)
			case strings.HasSuffix(page, "...") || !strings.ContainsAny(page, "./"): // an argument, as in H[tag](x)
			default:
				check(path, filepath.Join(root, filepath.Dir(path), page), section)
			}
		}
	})
	if followed < 200 {
		t.Errorf("found %d links, want at least 200", followed)
	}
}

// channel is the name of a protocol between members, as in "log/1".
var channel = regexp.MustCompile(`\b(echo|dkg|sign|log|federation|overlay|module)/\d+`)

// TestChannels checks that the docs only mention channels that exist in this version.
func TestChannels(t *testing.T) {
	known := append(protocols.Acknowledged(), protocols.Overlay)
	found := 0
	walk(t, func(path, source string) {
		if !strings.HasPrefix(path, "docs/") {
			return
		}
		for _, name := range channel.FindAllString(source, -1) {
			found++
			if !slices.Contains(known, protocols.Protocol(name)) {
				t.Errorf("%s: %s is not a channel of this version; see protocols/protocols.go", path, name)
			}
		}
	})
	if found < 20 {
		t.Errorf("found %d channel names in the docs, want at least 20", found)
	}
}

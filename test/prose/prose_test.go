// Package prose tests the repository's texts: docs, help, errors and comments. It finds unclear phrases, broken links,
// and names of tests, files and channels that do not exist.
package prose

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

const root = "../.."

// phrases lists expressions to avoid, each with a plainer alternative.
var phrases = []struct{ avoid, use string }{
	{"the own", "its own, or this member's"},
	{"for good", "permanently, final"},
	{"besides", "also, apart from"},
	{"put out", "expel, remove"},
	{"puts out", "expels, removes"},
	{"say again", "resend, repeat"},
	{"says again", "resends, repeats"},
	{"said again", "resent, repeated"},
	{"that acts", "current, as in the current committee"},
	{"any more", "no longer"},
	{"to who", "to whoever, to a member that"},
	{"for who", "for whoever, for a member that"},
	{"by who", "by whoever, by a member that"},
	{"leave word", "announce themselves"},
	{"leaves word", "announces itself"},
	{"go on by", "continue with"},
	{"goes on by", "continues with"},
	{"in good order", "gracefully"},
	{"can be had", "is available"},
}

// questions lists the words that may begin only a question. A statement should name its subject instead, as in "a
// member that restarted". "What" is checked only in Markdown.
var questions = []string{"Who ", "Whoever ", "Whom ", "What "}

// TestPhrases finds phrases to avoid.
func TestPhrases(t *testing.T) {
	read := 0
	walk(t, func(path, source string) {
		read++
		text, begins := flat(path, source)
		complain := func(at int, format string, args ...any) {
			t.Helper()
			t.Errorf("%s:%d: "+format, append([]any{path, sort.SearchInts(begins, at+1)}, args...)...)
		}
		lower := strings.ToLower(text)
		for _, p := range phrases {
			for _, at := range find(lower, p.avoid) {
				if !strings.HasPrefix(lower[at:], "for good reason") {
					complain(at, "avoid %q; write %s", p.avoid, p.use)
				}
			}
		}
		for _, word := range questions {
			if word == "What " && filepath.Ext(path) != ".md" {
				continue
			}
			for _, at := range find(text, word) {
				if end := strings.IndexAny(text[at:], ".?!"); end < 0 || text[at+end] != '?' {
					complain(at, "a sentence begins with %q but is not a question; begin with its subject",
						strings.TrimSpace(word))
				}
			}
		}
	})
	if read < 500 {
		t.Errorf("read %d files, want at least 500", read)
	}
}

// find returns the offsets at which a phrase occurs in a text as whole words.
func find(text, phrase string) (out []int) {
	letter := func(i int) bool { return i >= 0 && i < len(text) && (text[i]|0x20 >= 'a' && text[i]|0x20 <= 'z') }
	for from := 0; ; {
		i := strings.Index(text[from:], phrase)
		if i < 0 {
			return out
		}
		from += i + len(phrase)
		if !letter(from-len(phrase)-1) && (strings.HasSuffix(phrase, " ") || !letter(from)) {
			out = append(out, from-len(phrase))
		}
	}
}

// flat joins the lines of a file without their comment markers, and returns the offset at which each line begins. It
// leaves out headings, which may begin with a question word.
func flat(path, source string) (string, []int) {
	var text strings.Builder
	var begins []int
	for line := range strings.Lines(source) {
		begins = append(begins, text.Len())
		line = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), "//"))
		if strings.HasPrefix(line, "#") && filepath.Ext(path) != ".txt" {
			line = ""
		}
		text.WriteString(line + " ")
	}
	return text.String(), begins
}

// walk calls f for each file that can hold prose, with its path relative to the root.
func walk(t *testing.T, f func(path, source string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains([]string{".git", "dist", "lib", "fuzz"}, d.Name()) { // not written by hand here
				return filepath.SkipDir
			}
			return nil
		}
		name := filepath.ToSlash(strings.TrimPrefix(path, root+string(filepath.Separator)))
		if !slices.Contains([]string{".md", ".go", ".proto", ".yml", ".yaml", ".js", ".txt"}, filepath.Ext(name)) ||
			strings.HasPrefix(name, "test/prose/") {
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
	// pointer matches a reference to the docs in a hint or comment: "see Restore in docs/run/recover.md".
	pointer = regexp.MustCompile(`(?:[Ss]ee (?:"([^"\n]+)"|([A-Z][\w ]*?)) in )?\b(docs/[\w/.-]+\.md)`)
	symbol  = regexp.MustCompile(`[^\w\- ]`)
	// file matches the path of a source file in the docs, relative to the root.
	file = regexp.MustCompile("`((?:[\\w.-]+/)+[\\w-]+\\.(?:go|txt|proto|yml|yaml|pml|targets))`")
)

// anchors returns the anchors that GitHub generates for the headings of a page.
func anchors(t *testing.T, page string) (out []string) {
	t.Helper()
	source, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(string(source), ""), -1) {
		out = append(out, anchor(m[1]))
	}
	return out
}

func anchor(heading string) string {
	return strings.ReplaceAll(symbol.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// TestLinks follows links between pages, from code to the docs, and from the docs to files of code.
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
			t.Errorf("%s links to the section %q of %s, which does not exist", from, section, page)
		}
	}
	walk(t, func(path, source string) {
		if filepath.Ext(path) != ".md" {
			if !strings.Contains(source, "docs/") {
				return
			}
			text, _ := flat(path, source)
			for _, m := range pointer.FindAllStringSubmatch(text, -1) {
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
			case strings.Contains(page, ":") || page == "" && section == "":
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

// channel is the name of a protocol between members, as in "log/3".
var channel = regexp.MustCompile(`\b(echo|dkg|sign|log|treasury|federation|overlay)/\d+`)

// TestChannels checks that the docs name only the channels of this version.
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
		t.Errorf("found %d names of channels in the docs, want at least 20", found)
	}
}

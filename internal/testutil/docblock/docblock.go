// Package docblock keeps generated blocks in the docs up to date. A block is the text between two comments, which are
// invisible when the page is rendered:
//
//	<!-- begin NAME -->
//	…
//	<!-- end NAME -->
package docblock

import (
	"os"
	"strings"
	"testing"
)

// Read returns a block from a page, without the comments.
func Read(t *testing.T, page, name string) string {
	t.Helper()
	_, block, _ := cut(t, page, name)
	return block
}

// Check compares the block with want, or writes want into the page if update is true.
func Check(t *testing.T, page, name, want string, update bool) {
	t.Helper()
	before, got, after := cut(t, page, name)
	want = strings.TrimSpace(want)
	if got == want {
		return
	}
	if update {
		if err := os.WriteFile(page, []byte(before+"\n"+want+"\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Errorf("block %q of %s is out of date; run the test with -update to rewrite it. Want:\n%s\nGot:\n%s",
		name, page, want, got)
}

func cut(t *testing.T, page, name string) (before, block, after string) {
	t.Helper()
	body, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- begin "+name+" -->", "<!-- end "+name+" -->"
	i, j := strings.Index(string(body), begin), strings.Index(string(body), end)
	if i < 0 || j < i {
		t.Fatalf("%s has no block %q", page, name)
	}
	i += len(begin)
	return string(body[:i]), strings.TrimSpace(string(body[i:j])), string(body[j:])
}

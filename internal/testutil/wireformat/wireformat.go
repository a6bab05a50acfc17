// Package wireformat checks that message wire formats don't change by accident. Members running different releases
// share channels, and would treat each other as faulty if a format differed.
package wireformat

import (
	"encoding/hex"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

var write = flag.Bool("update", false, "write testdata/wire.txt for new messages or channels")

// CheckGolden compares encoded messages, one of each type, with the package's testdata/wire.txt, or with wire-NAME.txt
// in a subtest called NAME. An encoding may only change if all channels that carry it are renamed too.
func CheckGolden(t *testing.T, messages [][]byte, channels ...protocols.Protocol) {
	t.Helper()
	var names, encodings strings.Builder
	for _, c := range channels {
		names.WriteString(string(c) + " ")
	}
	for _, m := range messages {
		encodings.WriteString(hex.EncodeToString(m) + "\n")
	}

	path := filepath.Join("testdata", "wire.txt")
	if _, part, ok := strings.Cut(t.Name(), "/"); ok {
		path = filepath.Join("testdata", "wire-"+part+".txt")
	}
	text := strings.TrimSpace(names.String()) + "\n" + encodings.String()
	stored, err := os.ReadFile(path)
	if string(stored) == text {
		return
	}

	old, before, _ := strings.Cut(string(stored), "\n")
	for _, c := range channels {
		if before != encodings.String() && slices.Contains(strings.Fields(old), string(c)) {
			t.Fatalf("the encoding of the messages of %s has changed: "+
				"keep it, and add a new kind as docs/development/releasing.md describes", c)
		}
	}

	if !*write {
		t.Fatalf("%s does not match the current channels (%v): run the test with -update", path, err)
	}
	if err := os.MkdirAll("testdata", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Known fails the test for each channel that doesn't appear in any golden file. root is the repository path.
func Known(t *testing.T, root string, channels ...protocols.Protocol) {
	t.Helper()
	var known []string
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		match, _ := filepath.Match("wire*.txt", filepath.Base(path))
		if err != nil || !match || filepath.Base(filepath.Dir(path)) != "testdata" {
			return err
		}
		stored, err := os.ReadFile(path)
		names, _, _ := strings.Cut(string(stored), "\n")
		known = append(known, strings.Fields(names)...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range channels {
		if !slices.Contains(known, string(c)) {
			t.Errorf("no encodings of the messages of %s are stored: "+
				"call wireformat.CheckGolden in a test of the package that encodes them", c)
		}
	}
}

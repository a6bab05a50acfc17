package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

const module = "github.com/frostfed/frostfed/"

// The core must be pure, because the simulator can only test a member's real behavior if no state machine has its own
// clock, goroutine or disk. The layer table lists the pure directories.
var (
	impureImports = []string{
		"time", "os", "net", "sync", "context", "log", "math/rand", "crypto/rand", "unsafe", "runtime",
		"github.com/libp2p", "go.etcd.io",
	}
)

// A lock around a library that shares state between calls doesn't affect results, and neither does a value computed
// once.
var impureButNeeded = map[string]string{"crypto/rfc9591": "sync", "bitcoin": "sync"}

// testDirs contains the tests, the simulator and their helpers.
var testDirs = []string{"test", "internal/sim", "internal/testutil"}

func isBelow(path string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return path == p || strings.HasPrefix(path, p+"/") })
}

// sources calls visit for each non-test Go file in the module, with its directory relative to the root.
func sources(t *testing.T, visit func(dir string, set *token.FileSet, file *ast.File)) {
	t.Helper()
	files, err := parseSources()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		visit(f.dir, fileSet, f.File)
	}
}

type sourceFile struct {
	*ast.File
	dir string
}

var fileSet = token.NewFileSet()

var parseSources = sync.OnceValues(func() (files []sourceFile, err error) {
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		rel, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(fileSet, path, nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, sourceFile{file, filepath.ToSlash(rel)})
		return nil
	})
	return files, err
})

func imports(file *ast.File) []string {
	var out []string
	for _, spec := range file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		out = append(out, path)
	}
	return out
}

func TestCoreIsPure(t *testing.T) {
	checked := 0
	sources(t, func(dir string, set *token.FileSet, file *ast.File) {
		if !layerOf(dir).pure {
			return
		}
		checked++
		for _, path := range imports(file) {
			if isBelow(path, impureImports) && path != impureButNeeded[dir] {
				t.Errorf("%s imports %s, want no I/O, clock or randomness", set.Position(file.Pos()).Filename, path)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			what := ""
			switch n.(type) {
			case *ast.GoStmt:
				what = "a go statement"
			case *ast.SelectStmt:
				what = "a select statement"
			case *ast.ChanType:
				what = "a channel"
			case *ast.SendStmt:
				what = "a channel send"
			}
			if what != "" {
				t.Errorf("%s contains %s, want no concurrency", set.Position(n.Pos()), what)
			}
			return true
		})
	})
	if checked < 10 {
		t.Errorf("only %d files checked: the walk is broken", checked)
	}
}

// Only the demos, the simulator and tests may contain Byzantine behavior. Code that a real signer runs must not.
func TestOnlyDemonstrationsImportCheats(t *testing.T) {
	cheats := []string{"internal/cheat", "crypto/cryptotest"}
	found := 0
	sources(t, func(dir string, set *token.FileSet, file *ast.File) {
		for _, path := range imports(file) {
			target := strings.TrimPrefix(path, module)
			allowed := true
			switch {
			case slices.Contains(cheats, target):
				found++
				allowed = isBelow(dir, []string{"cmd/node/internal/demo"}) || isBelow(dir, testDirs) ||
					isBelow(dir, cheats) || dir == "crypto/internal/memcheck/cases"
			case target == "cmd/node/internal/demo":
				allowed = dir == "cmd/node/internal/commands" || dir == "cmd/node/internal/local"
			}
			if !allowed {
				t.Errorf("%s must not import %s", set.Position(file.Pos()).Filename, path)
			}
		}
	})
	if found == 0 {
		t.Error("no package imports the cheats, so the test is looking for the wrong packages")
	}
}

// The demos are frostfed commands, but must not be part of a release binary.
func TestReleasesHaveNoAttacks(t *testing.T) {
	level.Need(t, level.CI)
	packages := func(tags string) []string {
		out, err := exec.Command("go", "list", "-deps", "-tags="+tags, root+"/cmd/node").Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(out))
	}
	all, release := packages(""), packages("release")
	for _, name := range []string{"cmd/node/internal/demo", "internal/cheat", "frostfedtest",
		"cmd/node/internal/local", "crypto/cryptotest", "bitcoin/chain/regtest"} {
		if !slices.Contains(all, module+name) {
			t.Errorf("the demos do not use %s, so the test is looking for the wrong packages", name)
		}
		if slices.Contains(release, module+name) {
			t.Errorf("a release contains %s", name)
		}
	}
}

package lint

import (
	"flag"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const erasureList = "testdata/erasures.txt"

var update = flag.Bool("update", false, "rewrite "+erasureList)

// secretHolders are the directories where a plain call to clear counts as an erasure. Elsewhere it empties a map.
var secretHolders = []string{
	"cmd/node/internal/cli", "cmd/node/internal/daemon", "crypto", "internal/member/datadir", "internal/modules/keys",
	"internal/rescue", "protocols/frost", "internal/protocols/sealed", "internal/recovery",
}

var wipeFunction = regexp.MustCompile(`(^|\.)(wipe|Wipe|Zero)$`)

// TestNoErasureIsLost compares the statements that erase secrets with a recorded list. Most of them erase a local
// variable, which a test can't observe. The list makes removing one visible to the author and the reviewer.
func TestNoErasureIsLost(t *testing.T) {
	var got []string
	sources(t, func(dir string, _ *token.FileSet, file *ast.File) {
		for _, decl := range file.Decls {
			if function, ok := decl.(*ast.FuncDecl); ok && !isBelow(dir, testDirs) {
				got = append(got, erasuresIn(dir, function)...)
			}
		}
	})
	slices.Sort(got)
	if *update {
		if err := os.WriteFile(erasureList, []byte(strings.Join(got, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	for want := range strings.Lines(readText(t, "test/lint/"+erasureList)) {
		i := slices.Index(got, want)
		if i < 0 {
			t.Errorf("this erasure is gone: %s", want)
			continue
		}
		got = slices.Delete(got, i, i+1)
	}
	for _, added := range got {
		t.Errorf("this erasure is not listed: %s", added)
	}
	if t.Failed() {
		t.Log("If every secret is still erased, run: go test ./test/lint -run Erasure -update")
	}
}

// erasuresIn returns one line for each statement in a function that erases a secret.
func erasuresIn(dir string, function *ast.FuncDecl) []string {
	var lines []string
	var deferred *ast.CallExpr
	ast.Inspect(function, func(node ast.Node) bool {
		if statement, ok := node.(*ast.DeferStmt); ok {
			deferred = statement.Call
		}
		call, ok := node.(*ast.CallExpr)
		if !ok {
			return true
		}

		text := types.ExprString(call)
		if call == deferred {
			text = "defer " + text
		}
		callee := types.ExprString(call.Fun)
		clearsSecret := callee == "clear" && (call == deferred || isBelow(dir, secretHolders))
		if clearsSecret || wipeFunction.MatchString(callee) {
			lines = append(lines, fmt.Sprintf("%s %s: %s\n", dir, function.Name, text))
		}
		return true
	})
	return lines
}

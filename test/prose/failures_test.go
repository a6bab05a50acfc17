package prose

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

var (
	formatVerb   = regexp.MustCompile(`%[-+# 0-9.*\[\]]*[a-zA-Z%]`)
	numberedTest = regexp.MustCompile(`^TestM\d`)
)

// TestFailureMessagesHaveWords checks that a failed test can be understood from its output: its name is not just a
// number, and its message has more than format verbs.
func TestFailureMessagesHaveWords(t *testing.T) {
	formats := 0
	walk(t, func(path, source string) {
		if !strings.HasSuffix(path, "_test.go") {
			return
		}
		files := token.NewFileSet()
		parsed, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
		if err != nil {
			t.Errorf("parsing a test file: %v", err)
			return
		}
		for node := range ast.Preorder(parsed) {
			if f, ok := node.(*ast.FuncDecl); ok && numberedTest.MatchString(f.Name.Name) {
				t.Errorf("%s: %s is named after a number: name it after what it shows", files.Position(f.Pos()), f.Name)
			}
			format, ok := failureFormat(node)
			if !ok {
				continue
			}
			formats++
			if !strings.ContainsFunc(formatVerb.ReplaceAllString(format, ""), unicode.IsLetter) {
				t.Errorf("%s: %q has no words: say what the test did, got and wanted",
					files.Position(node.Pos()), format)
			}
		}
	})
	if formats < 1000 {
		t.Errorf("found %d failure messages, want at least 1000", formats)
	}
}

// failureFormat returns the format of a call of Errorf or Fatalf, if it is a literal. fmt.Errorf does not count.
func failureFormat(node ast.Node) (string, bool) {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return "", false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name != "Errorf" && method.Sel.Name != "Fatalf" {
		return "", false
	}
	if receiver, ok := method.X.(*ast.Ident); ok && receiver.Name == "fmt" {
		return "", false
	}
	literal, ok := call.Args[0].(*ast.BasicLit)
	if !ok {
		return "", false
	}
	format, err := strconv.Unquote(literal.Value)
	return format, err == nil
}

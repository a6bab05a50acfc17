//go:build legacy

package federation

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// No method leads back to itself by calls: what one part decides reaches the others through the queue.
// Machines are other packages, so their methods are exported; all else is told by name alone.
func TestNoKnots(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	calls := make(map[string][]string)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Body == nil || f.Recv == nil {
				continue
			}
			ast.Inspect(f.Body, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok {
					if s, ok := call.Fun.(*ast.SelectorExpr); ok && !s.Sel.IsExported() {
						calls[f.Name.Name] = append(calls[f.Name.Name], s.Sel.Name)
					}
				}
				return true
			})
		}
	}
	done := make(map[string]bool)
	var visit func(name string, path []string)
	visit = func(name string, path []string) {
		if i := slices.Index(path, name); i >= 0 {
			t.Errorf("a knot: %s", strings.Join(append(path[i:], name), " -> "))
			return
		}
		if done[name] || calls[name] == nil {
			return
		}
		path = append(slices.Clone(path), name)
		for _, next := range calls[name] {
			visit(next, path)
		}
		done[name] = true
	}
	for name := range calls {
		visit(name, nil)
	}
}

package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/types"
	"io"
	"regexp"
	"strings"
)

// fingerprint hashes the declaration's syntax, apart from comments, layout and the texts of errors. For a constant, it
// hashes the value, since iota can change that from elsewhere.
func (d *declaration) fingerprint() string {
	hash := sha256.New()
	if c, ok := d.object.(*types.Const); ok {
		fmt.Fprint(hash, c.Type(), c.Val().ExactString())
	} else {
		d.writeSyntax(hash)
	}
	return fmt.Sprintf("%.4x", hash.Sum(nil))
}

func (d *declaration) writeSyntax(w io.Writer) {
	var errorText ast.Node
	ast.Inspect(d.node, func(node ast.Node) bool {
		if _, isComment := node.(*ast.CommentGroup); isComment {
			return false
		}
		if node != nil && node == errorText {
			fmt.Fprint(w, wrappedArguments(types.ExprString(errorText.(ast.Expr))))
			return false
		}

		if call, ok := node.(*ast.CallExpr); ok && isErrorConstructor(call) {
			errorText = call.Args[0]
		}
		fmt.Fprintf(w, "%T %v;", node, d.details(node)) // The node is nil at the end of its parent.
		return true
	})
}

var formatVerb = regexp.MustCompile(`%[^a-zA-Z%]*[a-zA-Z]`)

// wrappedArguments returns the indexes of the arguments that a format wraps, because they affect errors.Is.
func wrappedArguments(format string) []int {
	var indexes []int
	for i, verb := range formatVerb.FindAllString(strings.ReplaceAll(format, "%%", ""), -1) {
		if strings.HasSuffix(verb, "w") {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func isErrorConstructor(call *ast.CallExpr) bool {
	name := types.ExprString(call.Fun)
	return name == "errors.New" || name == "fmt.Errorf"
}

// details returns whatever a node's type and children don't say about it.
func (d *declaration) details(node ast.Node) any {
	switch n := node.(type) {
	case *ast.Ident:
		if imported, ok := d.pkg.TypesInfo.Uses[n].(*types.PkgName); ok {
			return imported.Imported().Path()
		}
		return n.Name
	case *ast.BasicLit:
		return n.Value
	case *ast.BinaryExpr:
		return n.Op
	case *ast.UnaryExpr:
		return n.Op
	case *ast.AssignStmt:
		return n.Tok
	case *ast.IncDecStmt:
		return n.Tok
	case *ast.BranchStmt:
		return n.Tok
	case *ast.RangeStmt:
		return n.Tok
	case *ast.CallExpr:
		return n.Ellipsis.IsValid()
	case *ast.SliceExpr:
		return []bool{n.Low != nil, n.High != nil}
	case *ast.ForStmt:
		return []bool{n.Init != nil, n.Post != nil}
	}
	return nil
}

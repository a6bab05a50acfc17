package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// A program holds the compiled stable packages and their dependencies.
type program struct {
	types.Importer
	stable []string // import paths, sorted

	// own is the set of the main module's import paths, excluding generated code.
	own map[string]bool
}

// loadGo compiles the stable packages, and adds their experimental names to marked.
func loadGo(patterns []string, marked experimental) (*program, error) {
	out, err := output("go", append([]string{"list", "-export", "-deps", "-json"}, patterns...)...)
	if err != nil {
		return nil, err
	}

	exports := map[string]string{} // export data file for each import path
	lookup := func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, errors.New("no stable package depends on it any more")
		}
		return os.Open(exports[path])
	}
	p := &program{Importer: importer.ForCompiler(token.NewFileSet(), "gc", lookup), own: map[string]bool{}}

	decoder := json.NewDecoder(bytes.NewReader(out))
	for decoder.More() {
		var pkg struct {
			ImportPath, Name, Dir, Export string
			GoFiles                       []string
			DepOnly                       bool
			Module                        struct{ Main bool }
		}
		if err := decoder.Decode(&pkg); err != nil {
			return nil, err
		}

		exports[pkg.ImportPath] = pkg.Export
		if pkg.Module.Main && !strings.Contains(pkg.ImportPath, "/api/v1") {
			p.own[pkg.ImportPath] = true
		}
		if !pkg.DepOnly {
			p.stable = append(p.stable, pkg.ImportPath)
		} else if !p.own[pkg.ImportPath] {
			continue
		}

		// Stable packages expose a few types from our other packages, so those can have experimental names too.
		for _, name := range pkg.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(pkg.Dir, name), nil, parser.ParseComments)
			if err != nil {
				return nil, err
			}
			marked.noteGo(pkg.Name+".", file)
		}
	}

	slices.Sort(p.stable)
	return p, nil
}

// noteGo calls note for the declarations under root, using names such as "frostfed.Card.Owner".
func (e experimental) noteGo(prefix string, root ast.Node) {
	var group string // the comment of the enclosing const, type or var
	ast.Inspect(root, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.GenDecl:
			group = n.Doc.Text()
			return true
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				name = baseName(n.Recv.List[0].Type) + "." + name
			}
			e.note(prefix+name, n.Doc.Text())
		case *ast.TypeSpec:
			e.note(prefix+n.Name.Name, group+n.Doc.Text())
			e.noteGo(prefix+n.Name.Name+".", n.Type)
		case *ast.ValueSpec:
			for _, name := range n.Names {
				e.note(prefix+name.Name, group+n.Doc.Text()+n.Comment.Text())
			}
		case *ast.Field:
			if n.Names == nil {
				e.note(prefix+baseName(n.Type), n.Doc.Text()+n.Comment.Text())
			}
			for _, name := range n.Names {
				e.note(prefix+name.Name, n.Doc.Text()+n.Comment.Text())
			}
		default:
			return true
		}
		return false
	})
}

// baseName returns the T of *T or pkg.T.
func baseName(typ ast.Expr) string {
	text := types.ExprString(typ)
	return text[strings.LastIndexAny(text, "*.")+1:]
}

// compare returns the incompatible changes between the baseline and the output of extractGo.
func (p *program) compare(extract []byte) error {
	before, errBefore := p.typeCheck(goBaseline, nil)
	after, errAfter := p.typeCheck("the extract of the Go API", extract)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}

	var errs []error
	for _, change := range apidiff.Changes(before, after).Changes {
		if !change.Compatible {
			errs = append(errs, fmt.Errorf("apidiff: %s", change.Message))
		}
	}
	return errors.Join(errs...)
}

// typeCheck returns the package in source, or in the named file if source is nil.
func (p *program) typeCheck(name string, source any) (*types.Package, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, 0)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: p, IgnoreFuncBodies: true}
	return config.Check("stable", files, []*ast.File{file}, nil)
}

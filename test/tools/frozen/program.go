package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// A program holds the top-level declarations in some of the module's packages.
type program struct {
	byObject map[types.Object]*declaration
	byName   map[string]*declaration
}

// A declaration is a function, method, type, variable or constant.
type declaration struct {
	name   string
	object types.Object
	node   ast.Node
	pkg    *packages.Package
}

func (d *declaration) position() string {
	p := d.pkg.Fset.Position(d.object.Pos())
	return fmt.Sprintf("%s:%d", strings.TrimPrefix(p.Filename, d.pkg.Module.Dir+string(filepath.Separator)), p.Line)
}

// load reads the packages that declare the names, and those that they import from this module. It fails if one of the
// names isn't declared.
func load(names []string) (*program, error) {
	var dirs []string
	for _, name := range names {
		dir, _, _ := strings.Cut(name, ".")
		dirs = append(dirs, "./"+dir)
	}
	graph := packages.NeedName | packages.NeedImports | packages.NeedModule
	pkgs, err := packages.Load(&packages.Config{Mode: graph | packages.NeedDeps}, dirs...)
	if err != nil {
		return nil, err
	}

	// Parsing only our own packages is much faster than asking for the syntax of all dependencies.
	var own []string
	for pkg := range packages.Postorder(pkgs) {
		if pkg.Module != nil && pkg.Module.Main {
			own = append(own, pkg.PkgPath)
		}
	}
	syntax := packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	pkgs, err = packages.Load(&packages.Config{Mode: graph | syntax}, own...)
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(pkgs) > 0 {
		return nil, errors.New("the code doesn't compile")
	}

	p := &program{byObject: make(map[types.Object]*declaration), byName: make(map[string]*declaration)}
	for _, pkg := range pkgs {
		for _, file := range pkg.Syntax {
			p.addFile(pkg, file)
		}
	}
	for _, name := range names {
		if p.byName[name] == nil {
			return nil, fmt.Errorf("%s is gone; if you renamed it, update test/tools/frozen/main.go", name)
		}
	}
	return p, nil
}

func (p *program) addFile(pkg *packages.Package, file *ast.File) {
	ast.Inspect(file, func(node ast.Node) bool {
		var ids []*ast.Ident
		switch n := node.(type) {
		case *ast.FuncDecl:
			ids = []*ast.Ident{n.Name}
		case *ast.TypeSpec:
			ids = []*ast.Ident{n.Name}
		case *ast.ValueSpec:
			ids = n.Names
		}

		for _, id := range ids {
			object := pkg.TypesInfo.Defs[id]
			d := &declaration{name: nameOf(pkg, object), object: object, node: node, pkg: pkg}
			p.byObject[object] = d
			p.byName[d.name] = d
		}
		return ids == nil // Local declarations are part of their function.
	})
}

func nameOf(pkg *packages.Package, object types.Object) string {
	owner := strings.TrimPrefix(pkg.PkgPath, pkg.Module.Path+"/")
	if f, ok := object.(*types.Func); ok && f.Signature().Recv() != nil {
		receiver := types.TypeString(f.Signature().Recv().Type(), func(*types.Package) string { return "" })
		receiver, _, _ = strings.Cut(strings.TrimPrefix(receiver, "*"), "[")
		owner += "." + receiver
	}
	return owner + "." + object.Name()
}

// implicitMethods are called by packages errors and fmt. Error isn't among them, because its text isn't frozen.
var implicitMethods = []string{"As", "Is", "String", "Unwrap"}

// reachable follows every use of a name, starting at the roots. A call through an interface reaches that method in
// every reached type that has all of the interface's methods.
func (p *program) reachable(roots []string) map[string]*declaration {
	w := &walk{program: p, reached: make(map[string]*declaration), calls: make(map[*types.Func]bool)}
	for _, name := range roots {
		w.visit(p.byName[name].object)
	}

	for before := 0; before < len(w.reached); {
		before = len(w.reached)
		for _, d := range slices.Collect(maps.Values(w.reached)) {
			if _, isType := d.object.(*types.TypeName); isType {
				w.visitMethods(d.object.Type())
			}
		}
	}
	return w.reached
}

type walk struct {
	*program
	reached map[string]*declaration
	calls   map[*types.Func]bool // the interface methods that reached code uses
}

func (w *walk) visit(object types.Object) {
	if f, ok := object.(*types.Func); ok {
		object = f.Origin()
		isBuiltIn := f.Pkg() == nil // error.Error
		if recv := f.Signature().Recv(); recv != nil && types.IsInterface(recv.Type()) && !isBuiltIn {
			w.calls[f] = true
		}
	}

	d := w.byObject[object]
	if d == nil || w.reached[d.name] != nil {
		return
	}
	w.reached[d.name] = d
	for node := range ast.Preorder(d.node) {
		if id, ok := node.(*ast.Ident); ok {
			w.visit(d.pkg.TypesInfo.Uses[id])
		}
	}
}

// visitMethods visits the methods of t that can be called through an interface.
func (w *walk) visitMethods(t types.Type) {
	methods := types.NewMethodSet(types.NewPointer(t))
	for _, name := range implicitMethods {
		if method := methods.Lookup(nil, name); method != nil {
			w.visit(method.Obj())
		}
	}

	for _, call := range slices.Collect(maps.Keys(w.calls)) {
		if hasAll(methods, call.Signature().Recv().Type().Underlying().(*types.Interface)) {
			w.visit(methods.Lookup(call.Pkg(), call.Name()).Obj())
		}
	}
}

// hasAll only compares the methods' names, because types.Implements doesn't work for generic types and constraints.
func hasAll(methods *types.MethodSet, wanted *types.Interface) bool {
	for method := range wanted.Methods() {
		if methods.Lookup(method.Pkg(), method.Name()) == nil {
			return false
		}
	}
	return true
}

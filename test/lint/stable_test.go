package lint

import (
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// promisePage is the only place that lists the stability tiers, and the types that stable packages take from others.
const promisePage = "docs/operations/upgrade.md"

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// promised returns the backquoted words in the second cell of a table row in promisePage.
func promised(t *testing.T, row string) (words []string) {
	t.Helper()
	_, rest, found := strings.Cut(readText(t, promisePage), "\n| "+row+" |")
	if !found {
		t.Fatalf("%s has no row %q", promisePage, row)
	}
	cell, _, _ := strings.Cut(rest, "|")
	for _, match := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(cell, -1) {
		words = append(words, match[1])
	}
	return words
}

func isInTier(t *testing.T, dir, tier string) bool {
	if dir == "." {
		dir = "frostfed"
	}
	return isBelow(dir, promised(t, tier))
}

func isInternal(dir string) bool { return strings.Contains("/"+dir+"/", "/internal/") }

func isPublic(dir string, file *ast.File) bool {
	return file.Name.Name != "main" && !isInternal(dir) && !isBelow(dir, []string{"test"})
}

func TestEachPublicPackageGivesItsTier(t *testing.T) {
	comments := make(map[string]string)
	sources(t, func(dir string, _ *token.FileSet, file *ast.File) {
		if isPublic(dir, file) {
			comments[dir] += file.Doc.Text()
		}
	})
	sentence := regexp.MustCompile(`This package is (?:a )?(stable|experimental|building block)`)
	for dir, comment := range comments {
		if found := sentence.FindAllStringSubmatch(comment, -1); len(found) != 1 {
			t.Errorf("the comment of %s must match %q once", dir, sentence)
		} else if !isInTier(t, dir, found[0][1]) {
			t.Errorf("%s says %q, but %s does not", dir, found[0][0], promisePage)
		}
	}
}

// loadPublic returns the public packages' types, by directory. It compiles any that aren't in the build cache.
func loadPublic(t *testing.T) map[string]*types.Package {
	packages := make(map[string]*types.Package)
	sources(t, func(dir string, _ *token.FileSet, file *ast.File) {
		if isPublic(dir, file) {
			packages[dir] = nil
		}
	})
	list := exec.Command("go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	list.Dir = root
	list.Stderr = t.Output()
	for dir := range packages {
		list.Args = append(list.Args, "./"+dir)
	}
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[name] = file
	}
	open := func(name string) (io.ReadCloser, error) { return os.Open(files[name]) }
	load := importer.ForCompiler(token.NewFileSet(), "gc", open)
	for dir := range packages {
		if packages[dir], err = load.Import(path.Join(module, dir)); err != nil {
			t.Fatal(err)
		}
	}
	return packages
}

// A surface collects the named types that a program can reach through exported names. It doesn't look inside types from
// other modules.
type surface struct {
	skip  func(name string) bool  // for names such as "frostfed.Config.Dir"
	found map[*types.Named]string // the name through which each type was first reached
}

func surfaceOf(pkg *types.Package, skip func(name string) bool) map[*types.Named]string {
	s := surface{skip, make(map[*types.Named]string)}
	for _, name := range pkg.Scope().Names() {
		s.addObject(pkg.Name(), pkg.Scope().Lookup(name))
	}
	return s.found
}

func (s surface) addObject(parent string, o types.Object) {
	if name := parent + "." + o.Name(); o.Exported() && !s.skip(name) {
		s.addType(name, o.Type())
	}
}

func (s surface) addType(name string, typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if typ.Obj().Pkg() == nil || s.found[typ] != "" {
			return
		}
		s.found[typ] = name
		for argument := range typ.TypeArgs().Types() {
			s.addType(name, argument)
		}
		if _, ours := dirOf(typ); ours {
			for method := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
				s.addObject(nameOf(typ), method.Obj())
			}
			s.addType(nameOf(typ), typ.Underlying())
		}
	case *types.Struct:
		for field := range typ.Fields() {
			s.addObject(name, field)
			if inner, ok := field.Type().Underlying().(*types.Struct); ok && field.Embedded() && !field.Exported() {
				s.addType(name, inner) // its exported fields are promoted
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			s.addObject(name, method)
		}
	case *types.Signature:
		s.addType(name, typ.Params())
		s.addType(name, typ.Results())
	case *types.Tuple:
		for v := range typ.Variables() {
			s.addType(name, v.Type())
		}
	case *types.Map:
		s.addType(name, typ.Key())
		s.addType(name, typ.Elem())
	case interface{ Elem() types.Type }:
		s.addType(name, typ.Elem())
	}
}

func nameOf(typ *types.Named) string { return typ.Obj().Pkg().Name() + "." + typ.Obj().Name() }

// dirOf returns the directory of a type in this module, or the import path of any other type.
func dirOf(typ *types.Named) (dir string, ours bool) {
	dir, ours = strings.CutPrefix(typ.Obj().Pkg().Path()+"/", module)
	return path.Clean(dir), ours
}

// A type that a stable package exposes is frozen with all its fields and methods, so the compatibility promise must
// list it.
func TestPromiseNamesTheTypesThatStablePackagesTakeFromOthers(t *testing.T) {
	level.Need(t, level.CI)
	experimental := strings.Split(readText(t, ".ci/api/experimental"), "\n")
	isExperimental := func(name string) bool { return slices.Contains(experimental, name) }
	generated := []string{"google.golang.org/protobuf", "connectrpc.com/connect"} // the promise covers these as a whole
	taken := make(map[string]string)
	for dir, pkg := range loadPublic(t) {
		if !isInTier(t, dir, "stable") {
			continue
		}
		for typ, through := range surfaceOf(pkg, isExperimental) {
			from, ours := dirOf(typ)
			switch {
			case ours && isInternal(from): // the next test covers these
			case ours && isInTier(t, from, "stable"):
			case !ours && !strings.Contains(from, "."): // the standard library
			case !isBelow(from, generated):
				taken[nameOf(typ)] = through
			}
		}
	}
	for _, name := range slices.Concat(promised(t, "this module"), promised(t, "other modules")) {
		if taken[name] == "" {
			t.Errorf("%s names %s, which no stable package exposes", promisePage, name)
		}
		delete(taken, name)
	}
	for _, name := range slices.Sorted(maps.Keys(taken)) {
		t.Errorf("%s exposes %s, which %s does not name", taken[name], name, promisePage)
	}
}

// A program can't name an internal type, and go doc doesn't show the fields behind an alias.
func TestPublicPackagesNeedNoInternalType(t *testing.T) {
	level.Need(t, level.CI)
	// Only this module calls the Layout functions, to write the values into its own formats. The errors and their
	// parts are aliases because the layers below the root create them, and their comments list the fields.
	exempt := regexp.MustCompile(`^(bond\.\w+\.Layout|bitcoin\.Layout[A-Z]\w*|` +
		`frostfed\.(UnknownOutcomeError|RefusedError|Refusal|RefusalCause|Cause[A-Z]\w*))$`)
	for dir, pkg := range loadPublic(t) {
		for typ, through := range surfaceOf(pkg, exempt.MatchString) {
			if from, ours := dirOf(typ); ours && isInternal(from) {
				t.Errorf("%s: %s exposes %v", dir, through, typ)
			}
		}
	}
}

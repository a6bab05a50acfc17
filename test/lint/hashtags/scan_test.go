package hashtags

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The scanner treats a string literal as a tag if any of these is true:
//
//   - It reaches a tag argument of a hash or key derivation function: directly, through constants and package
//     variables, or through string parameters of functions that pass it on.
//   - It begins like the tags of this project or of a BIP, or like the header of an encrypted file.
//   - It is the value of a constant or variable with the word "tag" in its name.
//
// It works on syntax alone, so that it covers the files of every build tag and needs no compilation.

// tagArguments lists the positions of arguments that take a tag. Functions are written as "package.Name" and methods as
// ".Name". The scanner finds the project's own wrappers around them.
var tagArguments = map[string][]int{
	"secp.NewTag":          {0},
	"chilldkg.newPurpose":  {0},
	"chainhash.TaggedHash": {0},
	"hkdf.Key":             {2, 3},
	"hkdf.New":             {2, 3},
	"hkdf.Extract":         {2},
	"hkdf.Expand":          {2},
	"hmac.New":             {1},
	"scrypt.Key":           {1},
	"sha256.Sum256":        {0},
	"sha512.Sum512":        {0},
	".HashToScalar":        {1},
	".DeriveScalar":        {0},
	".HashToGroup":         {1},
}

var (
	tagPrefix = regexp.MustCompile(`^(frostfed/.|frostfed \w+ \d+\n|BIP ?\d+/|BIP DKG/)`)
	tagName   = regexp.MustCompile(`(^tag|Tag)([A-Z]|$)`)
	version   = regexp.MustCompile(`/v\d+$`)
)

// A declaration is a function, a constant or a variable.
type declaration struct {
	dir, name string
	node      ast.Node        // the whole function, or the initial value
	imports   map[string]bool // the package names that its file imports
}

type scanner struct {
	declarations []*declaration
	values       map[[2]string][]*declaration // constants and variables, by directory and name
	arguments    map[string][]int             // tagArguments and their wrappers; our methods are "package..Name"
	followed     map[*declaration]bool
	found        map[string]bool
	grown        bool // whether a wrapper was added to arguments
}

// scan returns the sorted lines "dir name value" for the tags in the product's Go files.
func scan(files fs.FS) ([]string, error) {
	s := &scanner{
		values: map[[2]string][]*declaration{}, arguments: maps.Clone(tagArguments),
		followed: map[*declaration]bool{}, found: map[string]bool{},
	}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && !isProduct(name):
			return fs.SkipDir
		case entry.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err == nil {
			s.declare(path.Dir(name), file)
		}
		return err
	})
	for s.grown = true; s.grown; {
		s.grown = false
		for _, d := range s.declarations {
			s.inspect(d)
		}
	}
	return slices.Sorted(maps.Keys(s.found)), err
}

// isProduct excludes test support (such as testdata and chaintest), hidden directories, and unshipped programs.
func isProduct(dir string) bool {
	base := path.Base(dir)
	hidden := strings.HasPrefix(base, ".") && dir != "."
	support := base == "testdata" || (strings.HasSuffix(base, "test") && base != "regtest")
	unshipped := []string{"deploy", "docs", "examples", "internal/sim", "internal/testutil", "vendor"}
	return !hidden && !support && !slices.Contains(unshipped, dir)
}

func (s *scanner) declare(dir string, file *ast.File) {
	imports := map[string]bool{}
	for _, spec := range file.Imports {
		imports[path.Base(version.ReplaceAllString(strings.Trim(spec.Path.Value, `"`), ""))] = true
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			d := &declaration{dir: dir, name: node.Name.Name, node: node, imports: imports}
			s.declarations = append(s.declarations, d)
		case *ast.ValueSpec:
			for i, value := range node.Values {
				d := &declaration{dir: dir, name: node.Names[i].Name, node: value, imports: imports}
				s.declarations = append(s.declarations, d)
				s.values[[2]string{dir, d.name}] = append(s.values[[2]string{dir, d.name}], d)
			}
		}
		return true
	})
}

// inspect applies the three rules to one declaration.
func (s *scanner) inspect(d *declaration) {
	if _, isFunction := d.node.(*ast.FuncDecl); !isFunction && tagName.MatchString(d.name) {
		s.collect(d, d.node)
	}
	ast.Inspect(d.node, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.BasicLit:
			if text, ok := stringValue(node); ok && tagPrefix.MatchString(text) && !d.declaresLocally(node) {
				s.collect(d, node)
			}
		case *ast.CallExpr:
			for _, i := range s.tagPositions(d, node) {
				if i < len(node.Args) {
					s.collect(d, node.Args[i])
				}
			}
		}
		return true
	})
}

// declaresLocally reports whether the literal belongs to a constant or variable inside d, which is listed separately.
func (d *declaration) declaresLocally(literal ast.Node) bool {
	for node := range ast.Preorder(d.node) {
		if _, ok := node.(*ast.ValueSpec); ok && node.Pos() <= literal.Pos() && literal.End() <= node.End() {
			return true
		}
	}
	return false
}

func (s *scanner) tagPositions(d *declaration, call *ast.CallExpr) []int {
	pkg := path.Base(d.dir)
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return s.arguments[pkg+"."+f.Name]
	case *ast.SelectorExpr:
		if x, ok := f.X.(*ast.Ident); ok && d.imports[x.Name] {
			return s.arguments[x.Name+"."+f.Sel.Name]
		}
		return slices.Concat(s.arguments["."+f.Sel.Name], s.arguments[pkg+".."+f.Sel.Name])
	}
	return nil
}

// collect records the strings that make up a tag expression inside d.
func (s *scanner) collect(d *declaration, expression ast.Node) {
	record := func(value string) { s.found[fmt.Sprintf("%s %s %s", d.dir, d.name, value)] = true }
	ast.Inspect(expression, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.BasicLit:
			if text, ok := stringValue(node); ok {
				record(strconv.Quote(text))
			}
		case *ast.SelectorExpr:
			if x, ok := node.X.(*ast.Ident); ok && d.imports[x.Name] && strings.HasPrefix(node.Sel.Name, "Tag") {
				record(x.Name + "." + node.Sel.Name) // a library's constant
			}
			_, simple := node.X.(*ast.Ident)
			return !simple
		case *ast.Ident:
			if s.addWrapper(d, node.Name) {
				break
			}
			for _, value := range s.values[[2]string{d.dir, node.Name}] {
				if !s.followed[value] {
					s.followed[value] = true
					s.collect(value, value.node)
				}
			}
		}
		return true
	})
}

// addWrapper reports whether name is a string parameter of d. If so, that parameter takes a tag from now on.
func (s *scanner) addWrapper(d *declaration, name string) bool {
	function, ok := d.node.(*ast.FuncDecl)
	if !ok {
		return false
	}
	key := path.Base(d.dir) + "." + d.name
	if function.Recv != nil {
		key = path.Base(d.dir) + ".." + d.name
	}
	position := 0
	for _, field := range function.Type.Params.List {
		kind, _ := field.Type.(*ast.Ident)
		for _, parameter := range field.Names {
			if parameter.Name == name && kind != nil && kind.Name == "string" {
				if !slices.Contains(s.arguments[key], position) {
					s.arguments[key] = append(slices.Clone(s.arguments[key]), position)
					s.grown = true
				}
				return true
			}
			position++
		}
	}
	return false
}

func stringValue(literal *ast.BasicLit) (string, bool) {
	text, err := strconv.Unquote(literal.Value)
	return text, err == nil && literal.Kind == token.STRING
}

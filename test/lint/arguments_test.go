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
	"slices"
	"strings"
	"testing"
)

// A stack trace prints the first traceValues numbers in each call's arguments, except those that are nested traceDepth
// levels deep. See EmitArgInfo in the compiler.
const (
	traceValues = 10
	traceDepth  = 5
)

// secretDirs are the directories whose parameters and types may hold a secret in an array.
var secretDirs = append([]string{
	"internal/member/setup", "internal/protocols/channels", "internal/protocols/setupcode", "internal/server/access",
}, secretHolders...)

// publicNames are the names of parameters, fields and types that never hold a secret, in lowercase. The randomness in
// aux is always hashed with a secret key, and is useless without it.
var publicNames = strings.Fields(`
	aux auxrand bodyhash bondkey ceremony chaincode challenge committee context digest federation hash hostkey
	hostpubkey id keyid label plan psig public publicshare ref request session sessionid sig signature subject
	threshpk tweak`)

// publicArrays are public too, although their names could be a secret's.
var publicArrays = strings.Fields(`
	bip445.TweakCtx.base bip445.checkPolynomial.seed channels.Peer.Overlay chilldkg.purpose chilldkg.selfPad.nonce
	chilldkg.ecdhPad.nonce dkg.accusation.dealing rescue.Input.OutPoint rescue.UTXO.OutPoint rescue.list.recovery
	rescue.newNonce._ rescue.refundScript.owner reshare.VerifyAck.ack secp.Point.enc secp.Point.v secp.ReduceScalar.b
	setupcode.commit.nonce setupcode.entry.commitment setupcode.query.roster`)

// TestStackTracesOmitSecrets finds every array that a stack trace can print because it's passed by value, and requires
// it to be known as public.
func TestStackTracesOmitSecrets(t *testing.T) {
	printed := make(map[string]token.Position)
	for dir, info := range checkTypes(t) {
		for name, signature := range signatures(info) {
			var trace trace
			for _, param := range arguments(signature) {
				trace.print(param.Type(), path.Base(dir)+"."+name+"."+param.Name(), dir, 1)
			}
			for _, array := range trace.arrays {
				printed[array] = fileSet.Position(arguments(signature)[0].Pos())
			}
		}
	}

	for _, array := range slices.Sorted(maps.Keys(printed)) {
		name := strings.ToLower(strings.TrimPrefix(path.Ext(array), "."))
		if !slices.Contains(publicNames, name) && !slices.Contains(publicArrays, array) {
			t.Errorf("%v: a stack trace can print %s; pass a pointer, or list it as public", printed[array], array)
		}
	}
	for _, array := range publicArrays {
		if _, ok := printed[array]; !ok {
			t.Errorf("%s is listed as public, but no stack trace prints it", array)
		}
	}
}

// A trace works out what a stack trace prints for one call.
type trace struct {
	values int      // how many numbers and ellipses it has printed
	arrays []string // the arrays of numbers that it has started to print, if they're declared in secretDirs
}

// print adds an argument, or a part of one. name and dir identify the parameter, field or type that declares it.
func (tr *trace) print(typ types.Type, name, dir string, depth int) {
	if tr.values >= traceValues {
		return
	}
	if named, ok := types.Unalias(typ).(*types.Named); ok && named.Obj().Pkg() != nil {
		pkg := named.Obj().Pkg()
		if own, ok := strings.CutPrefix(pkg.Path(), module); ok { // a dependency's type says nothing about secrecy
			name = pkg.Name() + "." + named.Obj().Name()
			dir = own
		}
	}
	if depth >= traceDepth {
		tr.values++
		return
	}

	switch typ := typ.Underlying().(type) {
	case *types.Array:
		if _, ok := typ.Elem().Underlying().(*types.Basic); ok && isBelow(dir, secretDirs) {
			tr.arrays = append(tr.arrays, name)
		}
		for range min(typ.Len(), traceValues) {
			tr.print(typ.Elem(), name, dir, depth+1)
		}
	case *types.Struct:
		for field := range typ.Fields() {
			fieldName := name
			if strings.HasPrefix(field.Pkg().Path(), module) {
				fieldName += "." + field.Name()
			}
			tr.print(field.Type(), fieldName, dir, depth+1)
		}
	case *types.Slice:
		tr.values += 3
	default:
		tr.values++ // strings and interfaces take two, so this errs toward finding more
	}
}

// signatures yields the name and signature of each function. Function literals are named "func".
func signatures(info *types.Info) func(yield func(string, *types.Signature) bool) {
	return func(yield func(string, *types.Signature) bool) {
		for name, object := range info.Defs {
			if f, ok := object.(*types.Func); ok && !yield(name.Name, f.Signature()) {
				return
			}
		}
		for expr, value := range info.Types {
			if _, ok := expr.(*ast.FuncLit); ok && !yield("func", value.Type.(*types.Signature)) {
				return
			}
		}
	}
}

// arguments returns a function's receiver, if it has one, and its parameters.
func arguments(signature *types.Signature) []*types.Var {
	var all []*types.Var
	if receiver := signature.Recv(); receiver != nil {
		all = append(all, receiver)
	}
	return slices.AppendSeq(all, signature.Params().Variables())
}

// checkTypes type-checks the daemon's packages, and returns the results by directory. It compiles any that aren't in
// the build cache.
func checkTypes(t *testing.T) map[string]*types.Info {
	const format = `{{.ImportPath}}|{{.Export}}|{{join .GoFiles "|"}}`
	list := exec.Command("go", "list", "-deps", "-export", "-f", format, root+"/cmd/node")
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := make(map[string]string)
	built := make(map[string][]string)
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(strings.TrimSpace(line), "|")
		exports[fields[0]] = fields[1]
		built[fields[0]] = fields[2:]
	}

	packages := make(map[string][]*ast.File)
	sources(t, func(dir string, set *token.FileSet, file *ast.File) {
		if slices.Contains(built[path.Join(module, dir)], filepath.Base(set.Position(file.Pos()).Filename)) {
			packages[dir] = append(packages[dir], file)
		}
	})

	open := func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) }
	config := types.Config{Importer: importer.ForCompiler(token.NewFileSet(), "gc", open)}
	infos := make(map[string]*types.Info)
	for dir, files := range packages {
		infos[dir] = &types.Info{
			Defs:  make(map[*ast.Ident]types.Object),
			Types: make(map[ast.Expr]types.TypeAndValue),
		}
		if _, err := config.Check(path.Join(module, dir), fileSet, files, infos[dir]); err != nil {
			t.Fatal(err)
		}
	}
	return infos
}

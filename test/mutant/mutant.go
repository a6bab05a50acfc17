// Package mutant tests tests: it builds a test binary in which rules of the code can be broken by name, to see
// that a test notices. The switches are in that binary alone. The source that is released has none.
package mutant

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A Mutant is a rule that can be broken.
type Mutant struct {
	Name    string
	Patches []Patch
}

// A Patch replaces text that occurs exactly once in a file, whose path begins at the root of the module. Within a
// function it holds if the mutant is on. Elsewhere it always holds, and can only add what others need, as an import.
type Patch = struct{ File, From, To string }

// Build makes the binary of a package's tests, with all mutants in it, and returns its path in dir. The package is
// named by its path from root, the root of the module; tags are those of go build. Command runs it.
func Build(root, dir, pkg, tags string, mutants []Mutant) (string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	sources, err := Sources(root, mutants)
	if err != nil {
		return "", err
	}
	overlay := struct{ Replace map[string]string }{make(map[string]string)}
	for path, source := range sources {
		changed := filepath.Join(dir, strconv.Itoa(len(overlay.Replace))+".go")
		if err := os.WriteFile(changed, []byte(source), 0o600); err != nil {
			return "", err
		}
		overlay.Replace[path] = changed
	}
	raw, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	list, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutants.test")
	if err := os.WriteFile(list, raw, 0o600); err != nil {
		return "", err
	}
	build := exec.Command("go", "test", "-c", "-tags="+tags, "-overlay", list, "-o", binary, "./"+pkg)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build: %w\n%s", err, out)
	}
	return binary, nil
}

// Sources returns the changed files by path, or an error if a mutant no longer matches the code.
func Sources(root string, mutants []Mutant) (map[string]string, error) {
	sources := make(map[string]string)
	for _, m := range mutants {
		for _, p := range m.Patches {
			path := filepath.Join(root, p.File)
			raw, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			if n := strings.Count(string(raw), p.From); n != 1 {
				return nil, fmt.Errorf("%s has %d times what the mutant %q replaces: %q", p.File, n, m.Name, p.From)
			}
			if sources[path] != "" {
				continue
			}
			source, pkg, err := switches(string(raw), p.File, mutants)
			if err != nil {
				return nil, err
			}
			sources[path] = source
			sources[filepath.Join(filepath.Dir(path), "mutant_on.go")] = "package " + pkg + "\n\nimport \"os\"\n\nvar mutantOn = os.Getenv(\"MUTANT\")\n"
		}
	}
	return sources, nil
}

// switches begins each function that mutants change with their forms of its body. It also returns the package's name.
func switches(source, file string, mutants []Mutant) (changed, pkg string, err error) {
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, file, source, parser.SkipObjectResolution)
	if err != nil {
		return "", "", err
	}
	offset := func(p token.Pos) int { return files.Position(p).Offset }
	var out strings.Builder
	done := 0
	for _, decl := range tree.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		begin, body, end := offset(f.Pos()), offset(f.Body.Lbrace), offset(f.End())
		out.WriteString(patch(source[done:begin], file, mutants...))
		out.WriteString(source[begin : body+1])
		for _, m := range mutants {
			broken := patch(source[begin:end], file, m)
			if broken == source[begin:end] {
				continue
			}
			broken = broken[body-begin:]
			if f.Type.Results == nil {
				broken = strings.TrimSuffix(broken, "}") + "\nreturn }"
			}
			fmt.Fprintf(&out, "\nif mutantOn == %q %s\n", m.Name, broken)
		}
		out.WriteString(source[body+1 : end])
		done = end
	}
	out.WriteString(patch(source[done:], file, mutants...))
	return out.String(), tree.Name.Name, nil
}

func patch(source, file string, mutants ...Mutant) string {
	for _, m := range mutants {
		for _, p := range m.Patches {
			if p.File == file {
				source = strings.Replace(source, p.From, p.To, 1)
			}
		}
	}
	return source
}

// Command runs a binary of Build in the folder of its package, with one mutant on. Without a name none is.
func Command(binary, dir, name string, args ...string) *exec.Cmd {
	run := exec.Command(binary, args...)
	run.Dir, run.Env = dir, append(os.Environ(), "MUTANT="+name)
	return run
}

// Case is a mutant with one patch in a File of the tested package. The test named By must fail, and print With.
type Case = struct{ Name, By, With, File, From, To string }

// Try builds the tests of the package in the current folder, pkg below root, and has each case noticed.
func Try(t *testing.T, root, pkg string, cases []Case) {
	var all []Mutant
	for _, c := range cases {
		all = append(all, Mutant{Name: c.Name, Patches: []Patch{{File: pkg + "/" + c.File, From: c.From, To: c.To}}})
	}
	binary, err := Build(root, t.TempDir(), pkg, "", all)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			out, err := Command(binary, ".", c.Name, "-test.run=^"+c.By+"$", "-test.failfast").CombinedOutput()
			if err == nil || !strings.Contains(string(out), c.With) {
				t.Errorf("%s does not notice: %v\n%s", c.By, err, out)
			}
		})
	}
}

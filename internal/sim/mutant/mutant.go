// Package mutant provides mutation testing. It builds a test binary in which named bugs can be switched on, to check
// that a test detects each bug. The switches exist only in that binary, and not in the released source.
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

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// A Mutant is a named bug that can be switched on.
type Mutant struct {
	Name    string
	Patches []Patch
}

// A Patch replaces text that occurs exactly once in File, whose path is relative to the module root. A patch inside a
// function only applies while its mutant is on. A patch outside a function always applies, so it should only add
// declarations that other patches need, such as an import.
type Patch = struct{ File, From, To string }

// Build compiles the tests of pkg with all mutants into dir, and returns the path of the binary. pkg is relative to
// root, the module root, and tags are build tags. Use Command to run the binary.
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
	list := filepath.Join(dir, "overlay.json")
	binary := filepath.Join(dir, "mutants.test")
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
				return nil, fmt.Errorf("%s has %d matches for mutant %q, want one: %q", p.File, n, m.Name, p.From)
			}

			if sources[path] != "" {
				continue // The first visit inserted all of this file's mutants.
			}
			source, pkg, err := switches(string(raw), p.File, mutants)
			if err != nil {
				return nil, err
			}
			sources[path] = source
			sources[filepath.Join(filepath.Dir(path), "mutant_on.go")] = "package " + pkg + "\n\nimport \"os\"\n\n" +
				"var mutantOn = os.Getenv(\"MUTANT\")\n"
		}
	}
	return sources, nil
}

// switches inserts, at the start of each mutated function, a conditional copy of the body for each mutant. It also
// returns the package's name.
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

		begin := offset(f.Pos())
		body := offset(f.Body.Lbrace)
		end := offset(f.End())
		out.WriteString(patch(source[done:begin], file, mutants...))
		out.WriteString(source[begin : body+1])

		for _, m := range mutants {
			broken := patch(source[begin:end], file, m)
			if broken == source[begin:end] {
				continue
			}
			broken = broken[body-begin:]
			if f.Type.Results == nil {
				// The mutated copy must not fall through into the original body.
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

// Command returns a command that runs a binary from Build in dir, with the named mutant on. If name is empty, all
// mutants are off. The binary runs at level ci with fixed seeds, since the tests that gate a merge should notice the
// bug.
func Command(binary, dir, name string, args ...string) *exec.Cmd {
	run := exec.Command(binary, args...)
	run.Dir = dir
	run.Env = append(os.Environ(), "MUTANT="+name, level.CI.Env(), level.FixedSeedsEnv)
	return run
}

// A Case is a mutant with a single patch to File in the package under test. The test named By must fail and print With.
type Case = struct{ Name, By, With, File, From, To string }

// Try builds the tests of the package in the current directory, which is pkg relative to root, and checks that each
// case is detected.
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
				t.Errorf("%s didn't catch the mutant: %v\n%s", c.By, err, out)
			}
		})
	}
}

package server

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/test/testutil/docblock"
)

var update = flag.Bool("update", false, "write the reference in docs/library/api.md")

const protoPackage = "frostfed.v1."

// TestReferenceIsCurrent compares the page with the API. It takes the structure from the generated code and the
// comments from the .proto files, so it also fails if a declaration is in only one of the two.
func TestReferenceIsCurrent(t *testing.T) {
	r := &reference{t: t, comments: make(map[string]string)}
	paths, err := filepath.Glob("../../api/proto/frostfed/v1/*.proto")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		r.readComments(path)
	}

	r.service("Calls", pb.File_frostfed_v1_service_proto.Services().Get(0))
	r.printf("\n")
	r.service("Administration", pb.File_frostfed_v1_admin_proto.Services().Get(0))
	r.printf("\n## Types\n")
	for _, path := range paths {
		file, err := protoregistry.GlobalFiles.FindFileByPath("frostfed/v1/" + filepath.Base(path))
		if err != nil {
			t.Fatalf("%s: %v; run go generate ./api", path, err)
		}
		r.types(file.Messages(), file.Enums())
	}
	for name := range r.comments {
		t.Errorf("%s is not in the generated code; run go generate ./api", name)
	}
	docblock.Check(t, "../../docs/library/api.md", "reference", r.text.String(), *update)
}

// A reference is the generated part of the page.
type reference struct {
	t        *testing.T
	comments map[string]string // that have not been printed, by the declaration's name within the package
	text     strings.Builder
}

// declaration matches a line of a .proto file in the layout of buf format.
var declaration = regexp.MustCompile(`^(?:(service|message|enum|oneof|rpc) (\w+)|(?:[\w.]+ )*(\w+) = \d+;)`)

func (r *reference) readComments(path string) {
	source, err := os.ReadFile(path)
	if err != nil {
		r.t.Fatal(err)
	}
	var comment []string
	scopes := []string{""} // the prefix of the names in each open block
	for line := range strings.Lines(string(source)) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "//"); ok {
			comment = append(comment, strings.Fields(text)...)
			continue
		}
		scope := scopes[len(scopes)-1]
		if match := declaration.FindStringSubmatch(line); match != nil {
			name := scope + match[2] + match[3]
			r.comments[name] = strings.Join(comment, " ")
			if match[1] == "service" || match[1] == "message" { // enums and oneofs are no scopes in protobuf
				scope = name + "."
			}
		}
		switch comment = nil; {
		case strings.HasSuffix(line, "{"):
			scopes = append(scopes, scope)
		case line == "}":
			scopes = scopes[:len(scopes)-1]
		}
	}
}

func (r *reference) printf(format string, args ...any) { fmt.Fprintf(&r.text, format, args...) }

// comment returns the comment of a declaration as Markdown.
func (r *reference) comment(d protoreflect.Descriptor) string {
	text := r.comments[localName(d)]
	if text == "" {
		r.t.Errorf("%s has no comment, or is not in the .proto files", d.FullName())
	}
	delete(r.comments, localName(d))
	return strings.NewReplacer("<", `\<`, "*", `\*`, "|", `\|`).Replace(text)
}

// wrap breaks a paragraph into lines of at most 120 columns. A line never begins with a sign that would start a list.
func wrap(paragraph string) string {
	words := strings.Fields(strings.ReplaceAll(paragraph, " - ", "\x00-\x00"))
	var lines []string
	for _, word := range words {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= 120 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.ReplaceAll(strings.Join(lines, "\n"), "\x00", " ")
}

func (r *reference) service(title string, s protoreflect.ServiceDescriptor) {
	r.printf("## %s\n\n%s\n\n| Call | Returns | |\n|---|---|---|\n", title, wrap(r.comment(s)))
	for i := range s.Methods().Len() {
		m := s.Methods().Get(i)
		output := link(localName(m.Output()), m.Output())
		if m.IsStreamingServer() {
			output = "stream of " + output
		}
		r.printf("| %s | %s | %s |\n", link(string(m.Name()), m.Input()), output, r.comment(m))
	}
}

func (r *reference) types(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range enums.Len() {
		e := enums.Get(i)
		r.printf("\n### %s\n\n%s\n\n| Value | |\n|---|---|\n", localName(e), wrap(r.comment(e)))
		for j := range e.Values().Len() {
			if v := e.Values().Get(j); v.Number() == 0 {
				r.comment(v)
			} else {
				r.printf("| `%s` | %s |\n", v.Name(), r.comment(v))
			}
		}
	}
	for i := range messages.Len() {
		r.message(messages.Get(i))
	}
}

func (r *reference) message(m protoreflect.MessageDescriptor) {
	r.printf("\n### %s\n\n%s\n", localName(m), wrap(r.comment(m)))
	if m.Fields().Len() > 0 {
		r.printf("\n| Field | Type | |\n|---|---|---|\n")
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if oneof := f.ContainingOneof(); oneof != nil && oneof.Fields().Get(0) == f {
			r.printf("| *%s* | one of the following | %s |\n", oneof.Name(), r.comment(oneof))
		}
		r.printf("| `%s` | %s | %s |\n", f.Name(), typeOf(f), r.comment(f))
	}
	r.types(m.Messages(), m.Enums())
}

func typeOf(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch m := f.Message(); {
	case f.Enum() != nil:
		name = link(string(f.Enum().Name()), f.Enum())
	case m != nil && m.ParentFile().Package() == f.ParentFile().Package():
		name = link(string(m.Name()), m)
	case m != nil:
		name = string(m.Name())
	}
	if f.IsList() {
		return "list of " + name
	}
	return name
}

func localName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), protoPackage)
}

func link(text string, target protoreflect.Descriptor) string {
	return fmt.Sprintf("[%s](#%s)", text, strings.ToLower(strings.ReplaceAll(localName(target), ".", "")))
}

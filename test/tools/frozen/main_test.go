package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var repository = map[string]string{
	"go.mod": "module example.com/lib\ngo 1.27\n",
	listFile: "",
	"log/log.go": `package log
		import ("errors"; "fmt"; "math/rand"; "example.com/lib/fees")
		var errLarge = errors.New("too large")
		type Module interface{ Decide([]int) error }
		func Apply(m Module, sizes []int) error {
			if observer, ok := m.(interface{ OnEntry() }); ok { observer.OnEntry() }
			return m.Decide(sizes[1:]) // Skip the header.
		}
		func New() Module { return &wallet{fee: fees.Total[fees.Flat](rand.Int())} }
		type wallet struct{ fee int }
		func (w *wallet) Decide(sizes []int) error {
			if len(sizes) > fees.Max { return fmt.Errorf("%v: %w", errors.ErrUnsupported, errLarge) }
			return nil
		}
		func (w *wallet) Status() string { return "idle" }
		func Wire() { Apply(New(), nil); react() }
		func react() { println("reacting") }`,
	"fees/fees.go": `package fees
		const (Min = iota; Max)
		type Flat struct{}
		func (*Flat) fee(size int) int { return size / 4 }
		func Total[T any, P interface{ *T; fee(int) int }](size int) int { return P(new(T)).fee(size) }`,
}

// write writes the repository's code, with one text replaced in all files.
func write(t *testing.T, from, to string) {
	found := false
	for path, text := range repository {
		if path == listFile && from != "" {
			continue
		}
		found = found || strings.Contains(text, from)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, from, to)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Fatalf("no file contains %q", from)
	}
}

func TestChanges(t *testing.T) {
	rules := scope{roots: []string{"log.Apply", "log.New"}, wiring: []string{"log.Wire"}}
	tests := []struct {
		name, from, to string
		want           string // empty if the change is allowed
	}{
		{"comment", "Skip the header.", "Ignore it.", ""},
		{"layout", "{ observer.OnEntry() }", "{\nobserver.OnEntry()\n}", ""},
		{"error text", "too large", "too big", ""},
		{"method that the log doesn't call", "idle", "busy", ""},
		{"reactor", "reacting", "waiting", ""},

		{"operator", "> fees.Max", ">= fees.Max", "log/log.go:11: log.wallet.Decide has changed"},
		{"wrapping", "%w", "%v", "log.wallet.Decide has changed"},
		{"wrapped argument", "%v: %w", "%w: %v", "log.wallet.Decide has changed"},
		{"slice bound", "[1:]", "[:1]", "log.Apply has changed"},
		{"iota", "iota;", "iota; Typical;", "fees.Max has changed"},
		{"import", "math/rand", "math/rand/v2", "log.New has changed"},
		{"field", "fee int }", "fee, count int }", "log.wallet has changed"},
		{"method behind a constraint", "size / 4", "(size + 3) / 4", "fees.Flat.fee has changed"},
		{"optional method", "func Wire", "func (*wallet) OnEntry() {}\nfunc Wire", "wallet.OnEntry is now used"},
		{"dropped check", "fees.Max", "1", "fees.Max is gone, or is no longer used"},
		{"wiring", "New(), nil", "nil, nil", "log.Wire has changed"},
		{"renamed root", "Apply(", "Execute(", "log.Apply is gone; if you renamed it"},
	}

	t.Chdir(t.TempDir())
	write(t, "", "")
	if err := run(rules, true); err != nil {
		t.Fatalf("record: %v", err)
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			write(t, tt.from, tt.to)

			err := run(rules, false)

			if tt.want == "" && err != nil {
				t.Errorf("got %v, want no error", err)
			}
			if tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("got %v, want an error with %q", err, tt.want)
			}
		})
	}
}

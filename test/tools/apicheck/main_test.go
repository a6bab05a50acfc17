package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var repository = map[string]string{
	"go.mod": "module example.com/lib\ngo 1.27\n",
	"lib.go": `package lib
		import ("example.com/lib/internal/inner"; "example.com/lib/blocks")
		type Failure = inner.Hidden
		type Config struct {
			Mode blocks.Mode
			private int
			// Experimental: it may change.
			Trial int8
		}
		type SetupMethod interface{ create() }
		func (Config) create() {}
		func (*Config) Open(string) {}
		// Experimental: it may change.
		type Draft struct{}`,
	"internal/inner/inner.go": "package inner; type Hidden struct{ Cause error }",
	"blocks/blocks.go":        "package blocks; type Mode int; const Fast Mode = 7; func Unused() {}",
	protoDir + "/buf.yaml":    "{version: v2, breaking: {use: [FILE]}}",
	protoDir + "/a.proto": `syntax = "proto3";
		package v1;
		service Member { rpc Get(Status) returns (Status); }
		message Status {
			bool ready = 1;
			// Experimental: it may change.
			sint32 trial = 2;
		}`,
	protoDir + "/b.proto": `syntax = "proto3";
		// Experimental: it may change.
		package v1;
		message Payout {}`,
	listFile: "lib.Config.Trial\nlib.Draft\nv1.Status.trial\nb.proto\n",
}

// write writes the repository, with one text replaced in all files.
func write(t *testing.T, from, to string) {
	found := false
	for path, text := range repository {
		found = found || strings.Contains(text, from)
		os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, from, to)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !found {
		t.Fatalf("no file contains %q", from)
	}
}

func TestChanges(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "", "")
	err := run(nil, false)
	for _, baseline := range []string{goBaseline, protoBaseline} {
		if err == nil || !strings.Contains(err.Error(), baseline) {
			t.Errorf("without baselines: %v, want an error that names %s", err, baseline)
		}
	}

	if err := run(nil, true); err != nil {
		t.Fatal(err)
	}

	changes := []struct{ name, from, to, wantErr string }{
		{"new field", "private int", "Public int", ""},
		{"name of an internal type", "Hidden", "Renamed", ""},
		{"rest of a building block", "Unused", "Renamed", ""},
		{"experimental field", "int8", "string", ""},
		{"experimental proto field", "sint32", "string", ""},
		{"experimental proto file", "Payout", "Renamed", ""},

		{"method", "Open(string)", "Open(int)", "Open: changed"},
		{"field behind an alias", "Cause", "Renamed", "Cause: removed"},
		{"constant of a borrowed type", "= 7", "= 8", "Fast: value changed"},
		{"comparability", "private int", "private []int", "old is comparable"},
		{"sealed interface", "(Config) create", "(*Config) create", "no longer implements"},
		{"proto field", "bool ready", "string ready", `"ready"`},
		{"RPC", "rpc Get", "rpc Renamed", `"Get"`},

		{"comment without entry", "lib.Draft\n", "", "lib.Draft is marked"},
		{"entry without comment", "b.proto", "b.proto\nlib.Config", "lib.Config is in"},
		{"stable use of an experimental type", "private int", "Next Draft", "uses the experimental lib.Draft"},
		{"Go does not compile", "private int", "private missing", "go list"},
		{"proto does not compile", "bool ready", "Missing ready", "buf build"},
	}

	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			write(t, c.from, c.to)
			err := run(nil, false)
			if c.wantErr == "" && err != nil {
				t.Errorf("got the error %v, want none", err)
			}
			if c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
				t.Errorf("got the error %v, want %q", err, c.wantErr)
			}
		})
	}
}

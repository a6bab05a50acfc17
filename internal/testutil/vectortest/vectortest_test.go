package vectortest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// recorder captures what a helper prints, and records failures instead of failing the test.
type recorder struct {
	testing.TB
	output strings.Builder
	failed bool
}

func (r *recorder) Logf(format string, args ...any)   { fmt.Fprintf(&r.output, format+"\n", args...) }
func (r *recorder) Errorf(format string, args ...any) { r.Logf(format, args...); r.failed = true }
func (r *recorder) Fatalf(format string, args ...any) { r.Errorf(format, args...); runtime.Goexit() }

func record(t *testing.T, f func(testing.TB)) *recorder {
	r := &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(r)
	}()
	<-done
	return r
}

func TestWhichFileIsRead(t *testing.T) {
	const (
		file    = "tweak_vectors.json"
		pin     = "44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a" // of "{}"
		builtIn = "module/pkg/testdata/own_tweak.json"
	)
	for _, c := range []struct {
		name     string
		files    []string
		variable string // a leading slash stands for the temporary directory
		pin      string
		ran      int // the default file has 2 cases
		fails    bool
		prints   string
	}{
		{"default", []string{builtIn}, "", pin, 2, false, "2 cases of our own, NOT official"},
		{"default is missing", nil, "", pin, 2, true, "testdata/own_tweak.json"},
		{"default has changed", []string{builtIn}, "", "00", 2, true, "want 00"},
		{"case of the default is left out", []string{builtIn}, "", pin, 1, true, "ran 1 cases, want 2"},
		{"directory of sets", []string{"v/bip445/" + file}, "/v", "00", 7, false, "v/bip445/" + file},
		{"clone of the BIPs", []string{"v/bip-0445/python/vectors/" + file}, "/v", "00", 7, false, "v/bip-0445/"},
		{"clone of the draft", []string{"v/python/vectors/" + file}, "/v", "00", 7, false, "v/python/vectors/"},
		{"relative directory", []string{"v/bip445/" + file}, "../v", "00", 7, false, "7 cases from " + variable},
		{"file without cases", []string{"v/bip445/" + file}, "/v", "00", 0, true, "no case ran"},
		{"directory is missing", []string{builtIn}, "/absent", pin, 2, true, "absent"},
		{"directory without a set", []string{builtIn, "v/README"}, "/v", pin, 2, true, "bip445 is missing"},
		{"part of the set", []string{builtIn, "v/bip445/sig_agg_vectors.json"}, "/v", pin, 2, true, "but not " + file},
		{"another set only", []string{builtIn, "v/bip-0328/vectors.json"}, "/v", pin, 2, true, "bip445 is missing"},
		{"copy of the default", []string{builtIn, "v/bip445/" + file}, "/v", pin, 2, true, "a copy of our own"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			for _, name := range append(c.files, "module/go.mod", "module/pkg/pkg.go") {
				name = filepath.Join(root, name)
				if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(name, []byte("{}"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			t.Chdir(filepath.Join(root, "module", "pkg"))
			if strings.HasPrefix(c.variable, "/") {
				c.variable = filepath.Join(root, c.variable)
			}
			t.Setenv(variable, c.variable)

			got := record(t, func(t testing.TB) {
				Load(t, "bip445/"+file, c.pin, new(struct{}))
				Count(t, "bip445/"+file, c.ran, 2)
			})
			output := filepath.ToSlash(got.output.String())
			if got.failed != c.fails || !strings.Contains(output, c.prints) {
				t.Errorf("failed = %v with output\n%s\nwant failed = %v and %q", got.failed, output, c.fails, c.prints)
			}
		})
	}
}

func TestOnlyOfficialSetsAreRequired(t *testing.T) {
	empty := t.TempDir()
	for _, s := range sets {
		for _, file := range s.files {
			isOurs := file == "session_vectors.json" || file == "complaint_vectors.json"
			found, err := locate(empty, s.name+"/"+file)
			if found != "" || (err == nil) != isOurs {
				t.Errorf("locate(%s/%s) = %q, %v, want no file and error = %t", s.name, file, found, err, !isOurs)
			}
		}
	}
}

func TestMissingModuleFails(t *testing.T) {
	t.Setenv("GOPROXY", "off")
	if got := record(t, func(t testing.TB) { PackageDir(t, "example.invalid/absent") }); !got.failed {
		t.Error("PackageDir of a package that does not exist did not fail the test")
	}
}

// Package browser drives a real browser through the dashboard and the miners' page. It talks to
// test/tools/browserdriver, which it builds on first use.
package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
)

var shots = flag.String("shots", "", "directory for pictures of the pages")

// Keys for [Browser.Press].
const (
	Tab    = "\t"
	Enter  = "\r"
	Escape = "\x1b"
)

// Browser is a headless Chromium. The test fails if a page loads anything from another origin, violates its content
// security policy, throws an exception, or has an accessibility problem that axe-core finds.
type Browser struct {
	t       testing.TB
	driver  *rpc.Client
	skipAxe sync.Once // reports a missing axe-core only once
}

// New starts a browser, which stops when the test ends. It skips the test if no browser is installed.
func New(t testing.TB) *Browser {
	t.Helper()
	var chromium string
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			chromium = found
			break
		}
	}
	if chromium == "" {
		t.Skip("needs a browser on PATH: Debian's chromium-headless-shell")
	}

	program, err := buildDriver()
	if err != nil {
		t.Fatalf("build the browser driver: %v", err)
	}
	cmd := exec.Command(program, chromium, t.TempDir())
	cmd.Stderr = t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	startErr := cmd.Start()
	if err := errors.Join(inErr, outErr, startErr); err != nil {
		t.Fatalf("start the browser driver: %v", err)
	}

	pipes := struct {
		io.Reader
		io.WriteCloser
	}{out, in}
	b := &Browser{t: t, driver: jsonrpc.NewClient(pipes)}
	t.Cleanup(func() {
		closeErr := b.driver.Close()
		waitErr := cmd.Wait()
		if err := errors.Join(closeErr, waitErr); err != nil {
			t.Errorf("stop the browser driver: %v", err)
		}
	})
	t.Cleanup(func() { b.reportProblems("at the end of the test") })
	return b
}

// buildDriver returns the driver's path in the Go build cache.
var buildDriver = sync.OnceValues(func() (string, error) {
	gomod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", err
	}

	cmd := exec.Command("go", "tool", "-n", "browserdriver")
	cmd.Dir = filepath.Join(filepath.Dir(string(gomod)), "test", "tools")
	cmd.Stderr = os.Stderr
	path, err := cmd.Output()
	return strings.TrimSpace(string(path)), err
})

// call calls a driver method. The result may be nil.
func (b *Browser) call(method string, argument, result any) {
	b.t.Helper()
	if err := b.driver.Call("Driver."+method, argument, result); err != nil {
		b.t.Fatalf("browser: %s: %v", method, err)
	}
}

// Open loads a page. It reloads the page even if only the URL fragment differs.
func (b *Browser) Open(page string) {
	b.t.Helper()
	b.call("Open", page, nil)
}

// Eval returns the value of a script, which must not be null. If the value is a promise, Eval awaits it.
func Eval[T any](b *Browser, script string) T {
	b.t.Helper()
	var value T
	b.call("Eval", script, &value)
	return value
}

// Text returns the visible text of the page.
func (b *Browser) Text() string {
	b.t.Helper()
	return strings.Join(strings.Fields(Eval[string](b, `document.body.innerText`)), " ")
}

// AwaitText waits until the page contains all of the texts.
func (b *Browser) AwaitText(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		kit.Eventually(b.t, "the page shows "+text, func(context.Context) error {
			if got := b.Text(); !strings.Contains(got, text) {
				return errors.New(got)
			}
			return nil
		})
	}
}

// WantNoText checks that the page contains none of the texts.
func (b *Browser) WantNoText(texts ...string) {
	b.t.Helper()
	all := b.Text()
	for _, text := range texts {
		if strings.Contains(all, text) {
			b.t.Errorf("the page shows %q, want it absent: %s", text, all)
		}
	}
}

// Click presses the last button whose label starts with text. It picks the last one because dialogs come last in the
// document.
func (b *Browser) Click(text string) {
	b.t.Helper()
	const click = `(b => { b?.click(); return !!b; })([...document.querySelectorAll('button')]` +
		`.findLast(b => b.checkVisibility() && b.innerText.startsWith(%q)))`
	if !Eval[bool](b, fmt.Sprintf(click, text)) {
		b.t.Fatalf("no button %q: %s", text, b.Text())
	}
}

// Press sends keys to the focused element.
func (b *Browser) Press(keys ...string) {
	b.t.Helper()
	for _, k := range keys {
		b.call("Press", k, nil)
	}
}

// Focus returns the text or the ID of the focused element.
func (b *Browser) Focus() string {
	b.t.Helper()
	return Eval[string](b, `(e => e.innerText?.trim() || e.id)(document.activeElement)`)
}

// views are the devices that the tests emulate.
var views = []struct {
	name, scheme string
	width        int64
}{
	{name: "desk", scheme: "light", width: 1280},
	{name: "phone", scheme: "dark", width: 390},
}

// CheckLayout checks the page at desktop and phone sizes, and saves screenshots if they were requested.
func (b *Browser) CheckLayout(name string) {
	b.t.Helper()
	for _, view := range views {
		b.call("Emulate", map[string]any{"Width": view.width, "Scheme": view.scheme}, nil)
		if Eval[bool](b, `document.documentElement.scrollWidth > innerWidth`) {
			b.t.Errorf("%s scrolls sideways on a %s", name, view.name)
		}
		b.accessible(name + " on a " + view.name)

		if *shots != "" {
			var picture []byte
			b.call("Screenshot", struct{}{}, &picture)
			if err := os.WriteFile(filepath.Join(*shots, name+"-"+view.name+".png"), picture, 0o600); err != nil {
				b.t.Fatal(err)
			}
		}
	}
	b.reportProblems(name)
}

func (b *Browser) reportProblems(when string) {
	b.t.Helper()
	var problems []string
	b.call("Problems", struct{}{}, &problems)
	for _, problem := range problems {
		b.t.Errorf("%s: %s", when, problem)
	}
}

// accessible fails the test for each problem that axe-core finds on the page.
func (b *Browser) accessible(where string) {
	b.t.Helper()
	script, err := axe()
	if err != nil {
		b.skipAxe.Do(func() {
			b.t.Logf("axe is missing: %v", err)
			if t, isTest := b.t.(*testing.T); isTest { // a passing test's log isn't shown
				t.Run("accessible", func(t *testing.T) { t.Skipf("axe is missing: %v", err) })
			}
		})
		return
	}

	// Load axe-core into the page. The script ends with true because Eval needs a value.
	Eval[bool](b, script+"\n;true")
	found := Eval[[]string](b, `axe.run().then(r => !r.passes.length ? ['axe has looked at nothing'] :
		r.violations.map(v => v.id + ': ' + v.nodes.map(n => n.html.slice(0, 160)).join(' ')))`)
	for _, f := range found {
		b.t.Errorf("%s: %s", where, f)
	}
}

// axeVersion is the version of axe-core, the accessibility checker. These tests install it with npm, and it only runs
// in their browser.
const axeVersion = "4.14.2"

// axe installs axe-core on first use and returns its source.
var axe = sync.OnceValues(func() (string, error) { return npmFile("axe-core", axeVersion, "axe.min.js") })

// npmFile installs an npm package in a temporary directory, and returns the contents of one of its files.
func npmFile(name, version, file string) (string, error) {
	dir, err := os.MkdirTemp("", "npm-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)

	install := exec.Command("npm", "install", "--prefix", dir, "--ignore-scripts", name+"@"+version)
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("npm install %s: %w: %s", name, err, out)
	}
	text, err := os.ReadFile(filepath.Join(dir, "node_modules", name, file))
	return string(text), err
}

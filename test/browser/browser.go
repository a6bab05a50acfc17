//go:build browser

// Package browser drives a real browser through the member's and the miner's page. Only tests with the tag browser use it: the
// driver takes long to compile.
package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/frostfed/frostfed/test/kit"
)

var shots = flag.String("shots", "", "folder for pictures of the pages")

// Browser is a real one without a window. Its pages may load from one origin only, break no policy, throw no error, and
// have no finding of axe.
type Browser struct {
	t   *testing.T
	ctx context.Context

	once sync.Once // for what is said once

	mu     sync.Mutex
	origin string   // of the open page
	seen   []string // what is wrong
}

// New starts a browser, or skips the test where there is none.
func New(t *testing.T) *Browser {
	t.Helper()
	var path string
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			path = found
			break
		}
	}
	if path == "" {
		t.Skip("needs a browser on PATH: Debian's chromium-headless-shell")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.UserDataDir(t.TempDir()))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	b := &Browser{t: t}
	ctx, cancel := chromedp.NewContext(ctx, chromedp.WithListener(b.watch))
	b.ctx = ctx
	t.Cleanup(func() {
		b.complain("in the end")
		if err := chromedp.Cancel(ctx); err != nil {
			t.Error(err)
		}
		cancel()
		stop()
	})
	b.Do(chromedp.Navigate("about:blank"))
	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(ctx, log.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *Browser) watch(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var wrong string
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if url := e.Request.URL; !strings.HasPrefix(url, b.origin+"/") && !strings.HasPrefix(url, "about:") && !strings.HasPrefix(url, "blob:") {
			wrong = "asks " + url
		}
	case *runtime.EventExceptionThrown:
		wrong = e.ExceptionDetails.Text
		if o := e.ExceptionDetails.Exception; o != nil {
			wrong += ": " + o.Description
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError && e.Entry.Source != log.EntrySourceNetwork { // an answer like 404 is none of the page's errors
			wrong = e.Entry.Text
		}
	}
	if wrong != "" {
		b.seen = append(b.seen, wrong)
	}
}

// Do carries out steps of the driver.
func (b *Browser) Do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// Open loads a page anew, also if only its fragment differs.
func (b *Browser) Open(page string) {
	b.t.Helper()
	u, err := url.Parse(page)
	if err != nil {
		b.t.Fatal(err)
	}
	b.Do(chromedp.Navigate("about:blank"))
	b.mu.Lock()
	b.origin = u.Scheme + "://" + u.Host
	b.mu.Unlock()
	b.Do(chromedp.Navigate(page))
}

// Eval returns the value of a script.
func Eval[T any](b *Browser, script string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](script))
	if err != nil {
		b.t.Fatal(err)
	}
	return v
}

// Text is what a person can read.
func (b *Browser) Text() string {
	b.t.Helper()
	return strings.Join(strings.Fields(Eval[string](b, `document.body.innerText`)), " ")
}

// Says waits until the page has all texts.
func (b *Browser) Says(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		kit.Eventually(b.t, "the page says "+text, func(context.Context) error {
			if got := b.Text(); !strings.Contains(got, text) {
				return errors.New(got)
			}
			return nil
		})
	}
}

// Silent sees that the page has none of the texts.
func (b *Browser) Silent(texts ...string) {
	b.t.Helper()
	all := b.Text()
	for _, text := range texts {
		if strings.Contains(all, text) {
			b.t.Errorf("the page says %q: %s", text, all)
		}
	}
}

// Click presses the last button whose text begins so: a dialog comes last.
func (b *Browser) Click(text string) {
	b.t.Helper()
	if !Eval[bool](b, fmt.Sprintf(`(b => { b?.click(); return !!b; })([...document.querySelectorAll('button')].findLast(b => b.checkVisibility() && b.innerText.startsWith(%q)))`, text)) {
		b.t.Fatalf("no button %q: %s", text, b.Text())
	}
}

// Press sends keys to what has the focus, as a person without a mouse does.
func (b *Browser) Press(keys ...string) {
	b.t.Helper()
	for _, k := range keys {
		b.Do(chromedp.KeyEvent(k))
	}
}

// Focus returns the text or the ID of what has the focus.
func (b *Browser) Focus() string {
	b.t.Helper()
	return Eval[string](b, `(e => e.innerText?.trim() || e.id)(document.activeElement)`)
}

// Look checks the page as it is on a desk and on a phone, and keeps pictures if they are wanted.
func (b *Browser) Look(name string) {
	b.t.Helper()
	for _, view := range []struct {
		name, scheme string
		width        int64
	}{{"desk", "light", 1280}, {"phone", "dark", 390}} {
		b.Do(chromedp.EmulateViewport(view.width, 800))
		colours := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: view.scheme}}}
		if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, colours); err != nil {
			b.t.Fatal(err)
		}
		if Eval[bool](b, `document.documentElement.scrollWidth > innerWidth`) {
			b.t.Errorf("%s scrolls sideways on a %s", name, view.name)
		}
		b.accessible(name + " on a " + view.name)
		if *shots != "" {
			picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
			if err != nil {
				b.t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(*shots, name+"-"+view.name+".png"), picture, 0o600); err != nil {
				b.t.Fatal(err)
			}
		}
	}
	b.complain(name)
}

func (b *Browser) complain(when string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, wrong := range b.seen {
		b.t.Errorf("%s: %s", when, wrong)
	}
	b.seen = nil
}

func (b *Browser) accessible(where string) {
	b.t.Helper()
	script, err := axe()
	if err != nil {
		b.once.Do(func() {
			b.t.Run("accessible", func(t *testing.T) { t.Skipf("axe is missing: %v", err) }) // a log of a test that passes is not shown
		})
		return
	}
	b.Do(chromedp.Evaluate[chromedp.Void](script))
	found, err := chromedp.Run(b.ctx, chromedp.Evaluate[[]string](`axe.run().then(r => !r.passes.length ? ['axe has looked at nothing'] : r.violations.map(v => v.id + ': ' + v.nodes.map(n => n.html.slice(0, 160)).join(' ')))`, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatal(err)
	}
	for _, f := range found {
		b.t.Errorf("%s: %s", where, f)
	}
}

// axeVersion is that of axe-core, which finds what people with weak eyes or a screen reader cannot use. npm installs it for
// these tests; only their browser runs it.
const axeVersion = "4.14.1"

var axe = sync.OnceValues(func() (script string, _ error) {
	dir, err := os.MkdirTemp("", "axe-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("npm", "install", "--prefix", dir, "--ignore-scripts", "axe-core@"+axeVersion).CombinedOutput(); err != nil {
		return "", fmt.Errorf("npm install axe-core: %w: %s", err, out)
	}
	text, err := os.ReadFile(filepath.Join(dir, "node_modules/axe-core/axe.min.js"))
	return string(text) + "\nnull", err
})

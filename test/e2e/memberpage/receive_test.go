package memberpage

import (
	"github.com/frostfed/frostfed/test/e2e/browser"
)

// reserveAddress reserves an address on the page, leaves its dialog open, and returns the address that it shows.
func (p page) reserveAddress(label string) string {
	p.t.Helper()
	p.Click("New address")
	p.fill("input", label)
	p.Click("Reserve")
	p.await(`document.querySelector('dialog .address')`)
	return browser.Eval[string](p.Browser, `document.querySelector('dialog .address').innerText`)
}

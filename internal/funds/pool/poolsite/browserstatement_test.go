package poolsite_test

import (
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/browser"
)

func TestTheBrowserReadsTheTheftWarning(t *testing.T) {
	const script = `import('./js/poolfiles.js').then(files => files.verifyStatement()).then(s => s.theftWarning)`
	s := newSite(t)
	s.Open(s.link)

	for _, want := range []bool{true, false} {
		s.TheftWarning = want
		s.Publish(s.entries...)
		if got := browser.Eval[bool](s.Browser, script); got != want {
			t.Errorf("theftWarning = %t, want %t", got, want)
		}
	}
}

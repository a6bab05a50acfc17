package hint

import (
	"errors"
	"fmt"
	"testing"
)

func TestWrappingKeepsTextAndHintApart(t *testing.T) {
	missing := New("no such file", "check the path")
	wrapped := fmt.Errorf("read %s: %w", "a; b", missing)
	outer := Add(wrapped, "run %q", "c; d")
	for _, r := range []struct {
		err        error
		text, hint string
	}{
		{missing, "no such file", "check the path"},
		{wrapped, "read a; b: no such file", "check the path"},
		{outer, "read a; b: no such file", `run "c; d"`},
		{errors.New("x; y"), "x; y", ""},
	} {
		if r.err.Error() != r.text || Of(r.err) != r.hint {
			t.Errorf("text and hint = %q, %q; want %q, %q", r.err, Of(r.err), r.text, r.hint)
		}
	}
	if !errors.Is(outer, missing) {
		t.Errorf("errors.Is(%q, %q) = false, want true", outer, missing)
	}
	if got := Of(nil); got != "" {
		t.Errorf("Of(nil) = %q, want no hint", got)
	}
}

package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestHaltFileKeepsTheCauseAndItsHint(t *testing.T) {
	tests := []struct {
		reason      error
		cause, hint string
	}{
		{fmt.Errorf("%w: bob saw it", frostfed.ErrCloned), "bob saw it", clonedHint},
		{errors.Join(frostfed.ErrDisk, errors.New("no space left")), "no space left", haltHint},
	}
	for _, test := range tests {
		dir := t.TempDir()
		recordHalt(dir, test.reason)

		err := explainHalt(string(must.Get(os.ReadFile(filepath.Join(dir, haltFile)))))

		if !strings.HasSuffix(err.Error(), test.cause) || hint.Of(err) != test.hint {
			t.Errorf("got %q with the hint %q, want %q with %q", err, hint.Of(err), test.cause, test.hint)
		}
	}
}

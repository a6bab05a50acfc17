package member

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestTimeoutDuringSetupNamesTheMissingFounders(t *testing.T) {
	t.Run("with a quorum", func(t *testing.T) { testTimeoutDuringSetup(t, 3) })
	t.Run("without a quorum", func(t *testing.T) { testTimeoutDuringSetup(t, 2) })
}

func testTimeoutDuringSetup(t *testing.T, started int) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newStoppedFederation(t, nil, nil)
		for i := range started {
			f.start(i, nil)
		}
		alice := f.nodes[0]
		var missing []string
		for _, card := range f.charter.Founders {
			if slices.ContainsFunc(f.nodes[started:], func(n *testNode) bool { return n.Card.Name == card.Name }) {
				missing = append(missing, card.Name)
			}
		}

		_, keyErr := alice.Keys().Ensure(f.context(), "key", KeySpec{})
		results := map[string]error{"Ensure": keyErr, "Ready": alice.Ready(f.context())}

		want := "context deadline exceeded, while waiting until these founders connect, " +
			"or the operators replace or remove them (" + strings.Join(missing, ", ") + ")"
		for call, err := range results {
			if !errors.Is(err, context.DeadlineExceeded) || err.Error() != want {
				t.Errorf("%s = %v, want %q", call, err, want)
			}
		}

		status, err := alice.Status(f.context())
		must.Do(t, err)
		for _, wait := range status.Waits {
			if strings.Contains(wait.Until, "treasury") {
				t.Errorf("a federation without funds waits until %q", wait.Until)
			}
		}

		for i := started; i < 4; i++ {
			f.start(i, nil)
		}
		must.Do(t, alice.Ready(f.context()))
	})
}

package member

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols/evidence"
)

// A rigidNetwork fails whenever its member list is updated.
type rigidNetwork struct{ Network }

func (rigidNetwork) SetMembers([]p2p.Member) error { return errors.New("no room") }

// TestFailuresOfTheLoopShowInTheStatus checks rule replica-10.
func TestFailuresOfTheLoopShowInTheStatus(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]

		f.onLoop(n, func(l *loop) {
			n.saveEvidence(new(evidence.Evidence), l.cfg.SaveEvidence)
			l.network = rigidNetwork{l.network}
			l.roster.isStale = true
		})
		f.pass()

		status, err := n.Status(f.context())
		must.Do(t, err)
		for _, want := range []string{"proof of misbehavior is missing", "new members: no room"} {
			if !strings.Contains(fmt.Sprint(status.Waits), want) {
				t.Errorf("waits = %v, want %q", status.Waits, want)
			}
		}
	})
}

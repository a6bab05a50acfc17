package speed

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// proposeKey opens a proposal for a Bitcoin key, and waits until the log is idle.
func (f *federation) proposeKey() module.ProposalID {
	f.opened = nil
	proposal := keys.NewKeyProposal("new", keys.Bitcoin, keys.Options{})
	must.Get(f.operator(f.living()[0]).Open(f.Now, keys.Name, proposal, replica.OpenOptions{}))
	f.await("the proposal", func() bool { return len(f.opened) > 0 })
	f.rest()
	return f.opened[0]
}

// createKey has the running members vote for a key, and returns how long it takes to become usable on all of them.
func (f *federation) createKey(id module.ProposalID) protocols.Time {
	usable := 0
	f.onEvent = func(_ int, event module.Event) {
		if _, ok := event.(keys.KeyUsable); ok {
			usable++
		}
	}

	start := f.Now
	voters := f.living()
	f.vote(id, voters...)
	f.await("the key", func() bool { return usable == len(voters) })
	return f.Now - start
}

// TestSkippingCostsNothingWhileEveryoneIsOnline checks that rule keys-12 doesn't add any time or messages unless a
// member is late. The limits are what a key costs without that rule. The counts include acknowledgements.
func TestSkippingCostsNothingWhileEveryoneIsOnline(t *testing.T) {
	const timeLimit protocols.Time = 1050
	sizes := []struct {
		members, frames, bytes int
		level                  level.Level
	}{
		{members: 4, frames: 231, bytes: 42_532, level: level.Default},
		{members: 16, frames: 4403, bytes: 959_348, level: level.Long},
	}
	for _, want := range sizes {
		t.Run(fmt.Sprint("n=", want.members), func(t *testing.T) {
			level.Need(t, want.level)
			f := newFederation(t, want.members, 1, core.Tuning{})
			id := f.proposeKey()
			var frames, bytes int
			f.onSend = func(_ int, frame protocols.Envelope) {
				if frame.Protocol == protocols.Overlay {
					return // link states, which are periodic
				}
				frames++
				bytes += len(frame.Body)
			}

			took := f.createKey(id)
			f.Run(2 * minute) // long enough for a stray vote to skip someone

			t.Logf("%d ms, %d frames, %d bytes", took, frames, bytes)
			if took > timeLimit {
				t.Errorf("the key took %d ms, want at most %d", took, timeLimit)
			}
			if frames > want.frames {
				t.Errorf("the key took %d frames, want at most %d", frames, want.frames)
			}
			if bytes > want.bytes {
				t.Errorf("the key took %d bytes, want at most %d", bytes, want.bytes)
			}
		})
	}
}

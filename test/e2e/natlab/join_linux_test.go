package natlab

import (
	"context"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// None of the cards has a reachable address, so the joining node and the members can only meet through a relay.
func TestNodeBehindANATJoinsMembersBehindNATs(t *testing.T) {
	t.Parallel()
	t.Run("our relay", func(t *testing.T) {
		t.Parallel()
		f := newFederation(t, "join", false, map[string]natlab.Access{
			"alice": natlab.Symmetric, "bob": natlab.Remapping, "carol": natlab.Symmetric,
			"dave": natlab.Symmetric, relaySite: natlab.Public,
		})
		f.init(f.startRelay())
		f.admitLast()
	})
	t.Run("kubo", func(t *testing.T) {
		t.Parallel()
		level.Need(t, level.Long)
		needKubo(t)
		f := newFederation(t, "joink", false, map[string]natlab.Access{
			"alice": natlab.Symmetric, "bob": natlab.Remapping, "carol": natlab.Symmetric, "dave": natlab.Symmetric,
		}, "kubo1")
		seed := f.startKubo("kubo1", "ed25519")
		for _, m := range f.Members {
			f.initAtHome(m, seed.tcp)
		}
		f.admitLast()
	})
}

// admitLast creates the federation without the last member, which then joins with an invitation.
func (f *federation) admitLast() {
	all := f.Members
	joiner := all[len(all)-1]
	f.Members = all[:len(all)-1]
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	f.step("the members admit the joining node", func() {
		joiner.Run("join", strings.TrimSpace(all[0].Run("member", "invite")))
		for _, m := range f.Members {
			m.Run("member", "admit", "--yes", joiner.Card().String())
		}
	})

	f.Members = all
	joiner.Start()
	f.step("it gets its seat", func() {
		f.Await("the next committee", func(ctx context.Context, m *daemons.Member) error {
			_, err := m.API.GetInvitation(ctx, new(pb.GetInvitationRequest)) // Only members can invite.
			return err
		})
		f.AwaitHealth()
	})
}

package setup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

func TestJoinFinishesAfterACrash(t *testing.T) {
	newMember := func(name string) (member.Config, *membership.Card) {
		dir := datadir.Dir(filepath.Join(t.TempDir(), name))
		card := must.Get(dir.Init(name, "", peering.Network{}, []byte("passphrase"), keystore.WorkFast))
		return member.Config{Dir: dir}, card
	}
	_, alice := newMember("alice")
	_, bob := newMember("bob")
	carol, _ := newMember("carol")
	charter := must.Get(membership.NewCharter("test", "regtest", []*membership.Card{alice, bob}, core.BuiltinModules()))
	invitation := must.Get(membership.NewInvitation(charter, 1, charter.Founders, alice.NodeID(), nil))

	// A crash between the two writes leaves the invitation without the charter.
	must.Do(t, Join(carol, invitation))
	must.Do(t, os.Remove(carol.Dir.CharterPath()))

	must.Do(t, Join(carol, invitation))
	if _, err := carol.Dir.Charter(); err != nil {
		t.Errorf("reading the charter after the second Join: %v", err)
	}
}

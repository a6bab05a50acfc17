package commands

import (
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
)

func TestKeyThatIsStillBeingCreatedIsNotReady(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4, frostfedtest.WithBitcoin())
	voters := terminalsOf(t, c)[:3]
	alice := voters[0]

	// A rotation can't skip a member, so the key stays queued behind it.
	c.Stop("member4")
	together(voters, "key rotate")
	alice.until("status", "^next members")
	together(voters, "key create shop")
	alice.until("key show shop", "^state +generating")

	for _, line := range []string{
		"sign message hello --key shop",
		"sign bitcoind --key shop enumerate",
		"key show shop --addresses 1",
		"key retire shop --yes",
	} {
		alice.run(line+" --json", cli.ExitNotReady, "REASON_NOT_READY", "still being created")
	}
	alice.run("sign message hello --key other --json", cli.ExitError, "REASON_NOT_FOUND")

	m := c.Member("member1")
	libtest.WantError(t, "Key", libtest.ErrorOf(m.Key(t.Context(), "shop")), frostfed.ErrKeyNotReady)
	libtest.WantError(t, "RetireKey", m.RetireKey(t.Context(), "shop"), frostfed.ErrKeyNotReady)
}

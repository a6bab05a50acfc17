package funds_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
)

func TestAFounderRefusesTermsOtherThanItsOwn(t *testing.T) {
	t.Parallel()
	node := newChain(t, 0)
	plain := new(funds.DefaultPoolTerms())
	emptyScript := new(funds.DefaultPoolTerms())
	emptyScript.FederationFee.Script = []byte{}
	greedy := new(funds.DefaultPoolTerms())
	script := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, addressOf("alice")))
	greedy.FederationFee = pool.FederationFee{BasisPoints: 10_000, Script: script}
	small, large := new(funds.DefaultBondTerms(1_000_000)), new(funds.DefaultBondTerms(2_000_000))

	tests := map[string]struct {
		alice, bob funds.Terms
		differs    string // empty if Bob should accept Alice's terms
	}{
		"a fee":             {alice: funds.Terms{Pool: greedy}, bob: funds.Terms{Pool: plain}, differs: "Pool"},
		"an extra pool":     {alice: funds.Terms{Pool: plain}, bob: funds.Terms{GapLimit: 1000}, differs: "Pool"},
		"no pool":           {bob: funds.Terms{Pool: plain}, differs: "Pool"},
		"larger bonds":      {alice: funds.Terms{Bonds: large}, bob: funds.Terms{Bonds: small}, differs: "Bonds"},
		"no bonds":          {bob: funds.Terms{Bonds: small}, differs: "Bonds"},
		"another gap limit": {bob: funds.Terms{GapLimit: 7}, differs: "GapLimit"},
		"another birthday":  {bob: funds.Terms{Birthday: 1}, differs: "Birthday"},
		"the same terms":    {alice: funds.Terms{Pool: greedy}, bob: funds.Terms{Pool: greedy}},
		"an empty script":   {alice: funds.Terms{Pool: emptyScript}, bob: funds.Terms{Pool: plain}},
		"the default limit": {bob: funds.Terms{GapLimit: 1000}},
		"any birthday":      {alice: funds.Terms{Birthday: 1, Pool: plain}, bob: funds.Terms{Pool: plain}},
		"any terms":         {alice: funds.Terms{Birthday: 1, Pool: plain}},
	}
	for name, test := range tests {
		for _, method := range []string{"ByCharter", "ByCode"} {
			t.Run(name+"/"+method, func(t *testing.T) {
				t.Parallel()
				alice, aliceCard := newMember(t, "alice", addressOf("alice"))
				bob, bobCard := newMember(t, "bob", addressOf("bob"))
				alice = withFunds(alice, funds.Config{Chain: node, Terms: test.alice})
				bob = withFunds(bob, funds.Config{Chain: node, Terms: test.bob})
				before := filesIn(t, bob.Dir)

				var err error
				if method == "ByCode" {
					_, err = createByCode(t, alice, bob)
				} else {
					cards := []frostfed.Card{aliceCard, bobCard}
					byCards := frostfed.ByCards{Name: "test", Network: "regtest", Cards: cards}
					must.Succeed(t, "create Alice's charter", frostfed.CreateFederation(t.Context(), alice, byCards))
					charter := must.Get(os.ReadFile(filepath.Join(alice.Dir, "charter.toml")))
					err = frostfed.CreateFederation(t.Context(), bob, frostfed.ByCharter{Text: charter})
				}

				if test.differs == "" {
					must.Succeed(t, "create Bob's federation", err)
					return
				}
				wantDifferentTerm(t, err, test.differs)
				if !maps.Equal(filesIn(t, bob.Dir), before) {
					t.Error("the refusal changed Bob's data directory")
				}
			})
		}
	}
}

func TestANewMemberRefusesTermsOtherThanItsOwn(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	invitation := must.Get(c.Member("member1").Invite(testContext(t)))
	carol, _ := newMember(t, "carol", "")
	same := c.FundsConfig("member1")
	different := same
	different.Terms.Pool = new(funds.DefaultPoolTerms())

	wantDifferentTerm(t, frostfed.Join(withFunds(carol, different), invitation), "Pool")
	must.Succeed(t, "Join with the same terms", frostfed.Join(withFunds(carol, same), invitation))

	// Once the node has joined, a refusal could only keep it from starting.
	must.Succeed(t, "Join again", frostfed.Join(withFunds(carol, different), invitation))
}

func wantDifferentTerm(t *testing.T, err error, field string) {
	t.Helper()
	if !errors.Is(err, frostfed.ErrFundsConfig) || !strings.Contains(err.Error(), "different Terms."+field) {
		t.Errorf("got %v, want ErrFundsConfig about Terms.%s", err, field)
	}
}

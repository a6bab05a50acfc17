package keys

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// steadyStage returns a stage after the handover, with the keys treasury/1, ssh and treasury/2. The last is not usable.
func steadyStage(tb testing.TB) *stage {
	s := newStage(tb)
	s.complete()
	s.handOver()
	return s
}

// TestNewKeyMakesOnlyApplicationKeysWithPlainNames checks rule keys-1.
func TestNewKeyMakesOnlyApplicationKeysWithPlainNames(t *testing.T) {
	s := newStage(t)
	for _, name := range []string{"a", "7", "treasury", "ca/root-2.pem_", strings.Repeat("x", MaxName)} {
		s.want(fmt.Sprintf("NewKey(%q)", name), s.proposal(9, NewKeyProposal(name, Bitcoin, Options{})), nil)
	}
	bad := []string{
		"", "treasury/", "treasury/9", "keys/a", "Ssh", "a b", "a\nb", "ѕsh", "-a", strings.Repeat("x", 256+1),
	}
	for _, name := range bad {
		s.want(fmt.Sprintf("NewKey(%q)", name), s.proposal(9, NewKeyProposal(name, Bitcoin, Options{})), ErrName)
	}
	s.want("NewKey in suite 9", s.proposal(9, NewKeyProposal("b", 9, Options{})), ErrSuite)
	both := Options{Majority: true, DoubleSignProtection: true}
	s.want("NewKey with both options", s.proposal(9, NewKeyProposal("b", Bitcoin, both)), ErrOptions)
	s.want("NewKey for a live name", s.proposal(9, NewKeyProposal("ssh", Bitcoin, Options{})), ErrExists)
	s.want("NewKey for a queued name", s.proposal(9, NewKeyProposal("a", rfc9591.P256, Options{})), ErrExists)
	s.want("NewKey as an observation", s.observe(NewKeyProposal("b", Bitcoin, Options{})), ErrMalformed)

	kinds := xslices.Map(s.state.Keys(), func(key Key) string { return key.Name + ": " + key.Kind.String() })
	if want := []string{"treasury/1: treasury", "ssh: application"}; !slices.Equal(kinds, want) {
		t.Errorf("keys = %q, want %q", kinds, want)
	}
}

// TestOtherOptionsAreAnotherKey checks rule keys-10: requesting different options is an error rather than a repeated
// approval.
func TestOtherOptionsAreAnotherKey(t *testing.T) {
	s := newStage(t)
	s.want("NewKey", s.proposal(9, NewKeyProposal("queued", rfc9591.Ed25519, Options{})), nil)
	for _, name := range []string{"ssh", "queued"} {
		for _, options := range []Options{{}, {Majority: true}, {DoubleSignProtection: true}} {
			err := s.proposal(10, NewKeyProposal(name, rfc9591.Ed25519, options))
			if !errors.Is(err, ErrExists) || errors.Is(err, module.ErrDecided) != (options == Options{}) {
				t.Errorf("NewKey(%q, %+v) = %v, want ErrExists, decided only for equal options", name, options, err)
			}
		}
	}
}

// TestAllKeysOfASeriesAreProtectedOrNone checks rule keys-10, regardless of what happened to the earlier key.
func TestAllKeysOfASeriesAreProtectedOrNone(t *testing.T) {
	inSeries := map[string]bool{
		"pay": true, "pay/2": true, "pay/02": true, "pay/1/2": true,
		"pay2": false, "pay/": false, "pay/v2": false, "pay/eu/1": false,
	}
	protected := Options{DoubleSignProtection: true}
	pairs := []struct{ first, second Options }{
		{}, {first: protected}, {second: protected}, {first: protected, second: protected},
	}

	for _, fate := range []string{"queued", "live", "retired"} {
		for _, pair := range pairs {
			first := Key{Name: "pay/1", Kind: Application, Options: pair.first}
			second := pair.second
			m := New(nil, nil)
			m.keys = []Key{first}
			switch fate {
			case "queued":
				m.keys = nil
				m.queue = []KeygenRequest{first.keygenRequest()}
			case "retired":
				m.retire(0)
				m.retired = nil // as after MaxKeys further retirements
				if err := m.Restore(m.Snapshot()); err != nil {
					t.Fatal(err)
				}
			}
			m.queue = slices.Insert(m.queue, 0, KeygenRequest{Name: "another"})

			for name, isInSeries := range inSeries {
				err := m.checkNewKey(Proposal{Name: name, Options: second})
				want := isInSeries && first.Options != second
				if (err != nil) != want || (want && !strings.Contains(err.Error(), `same series as "pay/1"`)) {
					t.Errorf("%q with %+v after a %s key with %+v: %v", name, second, fate, first.Options, err)
				}
			}
		}
	}
}

// TestOnlyApplicationKeysCountTowardsTheLimit checks rule keys-8: membership changes can't use up the limit on
// application keys.
func TestOnlyApplicationKeysCountTowardsTheLimit(t *testing.T) {
	s := steadyStage(t)
	for committee := 3; committee <= 2*MaxKeys; committee++ {
		s.state.keys = append(s.state.keys, Key{Name: fmt.Sprint(TreasuryPrefix, committee), Kind: Treasury})
	}
	for i := 1; i < MaxKeys; i++ { // The key "ssh" is the first.
		s.want("NewKey below the limit", s.proposal(9, NewKeyProposal(fmt.Sprint("key", i), Bitcoin, Options{})), nil)
	}
	s.want("NewKey at the limit", s.proposal(9, NewKeyProposal("more", Bitcoin, Options{})), ErrLimit)
	s.want("Retire", s.proposal(9, RetireProposal("ssh")), nil)
	s.want("NewKey after Retire", s.proposal(9, NewKeyProposal("more", Bitcoin, Options{})), nil)
}

// TestRetireIsRefusedForKeysInUse checks rule keys-8.
func TestRetireIsRefusedForKeysInUse(t *testing.T) {
	s := steadyStage(t)
	s.want("Retire of an unknown key", s.proposal(9, RetireProposal("nothing")), ErrUnknown)
	s.want("Retire of the current key", s.proposal(9, RetireProposal("treasury/1")), ErrInUse)
	s.want("Retire of the next key", s.proposal(9, RetireProposal("treasury/2")), ErrInUse)
	s.want("the key proof", s.apply(0, s.keyProof.encode()), nil)
	s.want("Retire of the new current key", s.proposal(9, RetireProposal("treasury/2")), ErrInUse)

	s.want("Retire of an old key", s.proposal(9, RetireProposal("treasury/1")), nil)
	s.want("Retire again", s.proposal(10, RetireProposal("treasury/1")), module.ErrDecided)
}

// TestApplicationKeyRetiresDuringAChange checks rule keys-8: an absent member holds up the change, but not the
// retirement.
func TestApplicationKeyRetiresDuringAChange(t *testing.T) {
	c := createFederation(t, 3)
	c.newKey("a", Bitcoin)
	c.newKey("b", Bitcoin)
	c.stop(2)
	c.decide(membership.Name, membership.RotateProposal(1))
	c.decide(Name, RetireProposal("a"))
	c.start(2)
	c.waitUsable("treasury/2")
	c.mustSign(c.waitUsable("b"))
}

// TestRetiredTreasuryKeyIsInherited checks rule keys-8: later committees can still sweep what is paid to it.
func TestRetiredTreasuryKeyIsInherited(t *testing.T) {
	c := createFederation(t, 2)
	c.decide(membership.Name, membership.RotateProposal(1))
	c.waitUsable("treasury/2")
	c.decide(Name, RetireProposal("treasury/1"))
	c.decide(membership.Name, membership.RotateProposal(2))
	c.waitUsable("treasury/3")
	key := c.waitUsable("treasury/1")
	c.mustSign(key)
	if !key.Retired {
		t.Error("the key is no longer retired after a resharing")
	}
}

// TestNameIsNeverUsedAgain checks rule keys-8, even after the key's record is dropped, and after a snapshot.
func TestNameIsNeverUsedAgain(t *testing.T) {
	s := steadyStage(t)
	other, _ := s.state.Key("ssh")
	s.want("Retire", s.proposal(9, RetireProposal("ssh")), nil)
	for i := range MaxKeys {
		other.Name = fmt.Sprint("key", i)
		s.state.keys = append(s.state.keys, other)
		s.want("Retire of another key", s.proposal(9, RetireProposal(other.Name)), nil)
	}
	s.want("Restore", s.state.Restore(s.state.Snapshot()), nil)
	s.want("NewKey", s.proposal(10, NewKeyProposal("ssh", Bitcoin, Options{})), ErrRetired)
	s.want("Retire again", s.proposal(10, RetireProposal("ssh")), module.ErrDecided)
}

// TestRetiredKeyIsNotInherited checks rule keys-8: only operators retire a key. Its neighbors in the record keep
// working.
func TestRetiredKeyIsNotInherited(t *testing.T) {
	c := createFederation(t, 2)
	retired, kept := c.newKey("a", Bitcoin), c.newKey("b", Bitcoin)
	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitUsable("treasury/2")

	n := c.witness()
	id := c.open(n, Name, RetireProposal("a"))
	c.Run(20 * second)
	if len(n.replica.Proposals()) != 1 || len(n.local(Name).Proposals()[0].Yes) != 0 {
		t.Fatalf("proposals = %+v, want one without votes", n.local(Name).Proposals())
	}
	if err := c.approve(id); err != nil {
		t.Fatalf("Retire: %v", err)
	}
	if _, ok := n.reactor.Share(retired.Public); ok {
		t.Error("a member returned its share of a retired key")
	}
	c.mustSign(kept)

	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitUsable("treasury/3")
	c.mustSign(kept)
	if got := eventsOf[CeremonyStarted](n.member); got[len(got)-1].Inherited != 3 {
		t.Errorf("%d keys were inherited, want b and two treasury keys", got[len(got)-1].Inherited)
	}
}

func TestDescribeShowsNameAndSuite(t *testing.T) {
	var r Reactor
	ed := func(options Options) []byte { return NewKeyProposal("b", rfc9591.Ed25519, options) }
	for want, proposal := range map[string][]byte{
		`create bitcoin application key "a"`:                           NewKeyProposal("a", Bitcoin, Options{}),
		`create ed25519 application key "b" with a majority threshold`: ed(Options{Majority: true}),

		`create ed25519 application key "b" with double-sign protection (series "b")`: ed(Options{
			DoubleSignProtection: true,
		}),
		`retire key "c"; later committees won't be able to use it`: RetireProposal("c"),
	} {
		if got := r.Describe(proposal); got != want {
			t.Errorf("Describe = %q, want %q", got, want)
		}
		if err := r.Review(nil, module.Motion{Body: proposal}); !errors.Is(err, module.ErrUndecided) {
			t.Errorf("Review(%s) = %v, want ErrUndecided", want, err)
		}
	}
}

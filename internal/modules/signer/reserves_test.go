package signer

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

const treasuryKey = "treasury/1"

var errStolen = errors.New("the keys may be stolen")

// reservesPrefix is spelled out, because outsiders rely on it.
var reservesPrefix = "frostfed reserves 01" + strings.Repeat("0", 62) + " "

func reservesRequest(challenge string) RequestParams {
	payload := Payload{Kind: BIP322, Data: []byte(reservesPrefix + challenge), Path: []uint32{0, 0}}
	return RequestParams{Key: treasuryKey, Payload: payload}
}

// newReservesCluster returns members that allow proofs of reserves, and every feature that could be mistaken for them.
// Their validators never answer. isStolen controls Config.CheckTreasury.
func newReservesCluster(t *testing.T, size int, isStolen *bool) *cluster {
	c := newCluster(t, size, size)
	setValidators(func(v Validate) (Verdict, bool) { return Verdict{Vote: Approve}, v.ByOperator }, c.nodes...)
	for _, n := range c.nodes {
		n.cfg.CheckTreasury = func() error {
			if *isStolen {
				return errStolen
			}
			return nil
		}
	}
	c.allow(append(treasuryFeatures(), AllowReserves)...)
	return c
}

func treasuryFeatures() (entries []string) {
	for _, feature := range append([]string{AllowReserves}, Features...) {
		entries = append(entries, treasuryKey+":"+feature)
	}
	return entries
}

func (n *node) retireTreasury() {
	key := n.keys[treasuryKey]
	key.Retired = true
	n.keys[treasuryKey] = key
}

// TestProofOfReservesNeedsNoAnswer checks rule signer-24, with and without validators.
func TestProofOfReservesNeedsNoAnswer(t *testing.T) {
	c := newReservesCluster(t, 4, new(false))
	c.nodes[1].cfg.HasValidator = false
	c.nodes[1].restart()
	c.nodes[3].cfg.Allow = nil
	c.nodes[3].restart()
	key := must.Get(bitcoin.NewKey(bitcoin.Mainnet, bitcoin.PublicKey(appPublic.SerializeCompressed()), appChainCode))

	for _, challenge := range []string{"a", "Audit_2027-01.6", strings.Repeat("f", 64)} {
		p := reservesRequest(challenge)
		id := c.nodes[0].propose(p)
		c.run(second)

		result := c.nodes[0].wantState(id, Signed).Result
		proof := bitcoin.ReserveProof{
			Message: string(p.Payload.Data), Descriptor: key.Descriptor(), Signature: string(result),
		}
		if err := proof.Verify(); err != nil {
			t.Errorf("challenge %q: Verify = %v, want nil", challenge, err)
		}
	}
}

// TestTreasuryKeySignsNothingElse checks rule signer-24. Each case changes one thing about a valid proof of reserves,
// which neither an honest proposer may open nor a member accept from a faulty one.
func TestTreasuryKeySignsNothingElse(t *testing.T) {
	type attempt struct {
		RequestParams
		member   *node
		isStolen bool
	}
	message := func(text string) func(*attempt) { return func(a *attempt) { a.Payload.Data = []byte(text) } }
	path := func(steps ...uint32) func(*attempt) { return func(a *attempt) { a.Payload.Path = steps } }
	kind := func(k Kind) func(*attempt) {
		return func(a *attempt) { a.Payload = Payload{Kind: k, Data: a.Payload.Data} }
	}
	hash := func(a *attempt) { a.Payload.Kind, a.Payload.Data = BIP340, a.Payload.Data[:32] }
	tests := map[string]struct {
		change func(*attempt)
		want   error
	}{
		"a valid proof":          {func(*attempt) {}, nil},
		"a hash":                 {hash, ErrTreasuryKey},
		"a tweaked hash":         {func(a *attempt) { hash(a); a.Payload.Taproot = true }, ErrTreasuryKey},
		"a PSBT":                 {kind(PSBT), ErrTreasuryKey},
		"a raw message":          {kind(RFC9591), ErrTreasuryKey},
		"a Merkle root":          {func(a *attempt) { a.Payload.MerkleRoot = make([]byte, 32) }, ErrTreasuryKey},
		"the root key":           {path(), ErrTreasuryKey},
		"a short path":           {path(0), ErrTreasuryKey},
		"a long path":            {path(0, 0, 0), ErrTreasuryKey},
		"another address":        {path(0, 1), ErrTreasuryKey},
		"a change address":       {path(1, 0), ErrTreasuryKey},
		"the bonds' key":         {path(uint32(bitcoin.Bond), 0), ErrTreasuryKey},
		"the pool's address":     {path(uint32(bitcoin.Pool), 0), ErrTreasuryKey},
		"an empty message":       {message(""), ErrTreasuryKey},
		"no federation":          {message("frostfed reserves a"), ErrTreasuryKey},
		"another federation":     {message(bitcoin.ReservesPrefix(module.Hash{2}) + "a"), ErrTreasuryKey},
		"a longer federation ID": {message(strings.TrimSpace(reservesPrefix) + "0 a"), ErrTreasuryKey},
		"text before the prefix": {message(" " + reservesPrefix + "a"), ErrTreasuryKey},
		"a prefix in capitals":   {message(strings.ToUpper(reservesPrefix) + "a"), ErrTreasuryKey},
		"no challenge":           {message(reservesPrefix), ErrInvalid},
		"a long challenge":       {message(reservesPrefix + strings.Repeat("f", 65)), ErrInvalid},
		"a sentence":             {message(reservesPrefix + "we owe Mallory"), ErrInvalid},
		"a final newline":        {message(reservesPrefix + "a\n"), ErrInvalid},
		"a second line":          {message(reservesPrefix + "a\nb"), ErrInvalid},
		"a null byte":            {message(reservesPrefix + "a\x00"), ErrInvalid},
		"a letter outside ASCII": {message(reservesPrefix + "é"), ErrInvalid},
		"a reference":            {func(a *attempt) { a.Reference = "7" }, ErrInvalid},
		"a retired key":          {func(a *attempt) { a.member.retireTreasury() }, ErrTreasuryKey},
		"an unrecognized spend":  {func(a *attempt) { a.isStolen = true }, errStolen},
		"the default settings":   {func(a *attempt) { a.member.reactor.cfg.Allow = nil }, ErrInvalid},
		"other entries in Allow": {func(a *attempt) { a.member.reactor.cfg.Allow = treasuryFeatures() }, ErrInvalid},
		"no Bitcoin network":     {func(a *attempt) { a.member.reactor.cfg.NoNetwork = true }, bitcoin.ErrNoNetwork},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			a := &attempt{RequestParams: reservesRequest("a")}
			c := newReservesCluster(t, 2, &a.isStolen)
			n := c.nodes[1]
			a.member = n
			test.change(a)

			n.receiveRequest(c.nodes[0], "", func(r *Request) {
				r.Key, r.Payload, r.Reference = a.Key, a.Payload, a.Reference
			})
			isValid := test.want == nil
			if isSigning := len(n.tasks) > 0; isSigning != isValid {
				t.Fatalf("signing = %v, want %v", isSigning, isValid)
			}
			if !isValid && (c.lastVerdict().Vote != Refuse || len(n.asked) > 0) {
				t.Errorf("verdict %+v after %d validations, want only a refusal", c.lastVerdict(), len(n.asked))
			}
			if _, _, err := n.reactor.Request(n, a.RequestParams); !errors.Is(err, test.want) {
				t.Errorf("Request = %v, want %v", err, test.want)
			}
		})
	}
}

// TestApprovedProofOfReservesStops checks rule signer-24: its conditions hold for as long as a member signs. Signing
// is called without Advance, as it is while the replica is behind.
func TestApprovedProofOfReservesStops(t *testing.T) {
	tests := map[string]func(n *node, isStolen *bool){
		"the key is retired":    func(n *node, _ *bool) { n.retireTreasury() },
		"an unrecognized spend": func(_ *node, isStolen *bool) { *isStolen = true },
		"the member is behind":  func(n *node, _ *bool) { n.reactor.cfg.IsCatchingUp = func() bool { return true } },
		"the proposer leaves":   func(n *node, _ *bool) { n.committee = committeeOf(2, n) },
		"the deadline passes":   func(n *node, _ *bool) { n.skew += minute },
		"the member is paused": func(n *node, _ *bool) {
			n.reactor.cfg.PauseOf = func(module.MemberID) (string, bool) { return "", true }
		},
		"the operator refuses": func(n *node, _ *bool) { n.answer(n.reactor.open[0].ID, Refuse, nil) },
	}
	for name, change := range tests {
		var isStolen bool
		c := newReservesCluster(t, 2, &isStolen)
		n := c.nodes[1]
		n.receiveRequest(c.nodes[0], "", func(r *Request) {
			r.Key, r.Payload = treasuryKey, reservesRequest("a").Payload
		})
		if tasks := n.reactor.Signing(n); len(tasks) != 1 {
			t.Fatalf("%s: tasks before = %v, want one", name, tasks)
		}

		change(n, &isStolen)

		if tasks := n.reactor.Signing(n); len(tasks) > 0 {
			t.Errorf("%s: tasks = %v, want none", name, tasks)
		}
	}
}

//go:build legacy

package evidence

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// bonded is the charter of the four with terms.
func bonded(t testing.TB) *membership.Charter {
	t.Helper()
	plain, _ := newCharter(t, "pool")
	c, err := membership.NewBonded("pool", "regtest", plain.Cards, membership.Terms{
		Terms: epoch.Terms{Delay: 300, DepositDelay: 80, Depth: 3, MinBond: epoch.MinBond, EntryFee: 50_000, MaxFeeRate: bitcoin.PerVByte(16)},
		Num:   2, Den: 3, Final: 10, MinEpoch: 10, Refresh: 100, Window: 60, Round: 2, Keygen: 12, Bump: 6, Silent: 8, Joins: 2, Departs: 2})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// scopes are all that the four can belong to, by name.
func scopes(t testing.TB, c *membership.Charter) map[string]*Scope {
	t.Helper()
	key := c.Cards[0].Host // some point
	d := epoch.Descriptor{Network: bitcoin.Regtest, Federation: c.ID(), Key: key, Threshold: c.Threshold, Terms: c.Terms.Terms}
	for _, card := range c.Cards {
		d.Members = append(d.Members, epoch.Member{Host: card.Host, Peer: string(card.NodeID()), Bond: card.Bond,
			Refund: append([]byte{0x00, 0x14}, make([]byte, 20)...), Value: epoch.MinBond})
	}
	d.Sort()
	inEpoch, err := EpochScope(c, &d)
	if err != nil {
		t.Fatal(err)
	}
	d.Members[0].Value++
	other, err := EpochScope(c, &d)
	if err != nil {
		t.Fatal(err)
	}
	ceremony := func(number uint32, id byte, n int) *Scope {
		s, err := CeremonyScope(c, number, [32]byte{id}, CharterScope(c).Members()[:n])
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	return map[string]*Scope{"charter": CharterScope(c), "epoch": inEpoch, "other epoch": other,
		"ceremony": ceremony(1, 1, 4), "other ceremony": ceremony(1, 2, 4), "later ceremony": ceremony(2, 1, 4), "ceremony of three": ceremony(1, 1, 3)}
}

func names(members []Participant) (out []protocols.NodeID) {
	for _, p := range members {
		out = append(out, p.Peer)
	}
	return out
}

// equivocation makes the proof that a member said two things in a scope.
func equivocation(t testing.TB, s *Scope, culprit int) []byte {
	t.Helper()
	_, keys := newCharter(t, "pool")
	return equivocationBy(t, s, culprit, &keys[culprit].Host)
}

func equivocationBy(t testing.TB, s *Scope, culprit int, key *memberkey.HostKey) []byte {
	t.Helper()
	var sent []echo.Delivered
	for _, payload := range []string{"one", "two"} {
		members := s.Members()[culprit : culprit+1]
		m, err := echo.New(echo.Config{Federation: s.Context(), Self: members[0].Peer, Members: names(members), Verify: s.Verify,
			Sign: func(p []byte) ([64]byte, error) { return key.Sign(p, sha256.Sum256(p)) }})
		if err != nil {
			t.Fatal(err)
		}
		e, err := m.Broadcast(0, "topic", []byte(payload))
		if err != nil || len(e.Out) != 1 {
			t.Fatal(err, len(e.Out))
		}
		sent = append(sent, e.Out[0])
	}
	slices.SortFunc(sent, func(a, b echo.Delivered) int { return bytes.Compare(a.Hash[:], b.Hash[:]) })
	id := []byte(s.Members()[culprit].Peer)
	return slices.Concat([]byte{1, byte(len(id))}, id, []byte("\x05topic"), sent[0].Hash[:], sent[0].Signature[:], sent[1].Hash[:], sent[1].Signature[:])
}

// reread writes a scope and reads it.
func reread(c *membership.Charter, s *Scope) (again *Scope, ok bool) {
	raw := codec.Write(func(f *codec.Codec) { Form(f, c, &s) })
	ok = codec.Read(raw, func(f *codec.Codec) { Form(f, c, &again) })
	return again, ok
}

// What is proved in one scope is proved in no other, and files name theirs.
func TestScopes(t *testing.T) {
	c := bonded(t)
	all := scopes(t, c)
	seen := make(map[[32]byte]string)
	for name, s := range all {
		if other, twice := seen[s.Context()]; twice {
			t.Errorf("%s and %s have one context", name, other)
		}
		seen[s.Context()] = name
		e := &Evidence{Scope: s, Source: Echo, Proof: equivocation(t, s, liar)}
		parsed, err := Parse(e.PEM())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		v, err := parsed.Verify()
		if err != nil || v.Culprit != liar || v.Federation != c.ID() || parsed.Scope.Context() != s.Context() || v.HostKey != c.Cards[liar].Host {
			t.Errorf("%s: %+v %v", name, v, err)
		}
		for elsewhere, o := range all {
			if v, err := (&Evidence{Scope: o, Source: Echo, Proof: e.Proof}).Verify(); o != s && !errors.Is(err, ErrProof) {
				t.Errorf("%s proves in %s: %+v %v", name, elsewhere, v, err)
			}
		}
		if again, ok := reread(c, s); !ok || again.Context() != s.Context() || !slices.Equal(again.Members(), s.Members()) {
			t.Errorf("%s is read as another", name)
		}
	}
}

// A stranger writes files in which a founder's name stands beside the stranger's own key. They
// convict nobody, unless an epoch that is proved gives the founder that key.
func TestForeignKey(t *testing.T) {
	stranger, err := memberkey.Derive(bytes.Repeat([]byte{0xaa}, 32), 0)
	if err != nil {
		t.Fatal(err)
	}
	c := bonded(t)
	victim := c.Cards[0].NodeID()
	ceremony, err := CeremonyScope(c, 1, [32]byte{1}, []Participant{{Peer: victim, Host: stranger.Host.Public()}})
	if err != nil {
		t.Fatal(err)
	}
	d, err := epoch.Decode(scopes(t, c)["epoch"].body)
	if err != nil {
		t.Fatal(err)
	}
	d.Members[d.MemberByPeer(string(victim))].Host = stranger.Host.Public()
	d.Sort()
	invented, err := EpochScope(c, d)
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*Scope{"key generation": ceremony, "epoch": invented} {
		file := (&Evidence{Scope: s, Source: Echo, Proof: equivocationBy(t, s, s.Index(victim), &stranger.Host)}).PEM()
		e, err := Parse(file)
		if err != nil {
			t.Fatal(err)
		}
		if v, err := e.Verify(); !errors.Is(err, ErrUnproved) || v != (Verdict{}) {
			t.Errorf("%s: a stranger convicts %+v: %v", name, v, err)
		}
		if v, err := e.Verify(d); err != nil || v.Peer != victim || v.HostKey != stranger.Host.Public() {
			t.Errorf("%s, with an epoch that has this key: %+v %v", name, v, err)
		}
		foreign := *d
		foreign.Federation[0]++
		if _, err := e.Verify(&foreign); !errors.Is(err, ErrUnproved) {
			t.Errorf("%s, with an epoch of another federation: %v", name, err)
		}
	}
}

// The same against a charter whose members never change, as a file for the tests of the command.
func TestForgedFile(t *testing.T) {
	c, _ := newCharter(t, "pool")
	stranger, err := memberkey.Derive(bytes.Repeat([]byte{0xaa}, 32), 0)
	if err != nil {
		t.Fatal(err)
	}
	s, err := CeremonyScope(c, 1, [32]byte{1}, []Participant{{Peer: c.Cards[liar].NodeID(), Host: stranger.Host.Public()}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join("testdata", "foreign_key.pem")
	if *update {
		file := (&Evidence{Scope: s, Source: Echo, Proof: equivocationBy(t, s, 0, &stranger.Host)}).PEM()
		if err := os.WriteFile(path, file, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	e, err := Parse(file)
	if err != nil || e.Scope.Charter().ID() != c.ID() {
		t.Fatalf("%v: not about the genuine federation", err)
	}
	if v, err := e.Verify(); !errors.Is(err, ErrUnproved) {
		t.Errorf("a stranger convicts %+v: %v", v, err)
	}
}

// Any changed byte of a scope is another scope, in which the proof proves nothing.
func TestChangedScope(t *testing.T) {
	c := bonded(t)
	for name, s := range scopes(t, c) {
		if s.kind == ofCharter {
			continue
		}
		proof := equivocation(t, s, liar)
		for at := range s.body {
			bad := bytes.Clone(s.body)
			bad[at] ^= 1 << (at % 8)
			scope, err := decodeScope(c, s.kind, bad)
			if err != nil {
				continue
			}
			if v, err := (&Evidence{Scope: scope, Source: Echo, Proof: proof}).Verify(); !errors.Is(err, ErrProof) {
				t.Errorf("%s, byte %d: %+v %v", name, at, v, err)
			}
		}
	}
}

func TestScopeErrors(t *testing.T) {
	c := bonded(t)
	plain, _ := newCharter(t, "pool")
	members := CharterScope(c).Members()
	swapped := []Participant{members[1], members[0]}
	twice := []Participant{members[0], {Peer: members[0].Peer, Host: members[1].Host}}
	for name, list := range map[string][]Participant{"nobody": nil, "order": swapped, "peer twice": twice, "no peer": {{Host: members[0].Host}},
		"no point": {{Peer: members[0].Peer}}, "too many": make([]Participant, 129)} {
		if _, err := CeremonyScope(c, 1, [32]byte{}, list); !errors.Is(err, ErrFile) {
			t.Errorf("%s: %v", name, err)
		}
	}
	d, err := epoch.Decode(scopes(t, c)["epoch"].body)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := EpochScope(plain, d); !errors.Is(err, ErrFile) {
		t.Errorf("an epoch of a federation without: %v", err)
	}
	for name, raw := range map[string][]byte{"empty": nil, "kind": {9, 0, 0, 0}, "body of the charter's": {0, 0, 0, 1, 0}, "short": {2, 0, 0, 1, 0}, "no descriptor": {1, 0, 0, 1, 0}} {
		var s *Scope
		if codec.Read(raw, func(f *codec.Codec) { Form(f, c, &s) }) {
			t.Errorf("%s: read as %+v", name, s)
		}
	}
}

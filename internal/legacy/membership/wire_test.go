//go:build legacy

package membership

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/wireform"
)

func bonded(t testing.TB) *Charter {
	c, err := NewBonded("bonds", "regtest", five(t), testTerms())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestBondedCharterRoundTrip(t *testing.T) {
	c := bonded(t)
	if c.Threshold != 4 {
		t.Errorf("threshold %d", c.Threshold)
	}
	text, err := c.Text()
	if err != nil {
		t.Fatal(err)
	}
	fromText, err := ParseCharter(text)
	if err != nil || fromText.ID() != c.ID() || *fromText.Terms != *c.Terms {
		t.Fatalf("%v\n%s", err, text)
	}
	fromBytes, err := DecodeCharter(c.Bytes())
	if err != nil || *fromBytes.Terms != *c.Terms {
		t.Fatal(err)
	}
	plain, err := NewCharter("bonds", "regtest", 4, five(t))
	if err != nil || plain.ID() == c.ID() {
		t.Error("terms do not change the ID")
	}
}

// A charter without bonds keeps the ID it had before there were bonds.
func TestPlainCharterGolden(t *testing.T) {
	c, err := NewCharter("five strangers", "regtest", 0, five(t))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.ID().String(); got != goldenCharter {
		t.Errorf("got %s", got)
	}
}

// A charter with a cut has one encoding and an ID of its own, with terms and without.
func TestCharterWithCut(t *testing.T) {
	plain, err := NewCharter("x", "regtest", 4, five(t))
	if err != nil {
		t.Fatal(err)
	}
	const address = "bcrt1qdc6qh88lkdaf3899gnntk7q293ufq8fl4s6utq"
	for _, old := range []*Charter{plain, bonded(t)} {
		cut, err := NewCut("regtest", 50, address)
		if err != nil {
			t.Fatal(err)
		}
		c, err := old.WithCut(cut)
		if err != nil || c.ID() == old.ID() || c.CutAddress() != address {
			t.Fatalf("%v, %v", c, err)
		}
		text, err := c.Text()
		if err != nil {
			t.Fatal(err)
		}
		if again, err := ParseCharter(text); err != nil || again.ID() != c.ID() || again.Cut != cut {
			t.Errorf("%v\n%s", err, text)
		}
		raw := c.Bytes()
		if again, err := DecodeCharter(raw); err != nil || !bytes.Equal(again.Bytes(), raw) || again.Cut != cut {
			t.Errorf("%v", err)
		}
		size := 2 + 1 + len(cut.Script)
		for i := range size {
			bad := bytes.Clone(raw)
			bad[len(raw)-size+i] ^= 0x80
			if other, err := DecodeCharter(bad); err == nil && other.ID() == c.ID() || err != nil && !errors.Is(err, ErrCharter) {
				t.Errorf("byte %d: %v", i, err)
			}
		}
		if _, err := DecodeCharter(raw[:len(raw)-size]); !errors.Is(err, ErrCharter) {
			t.Errorf("without the cut that the version promises: %v", err)
		}
	}
	for name, bad := range map[string]struct {
		network string
		part    uint16
		address string
	}{
		"nothing": {"regtest", 0, address}, "too much": {"regtest", 1001, address}, "another network": {"mainnet", 50, address}, "no address": {"regtest", 50, "me"},
	} {
		if _, err := NewCut(bad.network, bad.part, bad.address); !errors.Is(err, ErrCharter) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Every field of the terms is part of the federation's ID.
func TestTermsAreCommitted(t *testing.T) {
	raw := bonded(t).Bytes()
	head := len(raw) - termsSize
	for i := range termsSize {
		bad := bytes.Clone(raw)
		bad[head+i] ^= 1
		c, err := DecodeCharter(bad)
		if err == nil && c.ID() == bonded(t).ID() {
			t.Errorf("byte %d of the terms counts for nothing", i)
		}
		if err != nil && !errors.Is(err, ErrCharter) {
			t.Errorf("byte %d: %v", i, err)
		}
	}
}

func TestTermsThatAreRefused(t *testing.T) {
	for name, change := range map[string]func(*Terms){
		"no denominator":          func(t *Terms) { t.Den = 0 },
		"minority":                func(t *Terms) { t.Num, t.Den = 1, 3 },
		"more than all":           func(t *Terms) { t.Num = 4 },
		"final before acting":     func(t *Terms) { t.Final = 2 },
		"epoch shorter than that": func(t *Terms) { t.MinEpoch = 9 },
		"refresh too soon":        func(t *Terms) { t.Refresh = 9 },
		"refresh too late":        func(t *Terms) { t.Refresh = 300 },
		"no window":               func(t *Terms) { t.Window = 0 },
		"no rounds":               func(t *Terms) { t.Round = 0 },
		"nobody may come":         func(t *Terms) { t.Joins = 0 },
		"pot":                     func(t *Terms) { t.PotTarget = -1 },
		"bond":                    func(t *Terms) { t.MinBond = 1 },
		"depth":                   func(t *Terms) { t.Depth = 0 },
		"fee":                     func(t *Terms) { t.MaxFeeRate = bitcoin.MaxFeeRate + 1 },
		"penalty":                 func(t *Terms) { t.Penalties[0] = 10_001 },
	} {
		terms := testTerms()
		change(&terms)
		if _, err := NewBonded("x", "regtest", five(t), terms); !errors.Is(err, ErrCharter) {
			t.Errorf("%s: %v", name, err)
		}
	}
	text, err := bonded(t).Text()
	if err != nil {
		t.Fatal(err)
	}
	for name, edit := range map[string][2]string{
		"threshold":    {"\nthreshold = 4", "\nthreshold = 3"},
		"version":      {"version = 2", "version = 1"},
		"penalties":    {"penalties_basis_points = [500, 2000, 10000]", "penalties_basis_points = [500, 2000]"},
		"recovery key": {"pot_target_sat", "recovery_key = '02'\npot_target_sat"},
	} {
		changed := strings.Replace(string(text), edit[0], edit[1], 1)
		if changed == string(text) {
			t.Fatalf("%s: nothing to edit in\n%s", name, text)
		}
		if _, err := ParseCharter([]byte(changed)); !errors.Is(err, ErrCharter) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Where coins have a value, epochs last so long that what comes late to an old address can be moved.
func TestEpochsHoldCoinbases(t *testing.T) {
	for network, least := range map[string]uint16{"regtest": 10, "signet": 200, "testnet4": 200, "mainnet": 2016} {
		terms := testTerms()
		terms.Delay, terms.Refresh = 4000, 3000
		for _, terms.MinEpoch = range []uint16{least - 1, least} {
			if _, err := NewBonded("x", network, five(t), terms); (err == nil) != (terms.MinEpoch == least) {
				t.Errorf("%s, %d blocks: %v", network, terms.MinEpoch, err)
			}
		}
	}
}

const goldenCharter = "cb6dce389a83aa46289868452cefc583124744c9e0688360a4674b9324038655"

func TestNamesOfKinds(t *testing.T) {
	for k, want := range map[Kind]string{Join: "join", Leave: "leave", Remove: "remove", Refresh: "refresh", 0: "unknown", 9: "unknown"} {
		if k.String() != want {
			t.Errorf("%d: %s", k, k)
		}
	}
	if _, err := hex.DecodeString(ID{1}.String()); err != nil {
		t.Error(err)
	}
}

// What members say and decide about the membership is in the log, and all must fold it alike.
func TestWireFormOfWords(t *testing.T) {
	w := newWorld(t, 4, 1)
	nd, state := w.honest(), w.state()
	application, err := NewApplication(state.Hash(), Application{Card: five(t)[4], Refund: script(4), Deposit: wire.OutPoint{Index: 3}, Value: 100_000}, &keysOf(t, 4, 0).Bond, [32]byte{})
	w.must(err)
	r := nd.m.acting
	r.own, r.hosts[r.self] = nil, nil
	for _, p := range []*Proposal{{Kind: Join, Application: application}, {Kind: Leave}, {Kind: Refresh},
		{Kind: Remove, Bond: [32]byte{5}, Class: epoch.Equivocation, Evidence: [32]byte{6}}} {
		nd.m.propose(r, p, new(effects))
	}
	nd.m.say(r, voteWord(ID{7}, true), new(effects))
	nd.m.announce(r, new(effects))
	forms := append(r.own, (&report{[32]byte{1}, true, [33]byte{2}, [][32]byte{{3}}}).encode(), (&report{ceremony: [32]byte{1}}).encode())
	seal := &epoch.Proposal{Next: state.Epoch, Deposits: []epoch.Deposit{{Bond: [32]byte{1}, OutPoint: wire.OutPoint{Index: 2}}},
		Sweep: []bitcoin.Coin{{OutPoint: wire.OutPoint{Index: 3}, Amount: 4, Path: bitcoin.Path{Branch: bitcoin.Change, Index: 5}}}, TopUp: 6, FeeRate: 7}
	for _, v := range []*value{{kind: valueBatch, height: 1, proposals: []ID{{2}}, exited: [][32]byte{{3}}}, {kind: valueSeal, height: 4, seal: seal},
		{kind: valueDrop, height: 5, blamed: [][32]byte{{6}}}, {kind: valueAbandon, height: 7}} {
		forms = append(forms, v.encode())
	}
	wireform.Hold(t, forms, protocols.Log, protocols.Treasury)
}

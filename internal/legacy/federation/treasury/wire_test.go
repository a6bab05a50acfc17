//go:build legacy

package treasury

import (
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/wireform"
)

// A hash that is there or not has one form for each.
func TestOptionalHash(t *testing.T) {
	for raw, ok := range map[string]bool{
		"\x00":                              true,
		"\x20" + strings.Repeat("\x01", 32): true,
		"\x20" + strings.Repeat("\x00", 32): false,
		"\x20" + strings.Repeat("\x01", 31): false,
		"\x01\x01":                          false,
		"":                                  false,
	} {
		if got := codec.Read([]byte(raw), func(c *codec.Codec) { optional(c, new([32]byte)) }); got != ok {
			t.Errorf("%x is read: %v", raw, got)
		}
	}
}

// Members send commands to each other, and agree on entries.
func TestWireForm(t *testing.T) {
	c := &Command{Author: 3, Counter: 7, Ops: []Op{
		Report{FeeRate: bitcoin.MinFeeRate, MaxFeeRate: bitcoin.MaxFeeRate, Confirmations: 6, Release: 1},
		Consent{Kind: Transaction, Debt: DebtID{1}, Payload: PayloadID{2}, Size: 100, Born: 9, Key: KeyID{3}, Wish: bitcoin.MinFeeRate},
		Withdraw{Debt: DebtID{1}}, Reserve{Key: KeyID{3}, Total: 5}, Watch{Key: KeyID{3}, Below: 6}, Say{"word"},
		Credit{Coin: wire.OutPoint{Hash: chainhash.Hash{8}, Index: 1}, Owners: PayloadID{9}, Size: 10},
		Certify{pool.Certificate{Signer: [32]byte{1}, Key: [32]byte{2}, Until: 3, Sig: [64]byte{4}}}, Lost{chainhash.Hash{7}},
	}}
	a := &Attempt{Debt: DebtID{1}, Payload: PayloadID{2}, Key: KeyID{3}, Inputs: []wire.OutPoint{{Hash: chainhash.Hash{4}, Index: 5}}, Rate: bitcoin.MinFeeRate,
		Change: 6, TxID: chainhash.Hash{7}, Fee: 8, Paid: 9, Weight: 10, Own: []Output{{Index: 1, Amount: 2}}, Left: PayloadID{3}, Began: chainhash.Hash{8}, Witnesses: protocols.Members{2}}
	e := &Entry{Parent: [32]byte{1}, Anchor: Block{9, chainhash.Hash{2}}, Facts: []Fact{{chainhash.Hash{3}, 4}}, Signed: []chainhash.Hash{{5}},
		Commands: []*Command{c}, Attempts: []*Attempt{a}, Change: []byte("change"), Ended: []wire.OutPoint{{Hash: chainhash.Hash{7}}}, State: [32]byte{6}}
	f := &Foreign{Key: KeyID{1}, Born: 2, Replaces: DebtID{3}, PSBT: []byte("psbt")}
	wireform.Hold(t, [][]byte{c.Encode(), e.encode(), f.Encode()}, protocols.Treasury, protocols.Log)

	// Entries name the State by its hash, members that are far behind get it whole, and the next epoch takes over a part.
	t.Run("state", func(t *testing.T) {
		s, err := New(Rules{Members: 2, Threshold: 2, Release: 1}, [32]byte{1})
		if err != nil {
			t.Fatal(err)
		}
		s.position, s.clock, s.orders, s.counters[1], s.reports[1] = 2, 3, 4, 5, c.Ops[0].(Report)
		s.payday.count, s.payday.last, s.certificates = 6, 7, []pool.Certificate{c.Ops[7].(Certify).Certificate}
		s.debts[a.Debt] = &Debt{ID: a.Debt, Kind: Payout, Born: 1, Claims: []Claim{{Payload: a.Payload, Author: 1, Size: 2, Consents: protocols.Members{3}}},
			Chosen: a.Payload, Order: 4, Key: a.Key, Wish: 5, Stalls: 6, Next: 7, Backers: 2}
		s.live = arrange([]*Attempt{a})
		s.keys[a.Key] = &Addresses{Receive: 1, Watched: 2, Change: 3, Given: []Given{{4, 5, 6}, {}}}
		s.rewards[a.Inputs[0]] = &Reward{Coin: a.Inputs[0], Born: 1, Tables: []PayloadID{{2}, {3}}, Fixed: []PayloadID{{4}, {}}, Owners: PayloadID{5}}
		s.hear(membership.Word{Author: 1, Text: []byte("word")})
		s.enter(Settled{DebtID{2}, PayloadID{3}, chainhash.Hash{4}, 5, 6, Title{"week 47", 7}})
		sum, id := s.hash(), HandoverID(s.Handover())
		wireform.Hold(t, [][]byte{s.Snapshot(), sum[:], s.Handover(), id[:]}, protocols.Treasury, protocols.Log)
	})
}

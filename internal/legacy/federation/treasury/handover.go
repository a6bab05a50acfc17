package treasury

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
)

const (
	handoverTag = "frostfed/v1/log/handover"
	// maxHandover bounds in bytes what an epoch takes over: members send it in one message. It has room for more than 5,000
	// settled debts, which are years of payouts.
	maxHandover = 960 << 10
)

// Handover returns the initial state of the next epoch's log: the debts that were paid, so that none is paid twice, the
// transactions that may still pay a list, and the certificates of the pool's addresses. After the entry that decides the
// transition no others are made, so this state has them all. Consents are not in it: members that still want a debt to
// be paid consent again. It returns nil while payments that are not settled make it too large.
func (s *State) Handover() []byte {
	h := nobody(s.rules.Release)
	h.clock, h.orders, h.certificates = s.clock, s.orders, s.certificates
	var live []*Attempt
	// The next epoch cannot spend the coins of other transactions, nor pay them again. One member could make any number of them.
	// Coins of the pool follow by themselves, see inheritance.
	needed := make(map[chainhash.Hash]bool)
	for _, a := range slices.Backward(s.Live()) { // parents come before their children
		if s.debts[a.Debt].Kind != Payout && !needed[a.TxID] {
			continue
		}
		for _, in := range a.Inputs {
			needed[in.Hash] = true
		}
		taken := *a
		taken.Own = nil                // of a key that the next epoch does not have
		taken.Began = chainhash.Hash{} // that is final by now, and the next epoch began with another one
		clear(taken.Witnesses[:])      // the next epoch numbers its members anew
		live = append(live, &taken)
		if h.debts[a.Debt] != nil {
			continue
		}
		d := &Debt{ID: a.Debt, Kind: s.debts[a.Debt].Kind, Born: s.debts[a.Debt].Born}
		for _, c := range s.debts[a.Debt].Claims {
			if s.pays(a.Debt, c.Payload) {
				d.Claims = append(d.Claims, Claim{Payload: c.Payload})
			}
		}
		h.debts[d.ID] = d
	}
	slices.Reverse(live)
	h.live = arrange(live)
	from, room := len(s.history), maxHandover-len(h.Snapshot())
	if room < 0 {
		return nil
	}
	for ; from > 0; from-- {
		if room -= len(codec.Write(s.history[from-1].form)); room < 0 {
			break
		}
	}
	for _, v := range s.history[from:] {
		h.enter(v)
	}
	return h.Snapshot()
}

// HandoverID is the hash by which an epoch names what it takes over.
func HandoverID(handover []byte) [32]byte { return memberkey.Hash(handoverTag, handover) }

// Succeed returns the State before the first entry of a log that takes over from the last epoch's.
// Errors are ErrSnapshot and ErrRules.
func Succeed(r Rules, log [32]byte, handover []byte) (*State, error) {
	s, err := New(r, log)
	if err != nil {
		return nil, err
	}
	h, err := Restore(nobody(r.Release).rules, [32]byte{}, handover)
	if err != nil {
		return nil, err
	}
	for _, v := range h.history {
		s.enter(v)
	}
	s.clock, s.orders, s.debts, s.live, s.certificates = h.clock, h.orders, h.debts, h.live, h.certificates
	s.sum = s.hash()
	return s, nil
}

// nobody returns an empty State of no log, in which a handover is written down.
func nobody(release uint8) *State {
	s, err := New(Rules{Members: 1, Threshold: 1, Release: release}, [32]byte{})
	if err != nil {
		panic("treasury: rules of a State that exists: " + err.Error())
	}
	return s
}

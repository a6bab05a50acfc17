package bonds

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxAddresses is the number of deposit addresses that are watched for a node whose bond is final. A node gets a new
// address with each treasury key. For a node without a final bond, all addresses stay watched, because its deposit may
// be on the way to any of them, or a reorganisation may move the deposit to another block.
const maxAddresses = 4

// Errors about deposits.
var (
	ErrNoKey      = errors.New("bonds: there is no treasury key to pay to")
	ErrDepositKey = errors.New("bonds: the deposit is not under a live treasury key")
	ErrDeposit    = errors.New("bonds: the output cannot serve as a deposit")
)

// DepositAddress returns the address to which the owner of card pays its deposit: at least Params.Deposit(), in a
// single output. The address is derived from the current treasury key. The error is [ErrNoKey] until the founding
// ceremony is complete.
func (m *Module) DepositAddress(card *membership.Card) (bond.Output, error) {
	return depositAddress(m.federation, m.key, card)
}

// InvitedDepositAddress is [Module.DepositAddress] for a node that cannot follow the log yet. The invitation must name
// a treasury key; see [membership.Invitation.WithTreasury]. Errors are [ErrNoKey] and those of [FederationOf].
func InvitedDepositAddress(invitation *membership.Invitation, card *membership.Card) (bond.Output, error) {
	federation, err := FederationOf(invitation.Charter)
	if err != nil {
		return bond.Output{}, err
	}
	return depositAddress(federation, invitation.Treasury, card)
}

func depositAddress(f *bond.Federation, key [33]byte, card *membership.Card) (bond.Output, error) {
	if key == [33]byte{} {
		return bond.Output{}, ErrNoKey
	}
	return f.DepositLock(key, card.Bond).Output()
}

// MatchDeposit returns the deposit for an admission, given an output as chain.Node.Unspent shows it. It returns an
// error that wraps [ErrDeposit] if the output is not the card's deposit under a live key, or is too small or too old.
func (m *Module) MatchDeposit(card *membership.Card, at wire.OutPoint, utxo chain.UTXO) (bond.Deposit, error) {
	switch {
	case utxo.Value < m.params.Deposit():
		return bond.Deposit{}, fmt.Errorf("%w: it has %v and needs %v", ErrDeposit, utxo.Value, m.params.Deposit())
	case m.isExpired(utxo.Height):
		return bond.Deposit{}, fmt.Errorf("%w: it is older than half its delay", ErrDeposit)
	}
	for _, key := range m.chain.TreasuryKeys() {
		address, err := depositAddress(m.federation, key, card)
		if err == nil && bytes.Equal(address.Script, utxo.Script) {
			return bond.Deposit{OutPoint: at, Key: key}, nil
		}
	}
	return bond.Deposit{}, fmt.Errorf("%w: it does not pay a deposit address of %s", ErrDeposit, card.Name)
}

// AdmitProposal returns the proposal to the module membership that admits a node which has paid a deposit. A node that
// pays after its admission needs only [membership.AdmitProposal].
func AdmitProposal(card *membership.Card, replaces module.MemberID, deposit bond.Deposit) []byte {
	return membership.AdmitProposalWithDeposit(card, replaces, codec.Write(depositForm(&deposit)))
}

// DecodeDeposit reads membership.Proposal.Deposit, or returns [ErrMalformed].
func DecodeDeposit(raw []byte) (bond.Deposit, error) {
	var deposit bond.Deposit
	if !codec.Read(raw, depositForm(&deposit)) {
		return bond.Deposit{}, ErrMalformed
	}
	return deposit, nil
}

func depositForm(d *bond.Deposit) func(*codec.Codec) {
	return func(c *codec.Codec) {
		bitcoin.FormOutPoint(c, &d.OutPoint)
		c.Fixed(d.Key[:])
	}
}

// followKey watches each node's deposit address under a new treasury key.
func (m *Module) followKey() {
	key, ok := m.chain.CurrentKey()
	if !ok || key.PublicKey() == m.key {
		return
	}
	m.key = key.PublicKey()
	for _, a := range m.accounts {
		if !a.isFormer {
			m.watchDeposits(a, m.key)
		}
	}
}

// watchDeposits watches a node's deposit address under a treasury key. It returns false if the key is zero.
func (m *Module) watchDeposits(a *account, key [33]byte) (chain.Watch, bool) {
	if key == [33]byte{} {
		return chain.Watch{}, false
	}
	address, err := m.federation.DepositLock(key, a.holder.BondKey).Output()
	if err != nil {
		return chain.Watch{}, false
	}
	watch := chain.Watch{Script: address.Script, Owner: Name, Key: key, Path: bond.DepositPath}
	if !slices.ContainsFunc(a.addresses, func(script []byte) bool { return bytes.Equal(script, watch.Script) }) {
		m.chain.WatchScript(watch)
		a.addresses = append(a.addresses, watch.Script)
	}
	for len(a.addresses) > maxAddresses && m.isFinal(a) {
		m.chain.UnwatchScript(a.addresses[0])
		a.addresses = a.addresses[1:]
	}
	return watch, true
}

// scan finds each node's deposit, and the largest donations.
func (m *Module) scan() {
	payers := make(map[string]*account)
	for _, a := range m.accounts {
		a.deposit = wire.OutPoint{}
		for _, script := range a.addresses {
			payers[string(script)] = a
		}
	}
	m.donations = nil
	for output := range m.chain.Unspent(Name) {
		if a := payers[string(output.Script)]; a != nil {
			m.considerDeposit(a, output)
		} else if output.Path == bond.DonationPath {
			m.considerDonation(output)
		}
	}
}

// considerDeposit makes output the deposit of a if it is usable and has more confirmations than the present deposit. A
// deposit does not expire while a transition is spending it.
func (m *Module) considerDeposit(a *account, output chain.Output) {
	_, isReserved := m.wallet.ReservedBy(output.OutPoint)
	if output.Value < m.params.Deposit() || m.isExpired(output.Height) && !isReserved {
		return
	}
	if best, ok := m.chain.Output(a.deposit); !ok || output.Height < best.Height {
		a.deposit = output.OutPoint
	}
}

// considerDonation keeps the largest donations that are worth their fee.
func (m *Module) considerDonation(output chain.Output) {
	rate, _ := m.chain.FeeRate()
	if output.Value <= bitcoin.InputFee(rate) || !m.wallet.IsFree(output) {
		return
	}
	m.donations = append(m.donations, bond.Donation{OutPoint: output.OutPoint, Value: output.Value, Key: output.Key})
	slices.SortStableFunc(m.donations, func(a, b bond.Donation) int { return cmp.Compare(b.Value, a.Value) })
	m.donations = m.donations[:min(len(m.donations), bond.MaxDonations)]
}

// isExpired reports whether half of the relative time lock of a deposit that confirmed at height has passed. The other
// half is reserved for a transition to confirm before the owner can take the deposit back (B1).
func (m *Module) isExpired(height bitcoin.Height) bool {
	return m.age(height) >= int(m.params.DepositDelay/2)
}

// age returns the largest number of confirmations that the block at height has had. A reorganisation does not lower it.
func (m *Module) age(height bitcoin.Height) int { return int(m.chain.MaxHeight()) - int(height) + 1 }

// newBond returns the bond that a node's deposit can become now.
func (m *Module) newBond(a *account) (bond.Bond, bool) {
	output, ok := m.chain.Output(a.deposit)
	if !ok || a.hasLeft || m.hasBond(a) || m.isExpired(output.Height) ||
		m.chain.Depth(output.Height) < bond.Confirmations || !m.wallet.IsFree(output) {
		return bond.Bond{}, false
	}
	return bond.Bond{
		Holder: a.holder, Admission: a.admission, Value: output.Value - m.params.EntryFee,
		Deposit: bond.Deposit{OutPoint: output.OutPoint, Key: output.Key},
	}, true
}

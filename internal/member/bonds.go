package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// ErrNoBonds means that the charter does not list the module bonds.
var ErrNoBonds = bonds.ErrNoBonds

// Bonds has the operations on the members' bonds.
type Bonds struct{ m *Member }

// Bonds returns the bonds. In a federation without bonds, their methods return ErrNoBonds.
func (m *Member) Bonds() Bonds { return Bonds{m} }

func (m *Member) hasBonds() bool { return m.core.Bitcoin != nil && m.core.Bitcoin.Bonds != nil }

// queryBonds is query for a function that needs the module bonds.
func queryBonds[T any](ctx context.Context, m *Member, f func(t turn, m *bonds.Module) (T, error)) (T, error) {
	if !m.hasBonds() {
		return *new(T), ErrNoBonds
	}
	return queryMoney(ctx, m, func(t turn) (T, error) { return f(t, t.Bitcoin.Bonds) })
}

// A Deposit describes the payment that a node must make for its bond.
type Deposit struct {
	bond.Output

	// Amount is the smallest payment that counts. It must be in a single output.
	Amount bitcoin.Sat
}

// DepositAddress returns where the owner of a card pays its deposit. A founder waits until the founding is complete. A
// newcomer that cannot follow the log yet goes by its invitation.
func (bs Bonds) DepositAddress(ctx context.Context, card *membership.Card) (Deposit, error) {
	if !bs.m.hasBonds() {
		return Deposit{}, ErrNoBonds
	}
	var deposit Deposit
	err := bs.m.await(ctx, func(t turn) (done bool, err error) {
		_, hasKey := t.Bitcoin.Chain.CurrentKey()
		switch invitation := bs.m.cfg.Core.Invitation; {
		case hasKey && t.IsTrusted():
			deposit.Output, err = t.Bitcoin.Bonds.DepositAddress(card)
		case invitation != nil:
			deposit.Output, err = bonds.InvitedDepositAddress(invitation, card)
		default:
			return false, nil
		}
		deposit.Amount = t.Bitcoin.Bonds.Params().Deposit()
		return true, err
	})
	if err != nil {
		return Deposit{}, bs.m.explain(err)
	}
	return deposit, nil
}

// AdmitWithDeposit is [Member.Admit] for a node that has paid its deposit. This member's own Bitcoin node must show the
// output as unspent and bond.Confirmations deep. Otherwise the error wraps bonds.ErrDeposit.
func (bs Bonds) AdmitWithDeposit(ctx context.Context, card *membership.Card, replaces string, at wire.OutPoint) error {
	deposit, err := bs.DepositToAdmit(ctx, card, at)
	if err != nil {
		return err
	}
	return bs.m.admit(ctx, card, replaces, deposit)
}

// DepositToAdmit is [Bonds.VerifyDeposit] for an approval that may come after the decision. It returns nil if the node
// has been admitted and lacks no deposit, because a transition may then have spent the output.
func (bs Bonds) DepositToAdmit(ctx context.Context, card *membership.Card, at wire.OutPoint) (*bond.Deposit, error) {
	deposit, err := bs.VerifyDeposit(ctx, card, at)
	return queryBonds(ctx, bs.m, func(t turn, _ *bonds.Module) (*bond.Deposit, error) {
		if _, isAdmitted := t.activeNode(card.NodeID()); !isAdmitted {
			return &deposit, err
		}
		waits := t.waits()
		missing, _ := findWait(waits, bonds.WaitDeposit)
		_, isImporting := findWait(waits, chain.WaitImport)
		if !isImporting && slices.Contains(missing.Members, card.NodeID()) {
			return nil, fmt.Errorf("%s is %w, and without this deposit", card.Name, membership.ErrAdmitted)
		}
		return nil, nil
	})
}

// VerifyDeposit returns the deposit that an admission can name, under the conditions of [Bonds.AdmitWithDeposit].
func (bs Bonds) VerifyDeposit(ctx context.Context, card *membership.Card, at wire.OutPoint) (bond.Deposit, error) {
	if !bs.m.hasBonds() {
		return bond.Deposit{}, ErrNoBonds
	}
	utxo, err := bs.lookUp(ctx, at)
	if err != nil {
		return bond.Deposit{}, err
	}
	return queryBonds(ctx, bs.m, func(_ turn, m *bonds.Module) (bond.Deposit, error) {
		return m.MatchDeposit(card, at, utxo)
	})
}

// lookUp returns the output of a deposit, if this member's Bitcoin node shows it as unspent and deep enough.
func (bs Bonds) lookUp(ctx context.Context, at wire.OutPoint) (chain.UTXO, error) {
	return callNode(ctx, bs.m, func(node chain.Node) (chain.UTXO, error) { return lookUpDeposit(node, at) })
}

func lookUpDeposit(node chain.Node, at wire.OutPoint) (chain.UTXO, error) {
	status, err := node.Status()
	if err != nil {
		return chain.UTXO{}, fmt.Errorf("%w: %w", ErrBitcoinNode, err)
	}
	utxo, isUnspent, err := node.Unspent(at)
	switch depth := int(status.Height) - int(utxo.Height) + 1; {
	case err != nil:
		return utxo, fmt.Errorf("look up the deposit: %w: %w", ErrBitcoinNode, err)
	case !isUnspent:
		return utxo, fmt.Errorf("%w: %v is spent or unconfirmed", bonds.ErrDeposit, at)
	case depth < bond.Confirmations:
		return utxo, fmt.Errorf("%w: %v has %d of %d confirmations", bonds.ErrDeposit, at, depth, bond.Confirmations)
	}
	return utxo, nil
}

// ErrBitcoinNode means that this member's Bitcoin node has not returned the data that a call needs.
var ErrBitcoinNode = errors.New("the Bitcoin node has failed")

// callNode runs a function that calls this member's Bitcoin node, outside the loop. It stops waiting when ctx ends.
func callNode[T any](ctx context.Context, m *Member, f func(chain.Node) (T, error)) (T, error) {
	var result T
	done := make(chan error, 1)
	go func() {
		done <- logging.Catch(m.cfg.Log, "the Bitcoin backend", func() (err error) {
			result, err = f(m.cfg.Core.Bitcoin.Node)
			return err
		})
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
}

// A BondStatus describes all bonds and the fee reserve.
type BondStatus struct {
	Params  bonds.Params
	Reserve bonds.Reserve

	// Nodes holds each member and applicant, and each former node until its refund is final.
	Nodes []bonds.Status

	// Transitions is the number of transitions that [Bonds.ProvenTransition] can prove.
	Transitions int
}

// Status returns the present state of the bonds.
func (bs Bonds) Status(ctx context.Context) (BondStatus, error) {
	return queryBonds(ctx, bs.m, func(_ turn, m *bonds.Module) (BondStatus, error) {
		s := BondStatus{Params: m.Params(), Reserve: m.Reserve(), Nodes: m.Bonds(), Transitions: len(m.History())}
		return s, nil
	})
}

// Transitions returns the transitions that are bond.Confirmations deep, from a number on. The first has the number 0.
func (bs Bonds) Transitions(ctx context.Context, from uint32, limit int) (Page[bonds.Transition], error) {
	return queryBonds(ctx, bs.m, func(_ turn, m *bonds.Module) (Page[bonds.Transition], error) {
		history := m.History()
		later := slices.Values(history[min(uint64(from), uint64(len(history))):])
		return pageOf(later, limit, func(t bonds.Transition) bonds.Transition { return t }), nil
	})
}

// ErrUnknownTransition means that no transition with a number is deep enough.
var ErrUnknownTransition = errors.New("unknown transition")

// ProvenTransition returns the transition with a number and its proof, which outsiders check with
// bond.Federation.Verify. It reads blocks from this member's Bitcoin node.
func (bs Bonds) ProvenTransition(ctx context.Context, number uint32) (bonds.Transition, *bond.Proof, error) {
	page, err := bs.Transitions(ctx, number, 1)
	if err != nil {
		return bonds.Transition{}, nil, err
	}
	if len(page.Items) == 0 {
		return bonds.Transition{}, nil, fmt.Errorf("%w: %d", ErrUnknownTransition, number)
	}
	proof, err := callNode(ctx, bs.m, func(node chain.Node) (*bond.Proof, error) {
		proof, err := page.Items[0].Prove(node)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBitcoinNode, err)
		}
		return proof, nil
	})
	return page.Items[0], proof, err
}

// Claims returns the outputs that the owner of a bond key can spend alone, now or later; see [bonds.Module.Claims].
func (bs Bonds) Claims(ctx context.Context, bondKey [32]byte) ([]bond.UTXO, error) {
	return queryBonds(ctx, bs.m, func(_ turn, m *bonds.Module) ([]bond.UTXO, error) { return m.Claims(bondKey), nil })
}

// saveClaims stores this member's claims if the events of a batch may have changed them. It runs before the batch's
// messages leave, so this member signs no transition that its file lacks.
func (m *Member) saveClaims(events []module.Event) error {
	if !m.hasBonds() || m.cfg.SaveClaims == nil {
		return nil
	}
	m.claimsAreStale = m.claimsAreStale || m.isReplaying || slices.ContainsFunc(events, changesClaims)
	if !m.claimsAreStale || !m.core.IsTrusted() {
		return nil
	}
	m.claimsAreStale = false
	height, _ := m.core.Bitcoin.Chain.Tip()
	bondKey := m.cfg.Core.Keys.Bond.Public()
	return m.cfg.SaveClaims(height, m.core.Bitcoin.Bonds.Claims([32]byte(bondKey[1:])))
}

func changesClaims(event module.Event) bool {
	switch e := event.(type) {
	case wallet.Booked:
		return e.Entry.Account == bonds.Name
	case bonds.TransitionBuilt, replica.Gap, replica.Switched:
		return true
	}
	return false
}

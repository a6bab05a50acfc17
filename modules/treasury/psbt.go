package treasury

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// preparePSBT checks a transaction that was composed outside the federation (T7). The transaction either begins a new
// payment, or replaces an earlier PSBT as the next attempt of that PSBT's payment.
func (m *Module) preparePSBT(motion module.Motion, r *decodedProposal) (effect, error) {
	earlier, replaces := m.replacedBy(r.packet.Tx())
	p, err := m.recordOfPSBT(r, earlier)
	if err != nil {
		return nil, err
	}
	attempt, err := m.attemptOfPSBT(r)
	if err != nil {
		return nil, err
	}
	p.id, p.proposal, p.author = r.id, motion.ID, motion.Author
	p.amount, _ = measure(payeesOf(attempt))
	n := note{shares: []share{{p.number, span{0, 1}, p.amount}}, change: m.nextChange, proposal: motion.ID}
	n.approvers = motion.Voters
	attempt.Note = codec.Write(n.form)

	if replaces {
		err = m.checkReplacement(earlier, attempt)
	} else {
		err = m.wallet.CheckBegin(terms, attempt)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	return func(env module.Env) (err error) {
		id := earlier.ID
		if replaces {
			err = m.wallet.AddAttempt(env, Name, id, attempt)
		} else {
			id, err = m.begin(env, attempt)
		}
		if err != nil {
			return err
		}
		p.parts = []Part{{From: 0, To: 1, State: Paying, Amount: p.amount, Payment: id}}
		m.put(p)
		m.touch(earlier)
		return nil
	}, nil
}

// replacedBy returns the payment of an earlier PSBT that tx replaces, which is the payment whose conflict input tx
// spends.
func (m *Module) replacedBy(tx *wire.MsgTx) (wallet.Payment, bool) {
	for _, in := range tx.TxIn {
		p, ok := m.wallet.ReservedBy(in.PreviousOutPoint)
		if ok && p.Owner == Name && p.Attempts[0].Fixed && p.Conflict == in.PreviousOutPoint {
			return p, true
		}
	}
	return wallet.Payment{}, false
}

// recordOfPSBT returns the payout record for a PSBT. If the PSBT replaces an earlier PSBT with the same reference, it
// reuses that record, which is safe because at most one of the two transactions can confirm. If the PSBT replaces none,
// the record is new.
func (m *Module) recordOfPSBT(r *decodedProposal, replaced wallet.Payment) (*payout, error) {
	p := m.book.find(r.Reference)
	if p != nil && p.isPSBT && !p.dropped && p.parts[0].Payment == replaced.ID && p.id != r.id {
		return p.clone(), nil
	}
	if err := m.checkReference(r); err != nil {
		return nil, err
	}
	return &payout{number: m.book.nextNumber(), reference: r.Reference, isPSBT: true, fixedRows: 1, begun: true}, nil
}

func (m *Module) checkReplacement(p wallet.Payment, next wallet.Attempt) error {
	txid := next.Tx.TxHash()
	if slices.ContainsFunc(p.Attempts, func(a wallet.Attempt) bool { return a.TxID == txid }) {
		return fmt.Errorf("payment %d has this transaction already", p.ID)
	}
	return m.wallet.CheckAddAttempt(Name, p.ID, next)
}

// attemptOfPSBT returns the attempt without its note. The wallet checks the rest: amounts, outputs, size and fee.
func (m *Module) attemptOfPSBT(r *decodedProposal) (wallet.Attempt, error) {
	tx := r.packet.Tx().Copy()
	if len(tx.TxIn) > bitcoin.MaxPSBTSignatures {
		return wallet.Attempt{}, fmt.Errorf("%w: it has too many inputs", ErrPSBT)
	}
	attempt := wallet.Attempt{Tx: tx, Fixed: true}
	for i, in := range tx.TxIn {
		var input wallet.Input
		var err error
		if utxo, ok := m.chain.Output(in.PreviousOutPoint); ok {
			input, err = m.ownInput(r, i, utxo)
		} else {
			input, in.Witness, err = foreignInput(r.packet, i)
		}
		if err != nil {
			return wallet.Attempt{}, fmt.Errorf("%w: input %d: %w", ErrPSBT, i, err)
		}
		attempt.Inputs = append(attempt.Inputs, input)
	}
	// Former members hold shares of older keys. So an output to an older key counts as a payee, to which limits and
	// validators apply.
	changeOutputs := 0
	for _, out := range tx.TxOut {
		watch, isChange := m.findChange(out.PkScript)
		if !isChange {
			continue
		}
		// Spending limits do not apply to change, so without this bound one member could split the funds into dust.
		if changeOutputs++; changeOutputs > ChangeAddresses {
			return wallet.Attempt{}, fmt.Errorf("%w: it has more than %d change outputs", ErrPSBT, ChangeAddresses)
		}
		if !attempt.IsChange(watch.Script) {
			attempt.Change = append(attempt.Change, watch)
		}
	}
	return attempt, nil
}

func (m *Module) ownInput(r *decodedProposal, i int, utxo chain.Output) (wallet.Input, error) {
	in, claimed := r.packet.Packet().Inputs[i], r.packet.Spent(i)
	switch {
	case utxo.Owner != Name:
		return wallet.Input{}, fmt.Errorf("it spends a UTXO of the module %s", utxo.Owner)
	case in.SighashType != txscript.SigHashDefault && in.SighashType != txscript.SigHashAll:
		return wallet.Input{}, bitcoin.ErrSighashType
	case claimed != nil && (claimed.Value != int64(utxo.Value) || !bytes.Equal(claimed.PkScript, utxo.Script)):
		// The actual fee would differ from the fee that the author of the PSBT has calculated.
		return wallet.Input{}, fmt.Errorf("it misstates the amount or script of a UTXO of %v", utxo.Value)
	}
	// Deriving the tweaks is the slow part of a check, and an undecided proposal is checked after each entry.
	input, ok := r.inputs[utxo.OutPoint]
	if ok && input.Key == utxo.Key {
		return input, nil
	}
	input, err := m.wallet.Input(utxo)
	if err == nil {
		r.inputs[utxo.OutPoint] = input
	}
	return input, err
}

// foreignInput returns an input that is not the federation's, with its final witness.
func foreignInput(packet *bitcoin.PSBT, i int) (wallet.Input, wire.TxWitness, error) {
	in, spent := packet.Packet().Inputs[i], packet.Spent(i)
	witness, ok := parseWitness(in.FinalScriptWitness)
	if !ok || spent == nil || len(in.FinalScriptSig) > 0 {
		return wallet.Input{}, nil, errNotFinal
	}
	outpoint := packet.Tx().TxIn[i].PreviousOutPoint
	return wallet.Input{OutPoint: outpoint, Value: bitcoin.Sat(spent.Value), Script: spent.PkScript}, witness, nil
}

var errNotFinal = errors.New("it is not a confirmed UTXO of the treasury, " +
	"so it must be native SegWit, finalized, and name the output that it spends")

// parseWitness reads a witness of at least one item, as PSBT_IN_FINAL_SCRIPTWITNESS holds it.
func parseWitness(raw []byte) (witness wire.TxWitness, ok bool) {
	r := bytes.NewReader(raw)
	count, err := wire.ReadVarInt(r, 0)
	if err != nil || count == 0 || count > txscript.MaxStackSize {
		return nil, false
	}
	for range count {
		item, err := wire.ReadVarBytes(r, 0, uint32(r.Len()), "witness")
		if err != nil {
			return nil, false
		}
		witness = append(witness, item)
	}
	return witness, r.Len() == 0
}

// payeesOf returns the outputs of an attempt that are not change.
func payeesOf(a wallet.Attempt) (payees []bitcoin.Payee) {
	for _, out := range a.Tx.TxOut {
		if !a.IsChange(out.PkScript) {
			payees = append(payees, bitcoin.Payee{Script: out.PkScript, Amount: bitcoin.Sat(out.Value)})
		}
	}
	return payees
}

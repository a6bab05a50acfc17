package sim

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A reserveProof is an auditor's request for a proof of reserves from one treasury key (spec signer-24).
type reserveProof struct {
	*economy

	proposer *Node
	key      int // index into audit.keys
	message  string

	// situation is what the proof counts as once it's signed, such as reachedProofInSweep.
	situation string

	isSigned bool
}

// auditAtEvent sometimes asks for a proof of reserves just as a payout, sweep or rotation gets under way.
func (e *economy) auditAtEvent(event module.Event) {
	var situation string
	odds := 3
	switch event := event.(type) {
	case membership.TargetCommitteeChosen:
		situation = reachedProofInRotation
	case wallet.AttemptAdded:
		if event.Payment.Owner != treasury.Name {
			return
		}
		situation = reachedProofInSweep
		if len(e.audit.payments[event.Payment.ID-1].newest().payees) > 0 {
			situation = reachedProofInPayout
			odds = 12
		}
	default:
		return
	}

	w := e.world
	if random := w.nextStream(situation); e.hasAuditor && random.chance(odds) && len(w.authors()) > 0 {
		proposer, key := pick(random, w.authors()), random.intN(len(e.audit.keys))
		w.After(0, func() { e.proveReserves(proposer, key, situation) })
	}
}

// proveReserves has a member ask for a proof of reserves, and sets its deadline.
func (e *economy) proveReserves(proposer *Node, key int, situation string) *reserveProof {
	w := e.world
	e.proofs++
	message := fmt.Sprint(bitcoin.ReservesPrefix(w.Charter.ID()), "audit-", e.proofs)
	p := &reserveProof{economy: e, proposer: proposer, key: key, message: message, situation: situation}
	w.logf("%v asks treasury key %d for proof of reserves %d", proposer, key, e.proofs)

	e.require(fmt.Sprintf("%v has proof of reserves %d", proposer, e.proofs), confirmationLimit, func() bool {
		return !p.isNeeded() || proposer.isAsleep
	})
	p.ask()
	return p
}

func (p *reserveProof) isNeeded() bool {
	n := p.proposer
	return !p.isSigned && p.outsiders.retiredIn[p.key] == 0 && !n.isGone && !p.world.ledger.hasLeft(n)
}

// ask repeats the request until it's signed. It may be refused for a while, for example during a suspected theft.
func (p *reserveProof) ask() {
	n := p.proposer
	if !p.isNeeded() {
		return
	}
	if n.process == nil {
		n.atStart = append(n.atStart, p.ask)
		return
	}
	p.world.After(retryDelay, p.ask)

	status, err := p.request(signer.BIP322, []byte(p.message), p.message)
	switch {
	case errors.Is(err, signer.ErrInvalid) || errors.Is(err, signer.ErrIdempotency):
		p.world.failf("signer-24: %v cannot ask for a proof of reserves: %v", n, err)
	case err == nil && status.State == signer.Signed:
		p.isSigned = true
		p.verify(string(status.Result))
		p.checkSpendIsRefused()
		p.clients.reached[p.situation]++
	}
}

// request asks the key to sign for its first address. The deadline covers the errors of skewClocks.
func (p *reserveProof) request(kind signer.Kind, data []byte, idempotencyKey string) (signer.Status, error) {
	payload := signer.Payload{Kind: kind, Data: data, Path: []uint32{0, 0}, Taproot: kind == signer.BIP340}
	var status signer.Status
	err := p.proposer.callSigner(func(local module.Local) (effects module.Effects, err error) {
		status, effects, err = p.proposer.Core.Signer.Request(local, signer.RequestParams{
			Key:            p.outsiders.names[p.key],
			Payload:        payload,
			IdempotencyKey: idempotencyKey,
			Deadline:       p.world.date() + int64(3*Day),
		})
		return effects, err
	})
	return status, err
}

func (p *reserveProof) script() []byte {
	return must.Get(p.audit.keys[p.key].Derive(bitcoin.Path{Branch: bitcoin.Receive})).Script
}

// verify checks that the first address has signed BIP 322's transaction for the message, which it builds from the BIP.
// That transaction descends from an output that can't exist, so the signature can't spend anything.
func (p *reserveProof) verify(signature string) {
	hash := chainhash.TaggedHash([]byte("BIP0322-signed-message"), []byte(p.message))
	toSpend := &wire.MsgTx{
		TxIn: []*wire.TxIn{{
			PreviousOutPoint: wire.OutPoint{Index: wire.MaxPrevOutIndex},
			SignatureScript:  append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...),
		}},
		TxOut: []*wire.TxOut{wire.NewTxOut(0, p.script())},
	}
	toSign := &wire.MsgTx{
		TxIn:  []*wire.TxIn{{PreviousOutPoint: outPoint(toSpend.TxHash(), 0)}},
		TxOut: []*wire.TxOut{wire.NewTxOut(0, []byte{txscript.OP_RETURN})},
	}
	sighash := must.Get(bitcoin.Sighashes(toSign, toSpend.TxOut))[0]

	signature = strings.TrimPrefix(signature, bitcoin.BIP322Prefix)
	witness, err := base64.StdEncoding.DecodeString(signature)
	witness = bytes.TrimPrefix(witness, []byte{1, 64}) // one element of 64 bytes
	evenKey := append([]byte{2}, p.script()[2:]...)
	if err != nil || !memberkey.Verify(evenKey, sighash[:], witness) {
		p.world.failf("signer-24: %q isn't a signature on the unspendable transaction for %q", signature, p.message)
	}

	if !hasRealCurve {
		return // A descriptor with a mock key can't be parsed.
	}
	descriptor := p.audit.keys[p.key].Descriptor()
	proof := bitcoin.ReserveProof{Message: p.message, Descriptor: descriptor, Signature: signature}
	if err := proof.Verify(); err != nil {
		p.world.failf("signer-24: the proof for %q doesn't verify: %v", p.message, err)
	}
}

// checkSpendIsRefused checks that the same call doesn't get the key to sign a transaction that could be mined.
func (p *reserveProof) checkSpendIsRefused() {
	if p.proposer.process == nil {
		return // It crashed during the last call.
	}

	spend := &wire.MsgTx{
		Version: 2,
		TxIn:    []*wire.TxIn{{PreviousOutPoint: outPoint(chainhash.HashH([]byte("a deposit")), 0)}},
		TxOut:   []*wire.TxOut{market.Output(market.Script("adversary"), BTC/2)},
	}
	sighash := must.Get(bitcoin.Sighashes(spend, []*wire.TxOut{market.Output(p.script(), BTC)}))[0]
	if _, err := p.request(signer.BIP340, sighash[:], ""); err == nil {
		p.world.failf("signer-24: %v opened a request for a treasury key to sign a spend", p.proposer)
	}
}

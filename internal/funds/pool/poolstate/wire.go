package poolstate

import (
	"errors"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors for rejected direct operations and motions. An invalid table is rejected with pool.ErrBalanceTable.
var (
	ErrMalformed = errors.New("pool: malformed operation or motion")
	ErrStale     = errors.New("pool: operation or motion is out of date")
	ErrFinal     = errors.New("pool: reward not found, or its balance table can no longer change")
	ErrNotDue    = errors.New("pool: UTXO is not due for renewal")
	ErrLimit     = errors.New("pool: limit reached")
)

// The first byte of each direct operation, observation and proposal.
const (
	opReport  byte = iota + 1 // direct operation
	opEndorse                 // direct operation
	opCertify                 // direct operation
	opCredit                  // observation
	opRenew                   // observation
	opPayday                  // system proposal
	opLimit                   // direct operation
	opClose                   // proposal
)

// A message is the body of a direct operation, observation or proposal.
type message interface{ layout(c *codec.Codec) }

func encode(m message) []byte { return codec.Write(m.layout) }

// decode returns a pointer to one of the message types, or nil if raw is malformed.
func decode(raw []byte) message {
	if len(raw) == 0 {
		return nil
	}

	var m message
	switch raw[0] {
	case opReport:
		m = new(reportOp)
	case opLimit:
		m = new(limitOp)
	case opEndorse:
		m = new(endorsement)
	case opCertify:
		m = new(certificate)
	case opCredit:
		m = new(credit)
	case opClose:
		m = new(closeProposal)
	case opRenew:
		m = new(renewal)
	case opPayday:
		m = new(paydayProposal)
	}

	if m == nil || !codec.Read(raw, m.layout) {
		return nil
	}
	return m
}

// A reportOp announces which table its author computed for a reward, or why it couldn't compute one (spec pool-5).
type reportOp struct {
	reward   wire.OutPoint
	revision int
	table    module.Hash
	problem  Problem
}

func (s *reportOp) layout(c *codec.Codec) {
	c.Const(opReport)
	bitcoin.LayoutOutPoint(c, &s.reward)
	codec.Int(c, 1, &s.revision)
	c.Fixed(s.table[:])
	codec.Int(c, 1, &s.problem)
	c.Check(s.problem <= retraction)
}

// An endorsement is a founder's signature on the pool's first key (spec pool-19).
type endorsement struct{ signature [64]byte }

func (e *endorsement) layout(c *codec.Codec) {
	c.Const(opEndorse)
	c.Fixed(e.signature[:])
}

// A certificate is a signature on a later pool key, made with the previous one (spec pool-19).
type certificate struct {
	generation int
	signature  [64]byte
}

func (s *certificate) layout(c *codec.Codec) {
	c.Const(opCertify)
	codec.Int(c, 2, &s.generation)
	c.Fixed(s.signature[:])
}

// A credit is an observation carrying one chunk of a reward's next table (spec pool-4). A credit with no table or chunk
// removes the current table.
type credit struct {
	reward   wire.OutPoint
	revision int
	table    module.Hash
	chunk    []byte
}

func (o *credit) layout(c *codec.Codec) {
	c.Const(opCredit)
	bitcoin.LayoutOutPoint(c, &o.reward)
	codec.Int(c, 1, &o.revision)
	c.Fixed(o.table[:])
	c.Rest(&o.chunk)
	c.Check(len(o.chunk) <= maxChunkSize && (o.table == noTable) == (len(o.chunk) == 0))
}

// A renewal is an observation that a UTXO should move to the pool's current address (spec pool-13).
type renewal struct{ utxo wire.OutPoint }

func (o *renewal) layout(c *codec.Codec) {
	c.Const(opRenew)
	bitcoin.LayoutOutPoint(c, &o.utxo)
}

// A Proposal is a decoded proposal for this module.
type Proposal struct {
	// Close is true for a [CloseProposal].
	Close bool

	// Payday is set for a payday. Its Proposal and Inputs fields are zero, since they're only stored in the state.
	Payday *Payday
}

// ParseProposal decodes a proposal or returns [ErrMalformed]. It doesn't check the proposal against the state.
func ParseProposal(body []byte) (Proposal, error) {
	switch m := decode(body).(type) {
	case *closeProposal:
		return Proposal{Close: true}, nil
	case *paydayProposal:
		return Proposal{Payday: &Payday{Height: m.height, Payees: m.count, Amount: m.amount}}, nil
	}
	return Proposal{}, ErrMalformed
}

// A paydayProposal is the body of a payday proposal. It's only a summary; the rows are stored in the state.
type paydayProposal struct {
	height bitcoin.Height // when the payday was proposed
	payees module.Hash    // ID of the payee table
	count  int            // number of payees
	amount bitcoin.Sat    // sum of their balances
}

func (d *paydayProposal) layout(c *codec.Codec) {
	c.Const(opPayday)
	codec.Int(c, 4, &d.height)
	c.Fixed(d.payees[:])
	codec.Int(c, 4, &d.count)
	codec.Int(c, 8, &d.amount)
}

// keyOf returns the blobmap.Map key for an outpoint.
func keyOf(op wire.OutPoint) string {
	return string(codec.Write(func(c *codec.Codec) { bitcoin.LayoutOutPoint(c, &op) }))
}

func layoutOutPoints(c *codec.Codec, list *[]wire.OutPoint) {
	codec.List(c, 4, list, func(op *wire.OutPoint) { bitcoin.LayoutOutPoint(c, op) })
}

func layoutHashes(c *codec.Codec, list *[]module.Hash) {
	codec.List(c, 4, list, func(hash *module.Hash) { c.Fixed(hash[:]) })
}

// noOutPoint represents the absence of an output.
var noOutPoint wire.OutPoint

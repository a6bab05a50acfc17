package treasury

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// Sizes in bytes.
const (
	// MaxContext is the largest size of Proposal.Context, which a proposer attaches for the validators.
	MaxContext = 16 << 10

	// MaxPSBT is the largest size of a PSBT in its binary encoding.
	MaxPSBT = 1 << 20
)

// An Action is the kind of a proposal to this module.
type Action uint8

// The actions.
const (
	PayList Action = iota + 1 // queue a payout list (T1)
	PayPSBT                   // sign and broadcast a transaction that was composed elsewhere (T7)
	Drop                      // cancel a payout as far as possible (T8)
	Watch                     // increase the limits on addresses (T10)
	Sweep                     // move UTXOs to the current key; only the module drafts it (T11)
)

// A Proposal is the content of a proposal to this module.
type Proposal struct {
	Action Action

	// Reference names the payout of PayList, PayPSBT and Drop. It has 1 to bitcoin.MaxReference printable ASCII
	// characters.
	Reference string

	// List and LastHeight are set for PayList. The payout expires if no payment for it has begun by the time that the
	// state's tip is at LastHeight. If LastHeight is 0, the payout never expires.
	List       bitcoin.PayoutList
	LastHeight bitcoin.Height

	// PSBT belongs to PayPSBT. It is in binary.
	PSBT []byte

	// Context is shown to the validators of PayList and PayPSBT.
	Context []byte

	// Quota belongs to Watch.
	Quota Quota

	// UTXOs holds the outpoints that a Sweep spends.
	UTXOs []wire.OutPoint
}

func (r *Proposal) form(c *codec.Codec) {
	codec.Int(c, 1, &r.Action)
	switch r.Action {
	case PayList:
		codec.Int(c, 4, &r.LastHeight)
		codec.Bytes(c, 2, &r.Context)
		r.formList(c)
	case PayPSBT:
		codec.Bytes(c, 1, &r.Reference)
		codec.Bytes(c, 2, &r.Context)
		c.Rest(&r.PSBT)
	case Drop:
		codec.Bytes(c, 1, &r.Reference)
	case Watch:
		r.Quota.form(c)
	case Sweep:
		codec.List(c, 1, &r.UTXOs, func(utxo *wire.OutPoint) { bitcoin.FormOutPoint(c, utxo) })
	default:
		c.Check(false)
	}
}

func (r *Proposal) formList(c *codec.Codec) {
	var raw []byte
	if !c.Reading() {
		raw = r.List.Encode()
	}
	if c.Rest(&raw); c.Reading() {
		list, err := bitcoin.DecodePayoutList(raw)
		c.Check(err == nil)
		r.List, r.Reference = list, list.Reference
	}
}

// check validates the fields of a proposal without consulting the state.
func (r *Proposal) check() error {
	switch {
	case r.Action == Watch:
		return r.Quota.check()
	case r.Action == Sweep:
		return nil
	case len(r.Context) > MaxContext:
		return fmt.Errorf("%w: the context has more than %d bytes", ErrMalformed, MaxContext)
	case len(r.PSBT) > MaxPSBT:
		return fmt.Errorf("%w: it has more than %d bytes", ErrPSBT, MaxPSBT)
	case r.Reference == "":
		return fmt.Errorf("%w: the reference is empty", ErrMalformed)
	}
	return bitcoin.CheckReference(r.Reference)
}

func (r *Proposal) encode() ([]byte, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	return codec.Write(r.form), nil
}

// ListReference returns the reference under which [PayoutProposal] queues list. That is the list's own reference, or
// the list's ID in hexadecimal if it has no reference. So even a list without a reference is paid at most once.
func ListReference(list bitcoin.PayoutList) string {
	if list.Reference == "" {
		return list.ID().String()
	}
	return list.Reference
}

// PayoutProposal encodes the proposal to pay a list that package bitcoin has made. See [Proposal] for the arguments.
func PayoutProposal(list bitcoin.PayoutList, lastHeight bitcoin.Height, context []byte) ([]byte, error) {
	list.Reference = ListReference(list)
	r := Proposal{Action: PayList, Reference: list.Reference, List: list, LastHeight: lastHeight, Context: context}
	return r.encode()
}

// PSBTProposal encodes the request to sign and broadcast a PSBT. An empty reference stands for the txid.
func PSBTProposal(reference string, packet *bitcoin.PSBT, context []byte) ([]byte, error) {
	raw, err := packet.Bytes()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPSBT, err)
	}
	if reference == "" {
		reference = packet.Tx().TxID()
	}
	r := Proposal{Action: PayPSBT, Reference: reference, PSBT: raw, Context: context}
	return r.encode()
}

// DropProposal encodes the proposal to cancel the payout with a reference.
func DropProposal(reference string) ([]byte, error) {
	r := Proposal{Action: Drop, Reference: reference}
	return r.encode()
}

// WatchProposal encodes the proposal to increase the limits on addresses.
func WatchProposal(quota Quota) ([]byte, error) {
	r := Proposal{Action: Watch, Quota: quota}
	return r.encode()
}

// ParseProposal decodes a proposal. The result refers to body. It does not decode a PSBT.
func ParseProposal(body []byte) (Proposal, error) {
	var r Proposal
	if !codec.Read(body, r.form) {
		return Proposal{}, ErrMalformed
	}
	return r, r.check()
}

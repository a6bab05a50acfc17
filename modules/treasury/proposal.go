package treasury

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// MaxContext is the largest size in bytes of Proposal.Context, which a proposer attaches for the validators.
const MaxContext = 16 << 10

// An Action is the kind of a proposal to this module.
type Action uint8

// The actions.
const (
	PayList Action = iota + 1 // queue a payout list (T1)
	Drop                      // cancel a payout as far as possible (T8)
	Watch                     // increase the limits on addresses (T10)
	Sweep                     // move UTXOs to the current key; only the module drafts it (T11)
)

// A Proposal is the content of a proposal to this module.
type Proposal struct {
	Action Action

	// Reference names the payout of PayList and Drop. It has 1 to bitcoin.MaxReference printable ASCII characters.
	Reference string

	// List belongs to PayList.
	List bitcoin.PayoutList

	// Context is shown to the validators of PayList.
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
		codec.Bytes(c, 2, &r.Context)
		r.formList(c)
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
func PayoutProposal(list bitcoin.PayoutList, context []byte) ([]byte, error) {
	list.Reference = ListReference(list)
	r := Proposal{Action: PayList, Reference: list.Reference, List: list, Context: context}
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

// ParseProposal decodes a proposal. The result refers to body.
func ParseProposal(body []byte) (Proposal, error) {
	var r Proposal
	if !codec.Read(body, r.form) {
		return Proposal{}, ErrMalformed
	}
	return r, r.check()
}

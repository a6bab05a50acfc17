package treasury

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A note says what an attempt pays. The wallet keeps it with the attempt, so the attempt that confirms tells by itself
// which rows are paid.
type note struct {
	// shares is empty if the attempt pays all its inputs back.
	shares []share

	// isSweep marks the attempts of a sweep.
	isSweep bool

	// change is the index of the first change address, and split is true if change goes to the next address too.
	change uint32
	split  bool

	// request is the request that was decided for a sweep or a PSBT, and 0 otherwise.
	request module.RequestID

	// approvers are the voters of that request.
	approvers []module.MemberID
}

// A share is the rows of one payout that an attempt pays.
type share struct {
	number uint64
	span

	// amount is what the rows get.
	amount bitcoin.Sat
}

func (n *note) form(c *codec.Codec) {
	codec.List(c, 2, &n.shares, func(s *share) {
		codec.Number(c, &s.number)
		s.span.form(c)
		codec.Number(c, &s.amount)
	})
	c.Bool(&n.isSweep)
	codec.Int(c, 4, &n.change)
	c.Bool(&n.split)
	codec.Number(c, &n.request)
	formMembers(c, &n.approvers)
}

func formMembers(c *codec.Codec, members *[]module.MemberID) {
	codec.List(c, 1, members, func(id *module.MemberID) { codec.Bytes(c, 1, id) })
}

// noteOf returns the note of an attempt that this module has made.
func noteOf(a wallet.Attempt) (n note) {
	codec.Read(a.Note, n.form) // the state holds only what form has written
	return n
}

// find returns the share that pays a part of a payout.
func (n note) find(number uint64, part Part) (share, bool) {
	i := slices.IndexFunc(n.shares, func(s share) bool { return s.number == number && s.from == part.From })
	if i < 0 {
		return share{}, false
	}
	return n.shares[i], true
}

// payoutsOf returns the numbers of the payouts that any attempt of a payment pays, in ascending order.
func payoutsOf(p wallet.Payment) (numbers []uint64) {
	for _, a := range p.Attempts {
		for _, s := range noteOf(a).shares {
			numbers = append(numbers, s.number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

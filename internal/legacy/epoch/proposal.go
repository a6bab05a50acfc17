package epoch

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
)

// ErrProposal means bytes that are no proposal.
var ErrProposal = errors.New("bad proposal")

const (
	// maxSweep is more coins than a standard transaction has room for: each takes
	// 36 + 1 + 4 bytes, four weight units each, and a witness of 66 bytes.
	maxSweep  = int(bitcoin.MaxStandardWeight) / (4*41 + 66)
	sweptSize = outPointSize + 8 + 1 + 4

	// MaxProposal bounds what DecodeProposal reads, in bytes.
	MaxProposal = 1 + 3 + MaxDescriptor + 8 + 8 + 1 + MaxMembers*(32+outPointSize) + 2 + maxSweep*sweptSize
)

// Deposit is an applicant's unspent output of Epoch.Deposit. Its value is always
// that of the bond and the entry fee.
type Deposit struct {
	Bond     [32]byte // whose: the applicant's bond key
	OutPoint wire.OutPoint
}

// Proposal is all that a transition is made from, apart from the state it continues.
type Proposal struct {
	Next     *Epoch
	Deposits []Deposit      // one for each who joins, in any order
	Sweep    []bitcoin.Coin // receive and change coins of the old key, in any order
	TopUp    bitcoin.Sat    // how much of the swept coins goes to the pot
	FeeRate  bitcoin.SatPerKWU
}

// Bytes is the canonical encoding, the same for every order of deposits and coins.
// Integers are big-endian:
//
//	version u8=1 | descriptor u24+bytes | fee rate u64 | top-up u64 |
//	d u8 | d * (bond [32] | outpoint [36]), ascending by bond |
//	s u16 | s * (outpoint [36] | amount u64 | branch u8 | index u32), ascending by outpoint
func (p *Proposal) Bytes() []byte {
	q := *p
	q.Deposits = slices.SortedFunc(slices.Values(p.Deposits), compareDeposits)
	q.Sweep = slices.SortedFunc(slices.Values(p.Sweep), compareCoins)
	descriptor := p.Next.Bytes()
	return codec.Write(func(c *codec.Codec) { q.form(c, &descriptor) }) // what Build accepts fits
}

// DecodeProposal reads what Bytes wrote. Build reports whether it is any good. Errors are ErrProposal and
// ErrDescriptor.
func DecodeProposal(raw []byte) (*Proposal, error) {
	p := new(Proposal)
	var descriptor []byte
	if len(raw) > MaxProposal || !codec.Read(raw, func(c *codec.Codec) { p.form(c, &descriptor) }) || len(p.Deposits) > MaxMembers {
		return nil, fmt.Errorf("%w: damaged", ErrProposal)
	}
	// Last, for it is the slow part.
	d, err := Decode(descriptor)
	if err != nil {
		return nil, err
	}
	p.Next, err = New(*d)
	return p, err
}

func (p *Proposal) form(c *codec.Codec, descriptor *[]byte) {
	c.Const(version)
	codec.Bytes(c, 3, descriptor)
	codec.Int(c, 8, &p.FeeRate)
	codec.Int(c, 8, &p.TopUp)
	codec.List(c, 1, &p.Deposits, func(d *Deposit) {
		c.Fixed(d.Bond[:])
		bitcoin.FormOutPoint(c, &d.OutPoint)
	})
	c.Check(ascending(p.Deposits, compareDeposits))
	formSweep(c, &p.Sweep)
}

// formSweep wants coins in order.
func formSweep(c *codec.Codec, coins *[]bitcoin.Coin) {
	codec.List(c, 2, coins, func(coin *bitcoin.Coin) {
		bitcoin.FormOutPoint(c, &coin.OutPoint)
		codec.Int(c, 8, &coin.Amount)
		codec.Int(c, 1, &coin.Path.Branch)
		codec.Int(c, 4, &coin.Path.Index)
	})
	c.Check(len(*coins) <= maxSweep && ascending(*coins, compareCoins))
}

// ascending reports whether values are in order, and none is there twice.
func ascending[T any](values []T, compare func(a, b T) int) bool {
	for i := 1; i < len(values); i++ {
		if compare(values[i-1], values[i]) >= 0 {
			return false
		}
	}
	return true
}

func compareDeposits(a, b Deposit) int { return bytes.Compare(a.Bond[:], b.Bond[:]) }

func compareCoins(a, b bitcoin.Coin) int { return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint) }

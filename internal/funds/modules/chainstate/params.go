package chainstate

import (
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// Name identifies the module in the log.
const Name = "chain"

// Block depths. The tip has depth 1.
const (
	// SafeDepth is the number of confirmations at which the federation relies on a third party's transaction.
	SafeDepth = 6

	// FinalDepth is the number of confirmations at which a block can no longer be disconnected (spec chain-11).
	FinalDepth = 100
)

const (
	// DefaultGapLimit is used if the charter doesn't set Params.GapLimit.
	DefaultGapLimit = 1000

	// MaxGapLimit is the largest allowed gap limit. It bounds startup time, since a member derives that many addresses
	// per key every time it starts.
	MaxGapLimit = 100_000
)

// Params are the settings shared by all members and stored in the charter.
type Params struct {
	// Birthday and BirthdayHash are the height and hash of the state's first block. Only later blocks are read. This
	// block can't be disconnected, so it should have plenty of confirmations.
	Birthday     bitcoin.Height
	BirthdayHash chainhash.Hash

	// GapLimit is the number of unused addresses that modules watch beyond the last one they gave out. Zero means
	// DefaultGapLimit.
	GapLimit uint32
}

func (p *Params) layout(c *codec.Codec) {
	codec.Int(c, 4, &p.Birthday)
	c.Fixed(p.BirthdayHash[:])
	codec.Int(c, 4, &p.GapLimit)
	c.Check(p.Birthday <= bitcoin.MaxLockHeight && p.GapLimit <= MaxGapLimit)
}

// Encode returns the 40-byte encoding stored in the charter.
func (p Params) Encode() []byte { return codec.Write(p.layout) }

// DecodeParams decodes the output of [Params.Encode]. It rejects an impossible height or a gap limit above MaxGapLimit.
func DecodeParams(raw []byte) (Params, error) {
	var p Params
	if err := codec.Parse(raw, p.layout); err != nil {
		return Params{}, fmt.Errorf("chain: parse parameters: %w", err)
	}
	return p, nil
}

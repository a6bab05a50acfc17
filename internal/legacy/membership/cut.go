package membership

import (
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	// maxCut is the largest Cut.Part, a tenth.
	maxCut = 1000
	// maxCutSize is the most bytes that a Cut has in a charter.
	maxCutSize = 2 + 1 + 34
)

// Cut is the part of all payments to miners of a pool that a federation keeps for its costs. It stands in the charter,
// so that all members compute the same.
type Cut struct {
	Part   uint16 // hundredths of a per cent
	Script string // output script that owns it
}

// NewCut returns a cut for an address. Errors are ErrCharter.
func NewCut(network string, part uint16, address string) (Cut, error) {
	net, err := bitcoin.ParseNetwork(network)
	if err != nil {
		return Cut{}, fmt.Errorf("%w: %w", ErrCharter, err)
	}
	script, err := bitcoin.ParseDefinedAddress(net, address)
	if err != nil {
		return Cut{}, fmt.Errorf("%w: the pool's cut: %w", ErrCharter, err)
	}
	cut := Cut{part, string(script)}
	if err := cut.check(); err != nil {
		return Cut{}, fmt.Errorf("%w: %w", ErrCharter, err)
	}
	return cut, nil
}

// CutAddress is the address that owns the cut, or empty.
func (c *Charter) CutAddress() string {
	net, err := bitcoin.ParseNetwork(c.Network)
	if err != nil || c.Cut == (Cut{}) {
		return ""
	}
	address, _ := bitcoin.EncodeAddress(net, []byte(c.Cut.Script)) // check saw that it has one
	return address
}

func (c *Cut) check() error {
	if *c == (Cut{}) {
		return nil
	}
	if c.Part == 0 || c.Part > maxCut {
		return fmt.Errorf("a pool's cut of %d hundredths of a per cent; it must be 1 to %d", c.Part, maxCut)
	}
	if _, err := bitcoin.TypeOf([]byte(c.Script)); err != nil {
		return fmt.Errorf("nobody can be paid the pool's cut: %w", err)
	}
	return nil
}

// cutFile is the text form.
type cutFile struct {
	Part    uint16 `toml:"cut_basis_points"`
	Address string `toml:"cut_address"`
}

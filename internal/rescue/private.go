package rescue

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/address/v2/base58"
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A PrivateKey is a threshold key that a [Collector] has reconstructed. Anybody who has it can spend alone.
type PrivateKey struct {
	Key    *Key
	secret [32]byte
}

// Format keeps the secret out of logs and errors, whatever the verb.
func (p PrivateKey) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "(private key %s)", p.Key.Name) }

// Wipe overwrites the secret. It cannot overwrite strings that were created from the secret, such as the result of
// Xprv.
func (p *PrivateKey) Wipe() { clear(p.secret[:]) }

// Xprv returns the BIP 32 serialization with a chain code. Depth, parent fingerprint and child number are 0.
func (p *PrivateKey) Xprv(chainCode [32]byte) string {
	version := p.Key.root.Network().Params().HDPrivateKeyID
	b := slices.Concat(version[:], make([]byte, 1+4+4), chainCode[:], []byte{0}, p.secret[:], make([]byte, 4))
	defer clear(b)
	body := len(b) - 4
	copy(b[body:], chainhash.DoubleHashB(b[:body]))
	return base58.Encode(b)
}

// Descriptors returns the private descriptor of each branch, with the ranges of [Federation.Descriptors]. A wallet
// holds only one range for each descriptor, so each range is truncated to the number of addresses that Bitcoin Core can
// import at once. [Key.BeyondImport] reports the addresses that are then missing.
func (p *PrivateKey) Descriptors(gapLimit uint32) []Descriptor {
	xprv := p.Xprv(p.Key.ChainCode)
	var descriptors []Descriptor
	for branch := range bitcoin.Branches {
		// WithChecksum fails only for characters that this text cannot have.
		text, _ := bitcoin.WithChecksum(fmt.Sprintf("tr(%s/%d/*)", xprv, branch))
		last := min(p.Key.rangeOf(branch, gapLimit), maxRange) - 1
		descriptors = append(descriptors, Descriptor{text, [2]uint32{0, last}})
	}
	return descriptors
}

// BeyondImport returns an error for each branch of which [PrivateKey.Descriptors] leaves out addresses.
func (k *Key) BeyondImport(gapLimit uint32) []error {
	var left []error
	for branch := range bitcoin.Branches {
		if count := k.rangeOf(branch, gapLimit); count > maxRange {
			left = append(left, fmt.Errorf("addresses %d to %d on branch %d of %s: Bitcoin Core imports at most %d "+
				"addresses of a branch at once", maxRange, count-1, branch, k.Name, maxRange))
		}
	}
	return left
}

// ImportProposal returns the argument of importdescriptors, as one line of JSON. The wallet rescans the blocks from
// since, which is a Unix time. The range of a descriptor without a wildcard is ignored.
func ImportProposal(descriptors []Descriptor, since int64) ([]byte, error) {
	type request struct {
		Desc      string     `json:"desc"`
		Range     *[2]uint32 `json:"range,omitempty"`
		Timestamp int64      `json:"timestamp"`
	}
	requests := make([]request, len(descriptors))
	for i, d := range descriptors {
		requests[i] = request{Desc: d.Text, Timestamp: since}
		if strings.Contains(d.Text, "*") {
			requests[i].Range = &d.Range
		}
	}
	line, err := json.Marshal(requests)
	return append(line, '\n'), err
}

package replay

import (
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

func addressesSetup([][]byte) []module.Module { return []module.Module{new(addressParser)} }

// An addressParser's direct operation is a network followed by an address. Its snapshot has the last one's script,
// according to each of the two functions that modules use.
type addressParser struct {
	stateless
	scripts []byte
}

func (*addressParser) Name() string       { return "addresses" }
func (p *addressParser) Snapshot() []byte { return p.scripts }

func (p *addressParser) Apply(_ module.Env, _ module.MemberID, directOp []byte) error {
	network, address := bitcoin.Network(directOp[0]), string(directOp[1:])
	script, err := bitcoin.ParseAddress(network, address)
	tried, ok := bitcoin.TryParseAddress(network, address)
	p.scripts = fmt.Appendf(nil, "%x %x %t", script, tried, ok)
	return err
}

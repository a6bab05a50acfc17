package archive

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
)

// Departure is how a member ceased to be one.
type Departure struct {
	epoch.Change
	Epoch  uint32         // the first without it
	Height bitcoin.Height // of the block that began that epoch
	Refund bitcoin.Sat    // what it was paid back there; 0 if it took its bond alone
	To     []byte         // scriptPubKey of the refund address that it fixed at joining
}

// Departure finds the last one of the member with that peer ID, or nil if proofs show
// none after it came.
func (a *Archive) Departure(peer string) (out *Departure) {
	for i, p := range a.Proofs {
		if p.Descriptor.MemberByPeer(peer) >= 0 {
			out = nil
			continue
		}
		if i == 0 {
			continue
		}
		before := a.Proofs[i-1].Descriptor
		k := before.MemberByPeer(peer)
		if k < 0 {
			continue
		}
		m := &before.Members[k]
		for _, c := range p.Descriptor.Changes {
			if c.Bond != m.Bond {
				continue
			}
			out = &Departure{Change: c, Epoch: p.Descriptor.Number, Height: p.Inclusion.Height, To: m.Refund}
			if c.Kind != epoch.Exited {
				out.Refund = m.Value - before.Terms.Penalty(c.Class, m.Value)
			}
		}
	}
	return out
}

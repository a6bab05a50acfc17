package federation

import "github.com/frostfed/frostfed/protocols"

// Messages of members are judged in the event loop, which all members share. So a member pays in
// time for each message, the more the longer it takes to judge, and far more if it is wrong. What
// it owes beyond its credit it waits for, on that channel alone: its frames are not taken, and
// package acked sends them again. So an honest member that is taken for a liar loses time but no
// message.
//
// Prices are many times what messages take, so that one member cannot keep this one busy:
// TestWorkOfOneMember tries it.
type price int64 // in microseconds

const (
	messagePrice price = 50      // for each message
	checkPrice   price = 2_000   // for each signature of a member that was checked for it
	workPrice    price = 5_000   // for one that has this member look at more, tell its operator, or write to the disk
	wrongPrice   price = 300_000 // for one that breaks the protocol
	tablePrice   price = 5       // so many bytes of a table of owners that others have to fetch cost one

	credit      price = 10_000_000
	longestWait price = 600_000_000
)

// verifier checks signatures of the members of an era, and counts them.
func (c *Core) verifier(e *era) protocols.Verify {
	return func(member protocols.NodeID, preimage, sig []byte) bool {
		c.checks++
		return e.signedBy(member, preimage, sig)
	}
}

// bill takes a message of a member, and has the member pay for it.
func (c *Core) bill(now protocols.Time, out *Effects, from protocols.NodeID, protocol protocols.Protocol, take func()) {
	checks := c.checks
	c.fine(now, out, protocol, take)
	c.peers[from].charge(now, protocol, messagePrice+price(c.checks-checks)*checkPrice)
}

// fine has members pay for the faults that judge finds in their messages.
func (c *Core) fine(now protocols.Time, out *Effects, protocol protocols.Protocol, judge func()) {
	before := len(out.Faults)
	judge()
	for _, f := range out.Faults[before:] {
		c.peers[f.Culprit].charge(now, protocol, wrongPrice)
	}
}

// charge has a member pay.
func (p *peerState) charge(now protocols.Time, protocol protocols.Protocol, amount price) {
	if p == nil {
		return
	}
	p.owes[protocol] = min(max(p.owes[protocol], since(now))+amount, since(now)+credit+longestWait)
}

// waits reports whether the frames of a member are not taken now.
func (p *peerState) waits(now protocols.Time, protocol protocols.Protocol) bool {
	return p.owes[protocol] > since(now)+credit
}

// since is the driver's clock in the unit of prices.
func since(now protocols.Time) price { return price(now) * 1000 }

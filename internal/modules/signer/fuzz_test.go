package signer

import (
	"bytes"
	"maps"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// wantConsistent recomputes each proposer's quota usage on a node.
func (n *node) wantConsistent() {
	r := n.reactor
	want := NewReactor(n.cfg)
	for _, e := range r.open {
		if e.review != nil {
			want.charge(e, quotaUse{open: 1, bytes: e.size()})
		}
	}
	for _, e := range r.tickets {
		want.charge(e, quotaUse{validations: 1})
	}
	if !maps.Equal(r.quotas, want.quotas) || len(r.byID) != len(r.open) {
		n.cluster.Fatalf("%s has quotas %+v and %d of %d requests by ID, want %+v and all",
			n.id, r.quotas, len(r.byID), len(r.open), want.quotas)
	}
}

// FuzzMessage checks that a faulty member's message can't stop an honest request from being signed.
func FuzzMessage(f *testing.F) {
	data, _ := keyPathPSBT(1)
	id := newCluster(f, 4, 4).nodes[0].propose(hashRequest("a"))
	request := Request{Key: "app", PublicKey: appPublic.SerializeCompressed(), Deadline: startDate + minute}
	for _, payload := range []Payload{{Kind: PSBT, Data: data}, {Kind: BIP322, Path: []uint32{1}}} {
		request.Payload = payload
		f.Add(codec.Write((&message{typ: msgRequest, request: request}).layout))
	}
	for _, typ := range []messageType{msgEnd, msgInventory, msgVerdict, msgSignatures} {
		refusal := Verdict{Vote: Refuse, Reason: "no"}
		m := message{typ: typ, id: id, verdict: refusal, signatures: [][]byte{make([]byte, 64)}}
		f.Add(codec.Write(m.layout))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		c := newCluster(t, 4, 4)
		faulty := c.nodes[3]
		faulty.disconnect()
		id := c.nodes[0].propose(hashRequest("a"))
		for range 4 {
			for _, n := range c.nodes[:3] {
				n.receive(faulty, body)
				n.wantConsistent()
			}
			c.run(hop)
		}
		c.nodes[0].wantSignature(id)
	})
}

// FuzzOperations runs honest members through arbitrary requests, verdicts, restarts and outages. Every request ends
// exactly once, nobody is blamed, and nothing is left behind.
func FuzzOperations(f *testing.F) {
	f.Add([]byte{0, 7, 7, 8, 3, 12, 7, 21, 1, 15})
	f.Add([]byte{10, 0, 16, 7, 14, 4, 1, 31, 5, 11, 0, 63})

	f.Fuzz(func(t *testing.T, operations []byte) {
		c := newCluster(t, 4, 4)
		proposed := make(map[*node][]module.Hash)
		for _, op := range operations[:min(len(operations), 64)] {
			n := c.nodes[op>>3&3]
			choice := op >> 5
			switch op & 7 {
			case 0:
				params := hashRequest("a")
				params.Deadline = n.Date() + 10*second
				proposed[n] = append(proposed[n], n.propose(params))
			case 1:
				if own := proposed[n]; len(own) > 0 {
					n.cancel(own[int(choice)%len(own)])
				}
			case 2:
				n.validator = always(Vote(choice), "reason")
				if choice == 0 {
					n.validator = hang
				}
			case 3:
				n.restart()
			case 4:
				n.disconnect()
			case 5:
				n.reconnect()
			case 6:
				n.do(n.reactor.Verdict(n, Ticket(choice), Verdict{Vote: Approve}))
			case 7:
				c.run(hop << choice)
			}
			n.wantConsistent()
		}

		c.run(11 * second)
		for _, n := range c.nodes {
			n.wantConsistent()
			if len(n.finished) != len(proposed[n]) || len(n.reactor.open)+len(n.tasks)+len(n.faults) > 0 {
				t.Fatalf("%s: %d of %d requests finished, %d are open, faults %+v",
					n.id, len(n.finished), len(proposed[n]), len(n.reactor.open), n.faults)
			}
			for _, status := range n.finished {
				n.wantState(status.ID, status.State)
				if status.State == Signed {
					n.wantSignature(status.ID)
				}
			}
		}
	})
}

// FuzzStart checks that a damaged record either causes an error or yields a request that the reactor can handle.
func FuzzStart(f *testing.F) {
	c := newCluster(f, 2, 2)
	id := c.nodes[0].propose(hashRequest("a"))
	f.Add(c.nodes[0].disk[id.String()])
	c.run(4 * hop)
	f.Add(c.nodes[0].disk[lazyRequest+sortableHex(1)])
	f.Fuzz(func(t *testing.T, value []byte) {
		c := newCluster(t, 2, 2)
		n := c.nodes[0]
		n.reactor = NewReactor(n.cfg)
		if n.reactor.Start([]protocols.Record{{Key: id.String(), Value: value}}) == nil {
			n.settle()
			c.run(second)
			_, _, _ = n.reactor.List(n, Query{})
			n.wantConsistent()
		}
		m := New(n, 0)
		if m.Restore(value) == nil && !bytes.Equal(m.Snapshot(), value) {
			t.Errorf("the snapshot %x is restored as %x", value, m.Snapshot())
		}
	})
}

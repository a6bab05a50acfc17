// Package membertest provides in-memory disks and an in-memory network for running member event loops in tests.
package membertest

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Node is a member's identity, disk and network endpoint.
type Node struct {
	Secrets  *memberkey.Keys
	Card     *membership.Card
	Incoming chan p2p.Event
	all      []*Node

	mu      sync.Mutex // guards the fields below; see Set
	IsCut   bool       // frames to this node are lost
	IsMute  bool       // frames from this node are lost
	DiskErr error      // error returned by the next durable write
	Broken  bool       // a write failed
	Leaked  int        // frames sent after that
	Disk    drivetest.Disk

	DeafTo protocols.NodeID          // frames from that node are lost
	Tamper func(frame []byte) []byte // rewrites its protocols.Sign frames; may be nil
}

// New returns five nodes, node0 to node4, and a charter for the first four that adds modules to the built-in ones.
func New(modules []membership.ModuleSpec) (nodes []*Node, charter *membership.Charter, err error) {
	nodes = make([]*Node, 5)
	var cards []*membership.Card
	for i := range nodes {
		seed := module.Sum("test seed", []byte{byte(i)})
		n := &Node{all: nodes, Incoming: make(chan p2p.Event, 1<<12), Disk: make(drivetest.Disk)}
		if n.Secrets, err = memberkey.Derive(seed[:], 0); err != nil {
			return nil, nil, err
		}
		n.Card, err = membership.NewCard(n.Secrets, fmt.Sprint("node", i), 1, nil, func() [32]byte { return seed })
		if err != nil {
			return nil, nil, err
		}
		nodes[i] = n
		cards = append(cards, n.Card)
	}
	charter, err = membership.NewCharter("test", "regtest", cards[:4], append(core.BuiltinModules(), modules...))
	return nodes, charter, err
}

// Write implements member.Store.
func (n *Node) Write(records []protocols.Record) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if protocols.MustSync(records) && n.DiskErr != nil {
		n.Broken = true
		return n.DiskErr
	}
	for _, r := range records {
		n.Disk[r.Key] = r.Value
		if r.Value == nil {
			delete(n.Disk, r.Key)
		}
	}
	return nil
}

// Seek implements member.Store.
func (n *Node) Seek(from string) (protocols.Record, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.Disk.Seek(from)
}

// Sync implements member.Store.
func (n *Node) Sync() error { return nil }

// Events implements member.Network.
func (n *Node) Events() <-chan p2p.Event { return n.Incoming }

// SetMembers implements member.Network.
func (n *Node) SetMembers([]p2p.Member) error { return nil }

// Send implements member.Network.
func (n *Node) Send(to protocols.NodeID, p protocols.Protocol, body []byte) bool {
	var isMute bool
	n.Set(func() {
		if p == protocols.Sign && n.Tamper != nil {
			body = n.Tamper(body)
		}
		isMute = n.IsMute
		if n.Broken {
			n.Leaked++
		}
	})
	peer := xslices.Find(n.all, func(peer *Node) bool { return peer.Card.NodeID() == to })
	peer.Set(func() {
		if !isMute && !peer.IsCut && peer.DeafTo != n.Card.NodeID() && len(peer.Incoming) < cap(peer.Incoming) {
			peer.Incoming <- p2p.Frame{From: n.Card.NodeID(), Protocol: p, Body: bytes.Clone(body)}
		}
	})
	return true
}

// Set calls f, which may access the fields guarded by the lock.
func (n *Node) Set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

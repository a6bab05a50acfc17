// Package puppet makes an honest member lie. A Puppet stands between the member's daemon and the network. It rewrites what
// the daemon sends, and signs it anew with the member's own host key. The others cannot tell that from a member that lies by
// itself, and the program that signs needs no code that lies. Only demonstrations and tests import this package.
//
// A Puppet reads only frames between members that are connected. What its member sends over others is honest.
package puppet

import (
	"bytes"
	"context"
	"sync"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// Puppet makes one member lie. Its methods may be called from any goroutine.
type Puppet struct {
	charter *membership.Charter
	self    protocols.NodeID
	hostKey func(number uint32) (*memberkey.HostKey, error)

	mu       sync.Mutex
	signs    bool                // wrongly
	victims  []protocols.NodeID  // get bad shares
	digests  map[lotID][32]byte  // of what is signed, as the member's READY says
	dealings map[string]*dealing // by topic; nil: this broadcast stays as it is
}

// New returns a puppet that is honest until it is told to lie. hostKey returns the host keys of member self, by epoch.
func New(charter *membership.Charter, self protocols.NodeID, hostKey func(number uint32) (*memberkey.HostKey, error)) *Puppet {
	return &Puppet{charter: charter, self: self, hostKey: hostKey, digests: make(map[lotID][32]byte), dealings: make(map[string]*dealing)}
}

// SignWrongly has the member vouch for wrong partial signatures from now on.
func (p *Puppet) SignWrongly() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signs = true
}

// DealWrongly has the member deal the victims shares that do not fit, in each key generation that begins from now on. Another
// puppet that lies should not be a victim: the others know another dealing of it than its daemon, so its complaint is false,
// and convicts it of that. The member must not use the overlay, or some get the honest share. It has no effect in a
// federation with bonds.
func (p *Puppet) DealWrongly(victims ...protocols.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.victims = victims
}

// Network returns what the daemon is to use in place of host, until ctx ends.
func (p *Puppet) Network(ctx context.Context) func(host *p2p.Host) daemon.Network {
	return func(host *p2p.Host) daemon.Network {
		n := &network{Host: host, puppet: p, events: make(chan p2p.Event)}
		go n.receive(ctx)
		return n
	}
}

// network is a host with a puppet before it.
type network struct {
	*p2p.Host
	puppet *Puppet
	events chan p2p.Event
}

func (n *network) Events() <-chan p2p.Event { return n.events }

func (n *network) Send(to protocols.NodeID, protocol protocols.Protocol, frame []byte) bool {
	return n.Host.Send(to, protocol, n.puppet.sent(protocol, frame))
}

// receive passes on what happens, until the host is closed.
func (n *network) receive(ctx context.Context) {
	defer close(n.events)
	for event := range n.Host.Events() {
		if f, ok := event.(p2p.Frame); ok {
			n.puppet.received(f.Protocol, f.Body)
		}
		select {
		case n.events <- event:
		case <-ctx.Done():
		}
	}
}

// sent returns the frame that leaves in place of one of the daemon.
func (p *Puppet) sent(protocol protocols.Protocol, frame []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	frame = bytes.Clone(frame) // the daemon may keep it
	switch protocol {
	case protocols.Sign:
		eachMessage(frame, p.sign)
	case protocols.Echo:
		eachMessage(frame, func(m []byte) { p.broadcast(m, true) })
	default: // other protocols pass unchanged
	}
	return frame
}

// received changes a frame before the daemon gets it.
func (p *Puppet) received(protocol protocols.Protocol, frame []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if protocol == protocols.Echo {
		eachMessage(frame, func(m []byte) { p.broadcast(m, false) })
	}
}

const eraTag = 8 // bytes in front of each message

// eachMessage calls change for each message that a frame of package acked holds whole. Messages keep their length.
func eachMessage(frame []byte, change func(message []byte)) {
	for _, message := range acked.Messages(frame) {
		if len(message) > eraTag {
			change(message[eraTag:])
		}
	}
}

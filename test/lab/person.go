package lab

import (
	"crypto/ed25519"
	"math/rand/v2"

	"golang.org/x/crypto/curve25519"

	"github.com/frostfed/frostfed/protocols"
)

// card holds the public keys of a member.
type card struct {
	static   [32]byte // X25519
	identity [32]byte // Ed25519
}

// person is a member with its secrets.
type person struct {
	name     string
	card     card
	static   [32]byte
	identity ed25519.PrivateKey
}

func newPerson(name string, rng *rand.ChaCha8) person {
	p := person{name: name}
	rng.Read(p.static[:])
	public, err := curve25519.X25519(p.static[:], curve25519.Basepoint)
	if err != nil {
		panic(err) // the base point isn't a low-order point
	}
	p.card.static = [32]byte(public)

	var seed [ed25519.SeedSize]byte
	rng.Read(seed[:])
	p.identity = ed25519.NewKeyFromSeed(seed[:])
	p.card.identity = [32]byte(p.identity.Public().(ed25519.PublicKey))
	return p
}

// as returns a copy of the person with another name and the same keys.
func (p person) as(name string) person {
	p.name = name
	return p
}

// packet is an outgoing packet. try counts the earlier attempts to send the packet or its content.
type packet struct {
	from, to string
	body     []byte
	try      int
}

// opened is a message that a channel has decrypted, with the sender that the channel reports.
type opened struct {
	from string
	body []byte
}

// effects are the results of one call to a node.
type effects struct {
	packets []packet
	opened  []opened
}

func (e *effects) add(f effects) {
	e.packets = append(e.packets, f.packets...)
	e.opened = append(e.opened, f.opened...)
}

// node manages one member's channels with all other members.
type node interface {
	send(now protocols.Time, to string, message []byte, try int) effects
	step(now protocols.Time, from string, raw []byte) effects
	tick(now protocols.Time) effects
	deadline() protocols.Time
}

// plainNode sends everything unprotected, like a federation that trusts its forwarders.
type plainNode string

func (n plainNode) send(_ protocols.Time, to string, message []byte, try int) effects {
	return effects{packets: []packet{{from: string(n), to: to, body: message, try: try}}}
}

func (n plainNode) step(_ protocols.Time, from string, raw []byte) effects {
	return effects{opened: []opened{{from, raw}}}
}

func (n plainNode) tick(protocols.Time) effects { return effects{} }

func (n plainNode) deadline() protocols.Time { return protocols.Never }

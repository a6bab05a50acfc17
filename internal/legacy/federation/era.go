package federation

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// An era is a committee: a fixed set of members with its own broadcast, key generation and signing. A
// federation without terms has one for ever. With terms each epoch is an era, and so
// is each key generation for the next epoch, whose participants are the members of no
// epoch yet; the founders are the first of these. What an era signs binds its context.
//
// A key of an epoch is made, kept and used to sign by the era of its key generation,
// which lives as long as the epoch does.
type era struct {
	seq      int // in the order of opening; names the records
	tag      [tagSize]byte
	scope    *evidence.Scope
	signedBy protocols.Verify // checks signatures of its members
	context  [32]byte
	number   uint32       // of the epoch; 0 without terms
	state    *epoch.State // of an epoch, otherwise nil
	birth    *era         // of an epoch: where its key was made; nil if not here
	making   *making      // of a key generation for an epoch, otherwise nil
	members  []protocols.NodeID
	others   []protocols.NodeID // all but this one
	index    int                // of this member, -1 if it is none: then there are no machines
	t        int

	host       *memberkey.HostKey
	hostNumber uint32

	echo *echo.Machine
	dkg  *dkg.Machine
	sign *sign.Machine
	log  *log  // nil while its members only make a key
	road *road // over its members; nil if there is none

	early    []early                             // for key generations that do not run here yet
	missed   bool                                // more of that than was kept
	tooSoon  bool                                // the last message of reliable broadcast was
	records  map[string]bool                     // keys of what its machines persisted, if the era can be closed
	resynced map[protocols.NodeID]protocols.Time // when a member was last told everything again

	earlyBytes map[protocols.NodeID]int // in early, by sender

	outputs map[string]bool // scripts of the epoch's thread and bonds, see scripts

	addresses   bitcoin.Key  // see root
	addressesOf *epoch.Epoch // whose they are: another variant of a transition has others
}

// root is the key of the epoch. It remembers the addresses that it derives: each block asks for them.
func (e *era) root() bitcoin.Key {
	if e.addressesOf != e.state.Epoch {
		e.addresses, e.addressesOf = e.state.Root().Remembering(), e.state.Epoch
	}
	return e.addresses
}

// tagSize is how much of its context names an era in front of a message. Only a
// few eras are open at once, and tags are not trusted: to make two alike, which
// takes some 2^32 hashes, makes messages go where their signatures do not verify.
const tagSize = 8

// errNoHostKey reports a roster that names a host key this member does not have.
var errNoHostKey = fmt.Errorf("%w: the roster names another host key for this member", ErrConfig)

func newEra(seq int, scope *evidence.Scope, t int, self protocols.NodeID) *era {
	e := &era{seq: seq, scope: scope, signedBy: scope.Verifier(), context: scope.Context(), t: t, index: scope.Index(self),
		records: make(map[string]bool), earlyBytes: make(map[protocols.NodeID]int), resynced: make(map[protocols.NodeID]protocols.Time)}
	copy(e.tag[:], e.context[:])
	e.members = protocols.Map(scope.Members(), func(p evidence.Participant) protocols.NodeID { return p.Peer })
	e.others = slices.DeleteFunc(slices.Clone(e.members), func(id protocols.NodeID) bool { return id == self })
	return e
}

func (e *era) n() int { return len(e.members) }

// guest reports whether a participant of a key generation is not a member yet.
func (e *era) guest(id protocols.NodeID) bool {
	return bytes.IndexByte(e.making.guests, byte(e.scope.Index(id))) >= 0
}

// minMembers is the least number of members that may share a key: n-f, so that
// f more may fail when it is used.
func (e *era) minMembers() int { return e.n() - protocols.MaxFaulty(e.n()) }

// alive reports whether this member takes part in the era.
func (e *era) alive() bool { return e != nil && e.echo != nil }

// findHost finds this member's key that the roster names: usually that of the era's number,
// but a member that could not announce a new one keeps an older one, and a new member has the
// one of its card.
func (c *Core) findHost(e *era) error {
	want := e.scope.Members()[e.index].Host
	for number := e.number; ; number-- {
		if key, err := c.cfg.HostKey(number); err == nil && key.Public() == want {
			e.host, e.hostNumber = key, number
			return nil
		}
		if number == 0 {
			return errNoHostKey
		}
	}
}

// eraWith returns an open era, or nil.
func (c *Core) eraWith(is func(e *era) bool) *era { return protocols.Find(c.eras, is) }

func (c *Core) eraBySeq(seq int) *era { return c.eraWith(func(e *era) bool { return e.seq == seq }) }

func (c *Core) eraByContext(context [32]byte) *era {
	return c.eraWith(func(e *era) bool { return e.context == context })
}

func (c *Core) eraOfEpoch(number uint32) *era {
	return c.eraWith(func(e *era) bool { return e.state != nil && e.number == number })
}

// live yields the eras that this member takes part in, in order of opening. What is done for one may
// close others: the list is replaced then, never modified.
func (c *Core) live() iter.Seq[*era] {
	return func(yield func(*era) bool) {
		for _, e := range c.eras {
			if e.alive() && !yield(e) {
				return
			}
		}
	}
}

// logs yields the logs of these eras.
func (c *Core) logs() iter.Seq[*log] {
	return func(yield func(*log) bool) {
		for e := range c.live() {
			if e.log != nil && !yield(e.log) {
				return
			}
		}
	}
}

// prefix is in front of the records of one part of an era. The first era's are short:
// most federations have one.
func (e *era) prefix(part string) string {
	if e.seq == 0 {
		return part
	}
	return part + strconv.Itoa(e.seq)
}

// begin starts the machines of an era, from their records.
func (c *Core) begin(now protocols.Time, out *Effects, e *era, records map[string][]protocols.Record) error {
	if e.index < 0 {
		return nil
	}
	for _, part := range []string{echoPrefix, dkgPrefix, roadPrefix, logPrefix, statePrefix} {
		for _, r := range records[e.prefix(part)] {
			e.records[e.prefix(part)+"/"+r.Key] = true
		}
	}
	if e.host == nil {
		if err := c.findHost(e); err != nil && (e.state != nil || c.bonded != nil && c.bonded.machine != nil) {
			e.index = -1 // its key was erased: this member can only watch
			return nil
		} else if err != nil {
			return err
		}
	}
	signing := sign.Config{Self: c.cfg.Self, Members: e.members, Federation: e.context, Rand: c.cfg.Rand, Sign: c.signAsHost(e), Verify: c.verifier(e)}
	making := dkg.Config{Self: c.cfg.Self, Members: e.scope.KeyMembers(), HostSecret: e.host.Secret, Silence: c.cfg.Silence, Notary: e.scope.Notary()}
	echoMachine, echoEffects, err := echo.Restore(c.echoConfig(e), records[e.prefix(echoPrefix)])
	if err != nil {
		return fmt.Errorf("restore broadcast: %w", err)
	}
	signMachine, err := sign.New(signing)
	if err != nil {
		return fmt.Errorf("start signing: %w", err)
	}
	dkgMachine, err := dkg.Restore(making, records[e.prefix(dkgPrefix)])
	if err != nil {
		return fmt.Errorf("restore key generation: %w", err)
	}
	e.echo, e.sign, e.dkg = echoMachine, signMachine, dkgMachine
	if err := c.openLog(now, out, e, records); err != nil {
		return fmt.Errorf("restore the log: %w", err)
	}
	if err := c.openRoad(now, out, e, records[e.prefix(roadPrefix)]); err != nil {
		return fmt.Errorf("open the overlay: %w", err)
	}
	for _, h := range c.proofs.sorted() { // the signing machine forgets who was proved to lie
		if e.scope.Index(h.Culprit) >= 0 {
			e.sign.Distrust(h.Culprit)
		}
	}
	for _, id := range c.contacts { // none is connected yet at the start of a process
		if p := c.peers[id]; p.connected && e.scope.Index(id) >= 0 {
			c.fromSign(now, out, e, e.sign.PeerUp(now, id))
			e.log.greet(now, out, id)
		}
	}
	c.fromEcho(now, out, e, echoEffects)
	return nil
}

// meet keeps what this member knows of peers, and the conversations with them, in
// step with the open eras.
func (c *Core) meet() {
	before := c.contacts
	c.contacts = nil
	for _, e := range slices.Backward(c.eras) {
		for _, id := range e.others {
			if !slices.Contains(c.contacts, id) {
				c.contacts = append(c.contacts, id)
			}
		}
	}
	for _, id := range c.contacts {
		if c.peers[id] != nil {
			continue
		}
		c.peers[id] = &peerState{heardAt: c.height(), owes: make(map[protocols.Protocol]price)}
		if c.acked == nil {
			continue
		}
		if err := c.acked.Add(id, c.boot()); err != nil {
			panic("federation: " + err.Error()) // it is another member, and new
		}
	}
	for _, id := range before {
		if !slices.Contains(c.contacts, id) {
			c.acked.Remove(id)
			delete(c.peers, id)
		}
	}
}

// boot draws the name of a conversation. acked refuses 0; the chance is 2^-63.
func (c *Core) boot() uint64 {
	var name [8]byte
	c.random(name[:])
	return binary.BigEndian.Uint64(name[:]) | 1
}

func (c *Core) random(out []byte) {
	if _, err := io.ReadFull(c.cfg.Rand, out); err != nil {
		panic("federation: no randomness: " + err.Error())
	}
}

func (c *Core) echoConfig(e *era) echo.Config {
	var guests []protocols.NodeID
	if e.making != nil {
		guests = protocols.Map(e.making.guests, func(i byte) protocols.NodeID { return e.members[i] })
	}
	return echo.Config{
		Federation: e.context, Self: c.cfg.Self, Members: e.members, Guests: guests,
		Sign: c.signAsHost(e), Verify: c.verifier(e), Admit: func(sender protocols.NodeID, topic string) bool { return c.admit(e, topic) },
	}
}

// signAsHost signs with this member's host key what other members, and strangers, may hold
// it to.
func (c *Core) signAsHost(e *era) func(preimage []byte) ([64]byte, error) {
	return func(preimage []byte) (sig [64]byte, err error) {
		var aux [32]byte
		if _, err := io.ReadFull(c.cfg.Rand, aux[:]); err != nil {
			return sig, err
		}
		return e.host.Sign(preimage, aux)
	}
}

// addKey has the signing machine use a key that was generated.
func (e *era) addKey(k sign.Key) {
	if err := e.sign.AddKey(k); err != nil {
		panic(fmt.Sprintf("federation: key generation and signing disagree about a key: %v", err))
	}
}

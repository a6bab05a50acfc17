package federation

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// Records of this package, all below "f/":
//
//	b/, c/, i/      the chain view, see package ledger
//	p/<ceremony>    proposer, height to search from, proposal as broadcast
//	k/<ceremony>    key that this member's operator wants, until the log says so
//	a/<key>         public key and address counters
//	s/<key>         1: this key outside Bitcoin was active
//	A/<key>/<index> label of an address that this member handed out
//	l/<payload>     payout list or transaction that the log may name
//	v/<payload>     what this member thinks of it
//	q/<debt>        how it was paid
//	r/<message>     a message to sign, own verdict and signatures
//	R/<outpoint>    a coin of a mining pool whose owners the log does not know yet
//	U/<outpoint>    how many of its miners gave an address that nobody can pay
//	B/<outpoint>    a coin of a mining pool whose block left the chain
//	P/<txid>        whom a payday paid
//	W/<outpoint>    signatures of a coin's last will
//	u               height up to which blocks are read again
//	w               spending window
//	e/<evidence>    a proof against a member
//
// and in a federation with terms:
//
//	E/<era>         an open era: descriptor of an epoch, or who makes which key
//	g/founders      the founders' signatures; g/tx: the founding, signed
//	y/<member>      name and addresses of a member that is not in the charter
//	z/<epoch>       a host key that is to be destroyed
//	o/<epoch>       addresses of an epoch whose shares are gone
//	O/<outpoint>    a coin that came to such an address
//	x               the pool's address in the epoch before the current one
//
// Values of our own making begin with a version byte.
const recordVersion = 1

const rereadKey = "u"

var errRecord = errors.New("malformed record")

func (c *Core) persist(out *Effects, key string, value []byte) {
	out.Persist = append(out.Persist, protocols.Record{Key: ownPrefix + "/" + key, Value: value})
}

func (c *Core) save(out *Effects, key string, form func(*codec.Codec)) {
	c.persist(out, key, codec.Write(form))
}

func readRecord(value []byte, form func(*codec.Codec)) error {
	if !codec.Read(value, form) {
		return errRecord
	}
	return nil
}

// formEra is an open era, by its number in the order of opening.
func (c *Core) formEra(f *codec.Codec, e **era) {
	if !f.Reading() {
		codec.Int(f, 4, &(*e).seq)
		return
	}
	var seq int
	codec.Int(f, 4, &seq)
	*e = c.eraBySeq(seq)
	f.Check(*e != nil)
}

// formMember is an open era and one of its members.
func (c *Core) formMember(f *codec.Codec, e **era, id *protocols.NodeID) {
	var index int
	if c.formEra(f, e); !f.Reading() {
		index = (*e).scope.Index(*id)
	}
	if codec.Int(f, 1, &index); *e == nil || index >= (*e).n() {
		f.Check(false)
	} else if f.Reading() {
		*id = (*e).members[index]
	}
}

func (c *Core) persistAll(out *Effects, records []protocols.Record) {
	for _, r := range records {
		c.persist(out, r.Key, r.Value)
	}
}

// restoreOwn reads the records of this package, in order of their keys. Addresses that were handed
// out come after their keys.
func (c *Core) restoreOwn(records []protocols.Record) error {
	for _, issued := range []bool{false, true} {
		for _, r := range records {
			if strings.HasPrefix(r.Key, "A/") != issued {
				continue
			}
			if err := c.restoreRecord(r); err != nil {
				return fmt.Errorf("record %q: %w", r.Key, err)
			}
		}
	}
	return nil
}

func (c *Core) restoreRecord(r protocols.Record) (err error) {
	kind, name, _ := strings.Cut(r.Key, "/")
	switch kind {
	case "w":
		return readRecord(r.Value, c.window.Form)
	case rereadKey:
		return readRecord(r.Value, c.formReread)
	case "b", "c", "i":
		return c.ledger.Load(r)
	case "A":
		return c.loadIssued(name, r.Value)
	case "R", "U", "B", "W":
		return c.restoreCoin(kind, name, r.Value)
	case "E", "g", "y", "z", "o", "O", "x":
		if c.bonded == nil {
			return errRecord
		}
		return c.bonded.restore(kind, name, r.Value)
	}
	raw, err := hex.DecodeString(name)
	if err != nil || len(raw) != 32 {
		return errRecord
	}
	id, ok := [32]byte(raw), true
	switch kind {
	case "p", "k":
		p := new(ceremony)
		if ok = codec.Read(r.Value, c.ceremonyRecord(p)) && p.valid(); kind == "k" {
			c.keys.asked[id] = p
			break
		}
		c.keys.proposals[id] = p
		for _, k := range c.keys.keys {
			if k.ceremony == id {
				k.label = p.Label
			}
		}
	case "a":
		return c.loadKey(id, r.Value)
	case "P":
		return c.loadPayday(id, r.Value)
	case "s":
		c.keys.restored[id] = true
	case "l":
		return c.loadPayload(r.Value)
	case "q":
		d := &paidDebt{settled: treasury.Settled{Debt: id}}
		ok = codec.Read(r.Value, d.form)
		c.paid[id] = d
	case "e":
		h := &heldProof{EvidenceView: EvidenceView{ID: id}}
		ok = codec.Read(r.Value, c.proofRecord(h)) && len(h.proof) > 0 && h.scope.Index(h.Culprit) == h.culprit
		c.proofs[id] = h
	case "r":
		m := &message{id: id}
		ok = codec.Read(r.Value, c.messageRecord(m))
		c.messages[id], c.nextWish = m, max(c.nextWish, m.order)
	case "v":
		w := &wish{payload: id}
		ok = codec.Read(r.Value, w.form)
		c.wishes[id], c.nextWish = w, max(c.nextWish, w.order)
	}
	if !ok {
		return errRecord
	}
	return nil
}

// restoreCoin reads a record about a coin of the pool.
func (c *Core) restoreCoin(kind, name string, value []byte) error {
	coin, err := outPointOf(name)
	var ok bool
	switch kind {
	case "R":
		r := &reward{coin: coin}
		c.rewards[coin], ok = r, codec.Read(value, r.form)
	case "U":
		var u Unpayable
		ok = codec.Read(value, u.form)
		c.unpayable[coin] = u
	case "B":
		o := orphanOf(coin)
		ok = codec.Read(value, o.formOrphan)
		c.orphans[coin] = o
	case "W":
		w := &will{coin: coin}
		c.wills[coin], ok = w, codec.Read(value, w.form)
	}
	if err != nil || !ok {
		return errRecord
	}
	return nil
}

func (b *bonded) restore(kind, name string, value []byte) error {
	raw, noHex := hex.DecodeString(name)
	number, err := strconv.ParseUint(name, 10, 32)
	epoch, ok := uint32(number), err == nil
	switch kind {
	case "E":
		if ok {
			return b.loadEra(int(epoch), value)
		}
	case "g":
		if name == "founders" {
			ok = codec.Read(value, b.formFounders)
			break
		}
		b.foundingTx = new(wire.MsgTx)
		return b.foundingTx.Deserialize(bytes.NewReader(value))
	case "y":
		var guest Contact
		ok = noHex == nil && codec.Read(value, guest.form)
		b.guests[protocols.NodeID(raw)] = guest
	case "z":
		gone := EraseHostKey{Epoch: epoch}
		ok = ok && codec.Read(value, gone.form)
		b.erasing[epoch] = gone
	case "o":
		var keys [][32]byte
		past := pastEpoch{number: epoch}
		ok = ok && codec.Read(value, past.record(&keys))
		for _, key := range keys {
			b.past[string(append([]byte{txscript.OP_1, txscript.OP_DATA_32}, key[:]...))] = past
		}
		b.foreign[epoch] = past.from == 0
	case "O":
		var coin strayCoin
		ok = noHex == nil && codec.Read(raw, func(f *codec.Codec) { bitcoin.FormOutPoint(f, &coin.OutPoint) }) && codec.Read(value, coin.form)
		b.lost[coin.OutPoint] = coin
	case "x":
		ok = codec.Read(value, b.former.form)
	}
	if !ok {
		return errRecord
	}
	return nil
}

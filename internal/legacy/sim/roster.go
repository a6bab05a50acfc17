package sim

import (
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/protocols"
)

// eraTag is what stands in front of each message but notices: the beginning of the
// context of the era it belongs to.
const eraTag = 8

// roster is an era as its messages know it: who belongs to it, in which order. A
// federation whose members never change has one. Observer and adversary read it from
// the disks of members.
type roster struct {
	scope  *evidence.Scope
	t      int
	number uint32 // of the epoch
	acts   bool   // it is an epoch; otherwise a key generation
	log    [32]byte
	places []int // by index in the era: the place in the world
}

// enlist takes note of an era. handover names what its log begins with, if that is not nothing.
func (w *world) enlist(scope *evidence.Scope, t int, handover [32]byte) *roster {
	context := scope.Context()
	r := &roster{scope: scope, t: t, log: memberkey.Hash("frostfed/v1/log", context[:])}
	for _, p := range scope.Members() {
		r.places = append(r.places, w.indexOf(p.Peer))
	}
	w.eras[[eraTag]byte(context[:])] = r
	w.logs.open(r, handover)
	return r
}

func (r *roster) n() int { return len(r.places) }

// index is that of somebody in the era, or -1.
func (r *roster) index(place int) int { return slices.Index(r.places, place) }

// place is where a member stands in the world, or -1 if there is no such index.
func (r *roster) place(index int) int {
	if index >= len(r.places) {
		return -1
	}
	return r.places[index]
}

// params are those of a key generation in which all members take part.
func (r *roster) params() *chilldkg.SessionParams {
	var keys [][]byte
	for _, p := range r.scope.Members() {
		keys = append(keys, p.Host[:])
	}
	params, err := chilldkg.NewSessionParams(keys, r.t)
	if err != nil {
		panic(err) // the members are checked
	}
	return params
}

// hostOf is the host key that a member has in an era.
func (m *member) hostOf(r *roster) *memberkey.HostKey {
	want := r.scope.Members()[r.index(m.index)].Host
	for number := r.number; ; number-- {
		if key, err := m.cfg.HostKey(number); err == nil && key.Public() == want {
			return key
		}
	}
}

// readEra takes note of an era that a member opens, as internal/legacy/federation/succession.go writes
// it down.
func (w *world) readEra(record []byte) {
	if len(record) < 2 || record[1] == 0 {
		return // closed, or that of the founders
	}
	var scope *evidence.Scope
	var number uint32
	var t uint8
	var handover [32]byte
	acts := record[1] == 1
	read := codec.Read(record[2:], func(f *codec.Codec) {
		if acts {
			var descriptor []byte
			f.Fixed(make([]byte, 32+8)) // transaction and pot
			f.Rest(&descriptor)
			if d, err := epoch.Decode(descriptor); err == nil {
				number, t, handover = d.Number, uint8(d.Threshold), d.Handover
				scope, _ = evidence.EpochScope(w.charter, d)
			}
			return
		}
		var guests []byte
		codec.Int(f, 4, &number)
		f.Fixed(make([]byte, 4+32)) // slot and ceremony
		codec.Int(f, 1, &t)
		f.Fixed(make([]byte, 1)) // least members
		codec.Bytes(f, 1, &guests)
		evidence.Form(f, w.charter, &scope)
	})
	if scope == nil || !read {
		w.fail("records", "an era that cannot be read: %x", record)
		return
	}
	r := w.enlist(scope, int(t), handover)
	r.number, r.acts = number, acts
}

// open takes the era away from a message, close puts it in front again.
func (w *world) open(l letter) letter {
	if l.protocol != protocols.Federation && len(l.body) >= eraTag {
		if l.era = w.eras[[eraTag]byte(l.body)]; l.era != nil {
			l.body = l.body[eraTag:]
		}
	}
	return l
}

func (w *world) close(l letter) []byte {
	if l.era == nil {
		return l.body
	}
	context := l.era.scope.Context()
	return slices.Concat(context[:eraTag], l.body)
}

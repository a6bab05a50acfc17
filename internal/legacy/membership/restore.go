package membership

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Records, relative to the machine. All that was decided comes back with the log.
//
//	e/<epoch>                      state: txid, pot, descriptor
//	o/<epoch>/<hash>               what this member wants the log to hold
//	p/<epoch>/<slot>               transition that was decided: height, proposal
//	t/<epoch>/<slot>/<variant>     signatures of a transition, by input
//	x/<epoch>                      shares are erased
const recordVersion = 1

// ErrRecords reports records that this package did not write.
var ErrRecords = errors.New("corrupt membership records")

func record(key string, form func(*codec.Codec)) protocols.Record {
	return protocols.Record{Key: key, Value: append([]byte{recordVersion}, codec.Write(form)...)}
}

func stateRecord(s *epoch.State) protocols.Record { return record(stateKey(s.Number), s.Form) }

func stateKey(number uint32) string  { return fmt.Sprintf("e/%d", number) }
func erasedKey(number uint32) string { return fmt.Sprintf("x/%d", number) }

func ownKey(r *era, text []byte) string {
	hash := sha256.Sum256(text)
	return fmt.Sprintf("o/%d/%x", r.number(), hash[:8])
}

func sealKey(r *era, s *seal) string { return fmt.Sprintf("p/%d/%d", r.number(), s.slot) }

func sealRecord(r *era, s *seal) protocols.Record { return record(sealKey(r, s), s.form) }

func (s *seal) form(c *codec.Codec) {
	codec.Int(c, 4, &s.height)
	formSeal(c, &s.proposal)
}

func signedKey(r *era, s *seal, variant int) string {
	return fmt.Sprintf("t/%d/%d/%d", r.number(), s.slot, variant)
}

func signedRecord(r *era, s *seal, variant int) protocols.Record {
	return record(signedKey(r, s, variant), func(c *codec.Codec) {
		for _, in := range s.signed[variant].TxIn {
			c.Fixed(in.Witness[0])
		}
	})
}

func del(key string) protocols.Record { return protocols.Record{Key: key} }

// forget drops what this member wanted to say, and what the log said but for transitions.
func (r *era) forget() []protocols.Record {
	var out []protocols.Record
	for _, text := range r.own {
		out = append(out, del(ownKey(r, text)))
	}
	r.own, r.entries = nil, nil
	return out
}

// remove drops an epoch permanently.
func (r *era) remove() []protocols.Record {
	out := append(r.forget(), del(stateKey(r.number())), del(erasedKey(r.number())))
	for _, s := range r.seals {
		out = append(out, del(sealKey(r, s)))
		for _, v := range slices.Sorted(maps.Keys(s.signed)) {
			out = append(out, del(signedKey(r, s, v)))
		}
	}
	return out
}

// Restore rebuilds a machine from its records, in any order. All else waits for Heard, Tip,
// KeyActive and KeyFailed: the code that restores key generation calls those again. Errors are ErrConfig and
// ErrRecords.
func Restore(cfg Config, records []protocols.Record) (*Machine, protocols.Effects[Event], error) {
	var e effects
	m, err := newMachine(cfg)
	if err != nil {
		return nil, e, err
	}
	records = slices.Clone(records)
	// States come first, and signatures after transitions.
	slices.SortFunc(records, func(a, b protocols.Record) int { return strings.Compare(a.Key, b.Key) })
	for _, r := range records {
		if len(r.Value) == 0 || r.Value[0] != recordVersion || !m.load(r.Key, r.Value[1:]) {
			return nil, effects{}, fmt.Errorf("%w: %q", ErrRecords, r.Key)
		}
	}
	if len(m.eras) == 0 {
		return nil, effects{}, fmt.Errorf("%w: no epoch", ErrRecords)
	}
	for i, r := range m.eras {
		if i > 0 && r.number() != m.eras[i-1].number()+1 {
			return nil, effects{}, fmt.Errorf("%w: epochs are missing", ErrRecords)
		}
		slices.SortFunc(r.seals, func(a, b *seal) int { return cmp.Compare(a.slot, b.slot) })
	}
	m.watch(&e)
	return m, e, nil
}

func (m *Machine) load(key string, v []byte) bool {
	var number uint32
	var slot, variant int
	kind, rest, _ := strings.Cut(key, "/")
	_, _ = fmt.Sscanf(rest, "%d/%d/%d", &number, &slot, &variant) // what was read is compared with the key below
	r := m.era(number)
	switch {
	case kind == "e":
		return m.loadState(key, v)
	case r == nil:
		return false
	case kind == "x":
		r.erased = true
		return len(v) == 0 && key == erasedKey(number)
	case kind == "o":
		r.own = append(r.own, v)
		return r.self >= 0 && sound(v) && key == ownKey(r, v)
	case kind == "p":
		o := &seal{slot: slot, signed: make(map[int]*wire.MsgTx)}
		if slot < 0 || r.sealIn(slot) != nil || !codec.Read(v, o.form) {
			return false
		}
		r.seals = append(r.seals, o)
		return key == sealKey(r, o)
	case kind == "t":
		o := r.sealIn(slot)
		var signatures [][64]byte
		if o == nil || variant < 0 || variant >= len(o.build(r)) ||
			!codec.Read(v, func(c *codec.Codec) { codec.Items(c, &signatures, func(sig *[64]byte) { c.Fixed(sig[:]) }) }) {
			return false
		}
		var err error
		o.signed[variant], err = o.variants[variant].Spend.Finish(signatures)
		return err == nil && key == signedKey(r, o, variant)
	}
	return false
}

// sound checks an own word that is read again, as far as this package looks into it.
func sound(text []byte) bool {
	return len(text) > 0 && len(text) <= MaxWord && (text[0] != wordVote || len(text) == 1+32+1)
}

func (m *Machine) loadState(key string, v []byte) bool {
	state := new(epoch.State)
	if !codec.Read(v, state.Form) || key != stateKey(state.Number) || state.Federation != [32]byte(m.cfg.Charter.ID()) || m.era(state.Number) != nil {
		return false
	}
	m.eras = append(m.eras, newEra(state, m.cfg.Charter, m.cfg.Self))
	slices.SortFunc(m.eras, func(a, b *era) int { return cmp.Compare(a.number(), b.number()) })
	return true
}

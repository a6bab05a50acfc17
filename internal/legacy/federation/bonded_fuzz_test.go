//go:build legacy

package federation

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// bondedNotices are those that only a federation with terms has.
var bondedNotices = []byte{noticeOpened, noticeInvitation, noticeNext, noticeProof, noticeWhy}

// disks are copies of all disks.
func (w *club) disks() map[*person]drive.Disk {
	out := make(map[*person]drive.Disk)
	for _, p := range w.people {
		out[p] = maps.Clone(p.Disk)
	}
	return out
}

// FuzzBonded has a member tell others anything in a federation with terms: notices to a
// member and to an applicant, words of founders, and of membership. Nobody else is
// blamed for it, and what is persisted can be read again.
func FuzzBonded(f *testing.F) {
	w := newClub(f, 4)
	founding := w.disks()
	w.found()
	applicant := w.apply(10)
	w.mine(1)
	acting := w.disks()
	state := w.state()
	mallory := w.people[1].cfg.Self
	descriptor := state.Successor(w.people[0].card.Host, 3, state.Members, nil)
	f.Add(uint8(0), uint8(0), state.Descriptor.Bytes())
	f.Add(uint8(1), uint8(1), bytes.Repeat([]byte{1}, 120))
	f.Add(uint8(2), uint8(2), descriptor.Bytes())
	f.Add(uint8(6), uint8(0), bytes.Repeat([]byte{2}, 64))
	f.Add(uint8(7), uint8(0), []byte{0, 0, 0, 0, 0, 1, 0x86, 0xa0, 2, 0, 0})
	f.Add(uint8(8), uint8(0), []byte{1})
	f.Fuzz(func(t *testing.T, way, kind uint8, raw []byte) {
		who, disk := w.people[0], acting
		switch way %= 9; way {
		case 3, 4, 5:
			who = applicant
		case 6, 7:
			disk = founding
		}
		core, e, err := Restore(w.Now, who.cfg, disk[who].Records())
		if err != nil {
			t.Fatal(err)
		}
		switch way {
		case 6, 7:
			core.bonded.founderSaid(&e, mallory, append([]byte{wordFound, kind % 4}, raw...))
			core.bonded.foundingStep(w.Now, &e)
		case 8:
			_, err := treasury.DecodeCommand((&treasury.Command{Author: 1, Counter: 1, Ops: []treasury.Op{treasury.Say{Text: string(raw)}}}).Encode())
			if err != nil {
				return
			}
			words := append(slices.Clone(core.acting.log.state.Words()), membership.Word{Author: core.acting.scope.Index(mallory), Text: raw})
			core.bonded.fromMembership(&e, core.bonded.machine.Heard(core.acting.number, words))
		default:
			core.fromPeer(w.Now, &e, mallory, append([]byte{bondedNotices[int(kind)%len(bondedNotices)]}, raw...))
		}
		e.Append(core.Tick(w.Now))
		for _, fault := range e.Faults {
			if fault.Culprit != mallory {
				t.Errorf("an honest one is blamed: %+v", fault)
			}
		}
		if len(e.Persist) == 0 {
			return
		}
		after := maps.Clone(disk[who])
		after.Commit(e.Persist)
		if _, _, err := Restore(w.Now, who.cfg, after.Records()); err != nil {
			t.Errorf("cannot be restored: %v", err)
		}
	})
}

// FuzzBondedRestore damages one record of the Core's own: that is an error or a state.
func FuzzBondedRestore(f *testing.F) {
	w := foundedClub(f, 4)
	w.apply(10)
	w.until("the next key is made", 20, func() bool { return len(w.people[0].core.eras) > 2 })
	own := slices.DeleteFunc(w.people[0].Disk.Records(), func(r protocols.Record) bool { return r.Key[:2] != "f/" })
	for _, r := range own {
		f.Add(r.Key[2:], r.Value)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		c, err := newCore(w.people[0].cfg)
		if err != nil {
			t.Fatal(err)
		}
		damaged := slices.DeleteFunc(slices.Clone(own), func(r protocols.Record) bool { return r.Key[2:] == key })
		damaged = append(damaged, protocols.Record{Key: "f/" + key, Value: value})
		slices.SortFunc(damaged, func(a, b protocols.Record) int { return bytes.Compare([]byte(a.Key), []byte(b.Key)) })
		for _, r := range damaged {
			if err := c.restoreRecord(protocols.Record{Key: r.Key[2:], Value: r.Value}); err != nil {
				return
			}
		}
		c.bonded.link()
	})
}

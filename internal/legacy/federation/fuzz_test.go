//go:build legacy

package federation

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/test/alloc"
)

func FuzzDecodePayload(f *testing.F) {
	list := payouts(f, "week 1", 3, 10_000)
	f.Add(uint8(fetchPayout), list.Encode())
	f.Add(uint8(fetchTransaction), (&treasury.Foreign{Born: 7, PSBT: []byte("psbt\xff")}).Encode())
	f.Fuzz(func(t *testing.T, kind uint8, raw []byte) {
		var p *payload
		var err error
		alloc.Limit(t, len(raw), 32, 4096, func() { _, p, err = decodePayload(fetchKind(kind), raw) })
		if err != nil {
			return
		}
		wrote := raw
		if p.list != nil {
			wrote = p.list.Encode()
		} else if p.foreign != nil {
			wrote = p.foreign.Encode()
		} else if p.owners != nil {
			wrote = p.owners.Encode()
		}
		if !bytes.Equal(wrote, raw) {
			t.Errorf("read %x, wrote %x", raw, wrote)
		}
	})
}

func FuzzDecodeCeremony(f *testing.F) {
	f.Add((&ceremony{Label: "main", T: 4, Birth: 800_000, Nonce: [16]byte{1}}).encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if p, err := decodeCeremony(raw); err == nil && !bytes.Equal(p.encode(), raw) {
			t.Errorf("read %x, wrote %x", raw, p.encode())
		}
	})
}

// FuzzNotice gives a core the notices of a hostile member. A verdict that is read
// is written the same.
func FuzzNotice(f *testing.F) {
	w := newWorld(f, 4, nil)
	core, from := w.cores[0], w.configs[1].Self
	f.Add(encodeVerdict(RequestID{1}, policy.Verdict{Rule: policy.Dust, Reason: "too small"}))
	f.Add([]byte{noticeHello, 0, 3, '1', '.', '0'})
	f.Fuzz(func(t *testing.T, raw []byte) {
		var out Effects
		core.fromPeer(w.Now, &out, from, raw)
		for _, fault := range out.Faults {
			if fault.Culprit != from || fault.Kind != FaultBadNotice {
				t.Errorf("%+v", fault)
			}
		}
		if len(out.Faults) == 0 && raw[0] == noticeVerdict {
			id := RequestID(raw[1:33])
			if got := encodeVerdict(id, core.peers[from].judged[id]); !bytes.Equal(got, raw) {
				t.Errorf("read %x, wrote %x", raw, got)
			}
		}
	})
}

// FuzzStep gives a member frames, broadcasts and messages of a hostile one: nothing but
// faults of that one may follow, and the member can be restored afterwards.
func FuzzStep(f *testing.F) {
	w := newWorld(f, 4, nil)
	w.newKey("main")
	w.fund("main", 1_000_000)
	w.addList(payouts(f, "week 1", 1, 10_000), 1, 2)
	mallory := w.configs[1].Self
	key, err := w.cores[0].keys.find("main")
	if err != nil {
		f.Fatal(err)
	}
	l := w.cores[1].acting.log
	wish := &treasury.Command{Author: l.era.index, Counter: 1 << 20, Ops: []treasury.Op{treasury.Reserve{Total: 7}}}
	digest := wish.Digest(l.name)
	sig, err := w.cores[1].signAsHost(l.era)(digest[:])
	if err != nil {
		f.Fatal(err)
	}
	wish.Sig = sig
	list := payouts(f, "week 2", 1, 10_000)
	f.Add(uint8(0), []byte("frame"))
	f.Add(uint8(4), (&ceremony{Label: "other", T: w.charter.Threshold, MinMembers: w.charter.N()}).encode())
	f.Add(uint8(5), append([]byte{treasuryMessage}, (&message{key: key.id, body: []byte("x")}).content()...))
	f.Add(uint8(5), append([]byte{treasuryCommand}, wish.Encode()...))
	f.Add(uint8(5), append([]byte{treasuryHave, byte(fetchPayout)}, list.Encode()...))
	f.Add(uint8(5), append([]byte{treasuryWant, byte(fetchSignatures)}, make([]byte, 33)...))
	f.Add(uint8(6), []byte("first message"))
	f.Add(uint8(7), encodeVerdict(RequestID{1}, policy.Verdict{Rule: policy.Dust}))
	f.Add(uint8(8), []byte{1, 0})
	frames := []protocols.Protocol{protocols.Echo, protocols.Sign, protocols.Federation}
	f.Fuzz(func(t *testing.T, way uint8, raw []byte) {
		core, _, err := Restore(w.Now, w.configs[0], w.Nodes[0].Disk.Records())
		if err != nil {
			t.Fatal(err)
		}
		var e Effects
		message := func(p protocols.Protocol) {
			core.receive(w.Now, &e, acked.Received{From: mallory, Protocol: p, Body: slices.Concat(core.acting.tag[:], raw)})
		}
		switch way %= 9; way {
		case 4:
			core.ceremonyProposed(w.Now, &e, core.acting, mallory, raw)
		case 5:
			message(protocols.Treasury)
		case 6:
			session := core.acting.dkg.Sessions()[0].SessionID
			core.delivered(w.Now, &e, core.acting, echo.Delivered{Sender: mallory, Topic: dkg.Topic(session, dkg.PartM1), Payload: raw})
		case 7:
			core.fromPeer(w.Now, &e, mallory, raw)
		case 8:
			message(protocols.Log)
		default:
			e.Append(core.Step(w.Now, mallory, frames[int(way)%len(frames)], raw))
		}
		e.Append(core.Tick(w.Now))
		for _, fault := range e.Faults {
			if fault.Culprit != mallory {
				t.Errorf("an honest member is blamed: %+v", fault)
			}
		}
		disk := maps.Clone(w.Nodes[0].Disk)
		disk.Commit(e.Persist)
		if _, _, err := Restore(w.Now, w.configs[0], disk.Records()); err != nil {
			t.Errorf("cannot be restored: %v", err)
		}
	})
}

// FuzzRestore damages one record: that is an error or a state, never a panic.
func FuzzRestore(f *testing.F) {
	w := busyWorld(f)
	own := slices.DeleteFunc(w.Nodes[0].Disk.Records(), func(r protocols.Record) bool { return r.Key[:2] != ownPrefix+"/" })
	for _, r := range own {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		damaged := slices.DeleteFunc(slices.Clone(own), func(r protocols.Record) bool { return r.Key == key })
		damaged = append(damaged, protocols.Record{Key: key, Value: value})
		slices.SortFunc(damaged, func(a, b protocols.Record) int { return bytes.Compare([]byte(a.Key), []byte(b.Key)) })
		c, err := newCore(w.configs[0])
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range damaged {
			if len(r.Key) > 2 && r.Key[:2] == ownPrefix+"/" {
				damaged[i].Key = r.Key[2:]
			}
		}
		_ = c.restoreOwn(damaged)
	})
}

// busyWorld has something of all that this package persists without bonds.
func busyWorld(t testing.TB) *world {
	w := newWorld(t, 4, judgedByCommand)
	w.newKey("main")
	w.fund("main", 1_000_000)
	w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3)
	w.answer()
	w.mineSigned(0)
	w.bury(treasury.Final)
	w.addList(payouts(t, "week 2", 3, 10_000), 0, 1, 2, 3)
	w.signs(0, "main", "hello")
	w.answer(3)
	return w
}

// Everything this package persists, it reads back to the same bytes.
func TestRecordsAreCanonical(t *testing.T) {
	t.Parallel()
	w := busyWorld(t)
	seen := make(map[string]bool)
	check := func(when string) {
		t.Helper()
		core := w.cores[0]
		var out Effects
		for _, k := range core.keys.sorted() {
			core.saveKey(&out, k)
			core.saveCeremony(&out, k.ceremony, core.keys.proposals[k.ceremony])
		}
		for _, wish := range core.sortedWishes() {
			core.saveWish(&out, wish)
			core.keepPayload(&out, wish.payload)
		}
		for _, p := range core.sortedPaid() {
			core.savePaid(&out, p)
		}
		for _, m := range core.sortedMessages() {
			core.saveMessage(&out, m)
		}
		for _, r := range out.Persist {
			seen[r.Key[:3]] = true
			if !bytes.Equal(w.Nodes[0].Disk[r.Key], r.Value) {
				t.Errorf("%s: %s is %x on disk, %x now", when, r.Key, w.Nodes[0].Disk[r.Key], r.Value)
			}
		}
	}
	check("before a restart")
	w.kill(0)
	w.start(0)
	check("after a restart")
	if len(seen) != 6 {
		t.Errorf("kinds of records seen: %v", seen)
	}
}

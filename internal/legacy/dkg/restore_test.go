//go:build legacy

package dkg

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/drive"
)

// A member is killed once at every point of a session: before each commit, between each commit and what follows from it,
// and after its first message. Whatever the point, all members end with the key, and nobody is blamed.
func TestCrashAnywhere(t *testing.T) {
	for steps := range 3 {
		for batch, crashed := 0, true; crashed; batch++ {
			w := newNetwork(t, 3, 20)
			c := testCeremony("main", 2)
			died := w.killAt(1, batch, steps)
			w.generate(c)
			w.requireKey(c)
			w.requireNoFaults()
			w.requireComplete(c)
			if crashed = *died; !crashed && batch < 10 {
				t.Fatalf("only %d points: the test does not cover a session", batch)
			}
		}
	}
}

// All members crash again and again at random.
func TestCrashOften(t *testing.T) {
	for seed := uint64(0); seed < 30; seed += *every {
		w := newNetwork(t, 4, seed)
		a, b := testCeremony("a", 3), testCeremony("b", 2)
		w.crashes = []int{10, 10, 10, 10}
		w.start(a)
		w.generate(b)
		clear(w.crashes)
		w.Run(10 * minute)
		w.requireKey(a)
		w.requireKey(b)
		w.requireNoFaults()
	}
}

// lose has a member lose all that it knew. It hears of the ceremony again, and of what broadcast delivered before.
func (w *network) lose(i int, c Ceremony, parts ...string) {
	nd, heard := w.nodes[i], w.nodes[(i+1)%len(w.nodes)].heard
	clear(nd.Disk)
	nd.heard = nil
	w.Start(i)
	w.Do(i, nd.M.Start(c))
	for _, k := range w.Rand.Perm(len(heard)) {
		if _, part, _ := ParseTopic(heard[k].topic); slices.Contains(parts, part) {
			w.Do(i, w.delivered(i, heard[k].from, heard[k].topic, heard[k].payload))
		}
	}
	w.settle()
}

// A member that lost its disk says the same again: anything else would be taken for a lie. It gets its share back.
func TestLostDisk(t *testing.T) {
	w, c := threeOfFour(t, 32)
	w.generate(c)
	before, nd := w.key(2, c), w.nodes[2]
	nd.events = nil
	w.lose(2, c)
	w.lose(2, c, PartM1)
	got := all[Broadcast](nd) // event compares the bytes
	if len(got) != 2 || got[0].Topic != Topic(w.sessionID(c), PartM1) || got[1].Topic != Topic(w.sessionID(c), PartSignature) {
		t.Fatalf("%+v", got)
	}
	w.lose(2, c, PartM1, PartSignature)
	if after := w.key(2, c); !bytes.Equal(before.SecShare.Bytes(), after.SecShare.Bytes()) {
		t.Fatal("another share")
	}
}

// The same for one that complained.
func TestLostDiskRepeatsComplaint(t *testing.T) {
	w, c := threeOfFour(t, 33)
	id := w.sessionID(c)
	w.tamper = func(from int, topic string, payload []byte) []byte {
		if from == 1 && topic == Topic(id, PartM1) {
			return badDealing(t, w, c, 1)
		}
		return payload
	}
	w.generate(c)
	w.nodes[2].events = nil
	w.lose(2, c, PartM1)
	if got := all[Broadcast](w.nodes[2]); len(got) != 1 || got[0].Topic != Topic(id, PartComplaint) {
		t.Fatalf("%+v", got)
	}
}

// An old disk that forgot its own first message takes up the one that broadcast
// still knows, rather than to equivocate.
func TestForgottenM1IsAdopted(t *testing.T) {
	w := newNetwork(t, 3, 22)
	c := testCeremony("main", 2)
	id := w.sessionID(c)
	params, err := chilldkg.NewSessionParams(w.hostKeys(), c.T)
	if err != nil {
		t.Fatal(err)
	}
	host := hostSecret(0)
	old, err := params.Deal(host[:], chilldkg.SessionID(id), bytes.Repeat([]byte{9}, 32))
	if err != nil {
		t.Fatal(err)
	}
	for i, nd := range w.nodes { // its own first message is in the making
		w.Do(i, nd.M.Start(c))
		w.Do(i, w.delivered(i, 0, Topic(id, PartM1), old))
	}
	w.settle()
	w.requireKey(c)
	w.requireNoFaults()
	if w.nodes[0].said[Topic(id, PartM1)] != nil {
		t.Fatal("broadcast a second first message")
	}
}

// requireRestored checks that a member that has nothing to do finds the same state again after a restart.
func (w *network) requireRestored(i int) {
	w.Helper()
	nd := w.nodes[i]
	m, e, err := nd.restored(nd.Disk.Records())
	if err != nil {
		w.Fatal(err)
	}
	for k := 0; m.next == 0 || k < len(e.Work); {
		if e.Append(m.Tick(w.Now)); k < len(e.Work) {
			e.Append(m.Done(w.Now, e.Work[k].ID, e.Work[k].Run()))
			k++
		}
	}
	if got, want := m.Sessions(), nd.M.Sessions(); !reflect.DeepEqual(got, want) {
		w.Fatalf("node %d: restored state differs\n got %+v\nwant %+v", i, got, want)
	}
}

// After a restart KeyActive comes again with the same share.
func TestShareComesBack(t *testing.T) {
	w, c := threeOfFour(t, 33)
	w.generate(c)
	before := w.key(2, c)
	w.nodes[2].events = nil
	w.restart(2)
	w.settle()
	after := w.key(2, c)
	if !bytes.Equal(before.SecShare.Bytes(), after.SecShare.Bytes()) || before.ThreshPK != after.ThreshPK {
		t.Fatal("the key changed over a restart")
	}
	w.requireKey(c)
}

// The disk of no member ever holds a secret, in any encoding we use.
func TestNoSecretIsStored(t *testing.T) {
	w := newNetwork(t, 3, 25)
	c := testCeremony("main", 2)
	var committed [][]byte
	w.Crash = func(_ int, e effects) int {
		for _, r := range e.Persist {
			committed = append(committed, []byte(r.Key), r.Value)
		}
		return -1
	}
	w.generate(c)
	for _, payload := range w.sent { // package echo stores it
		committed = append(committed, payload)
	}
	var secrets [][]byte
	for i := range w.nodes {
		host := hostSecret(i)
		secrets = append(secrets, host[:], w.key(i, c).SecShare.Bytes())
	}
	if len(committed) != 3*2+6 {
		t.Fatalf("only %d records seen", len(committed))
	}
	for _, b := range committed {
		for _, secret := range secrets {
			if bytes.Contains(b, secret) || bytes.Contains(b, fmt.Appendf(nil, "%x", secret)) {
				t.Fatal("a record holds a secret")
			}
		}
	}
}

func TestRestoreRejects(t *testing.T) {
	w := newNetwork(t, 3, 26)
	c := testCeremony("main", 2)
	w.generate(c)
	nd := w.nodes[0]
	first := record(c, nil).Key
	for name, spoil := range map[string]func(map[string][]byte){
		"unknown key":         func(d map[string][]byte) { d["x"] = d[first] },
		"no version":          func(d map[string][]byte) { d[first] = nil },
		"version 2":           func(d map[string][]byte) { d[first][0] = 2 },
		"other ceremony":      func(d map[string][]byte) { d[first][1] ^= 1 },
		"impossible":          func(d map[string][]byte) { d[first][33] = 4 },
		"no first attempt":    func(d map[string][]byte) { delete(d, first); d[record(c, []int{1}).Key] = record(c, []int{1}).Value },
		"member out of range": func(d map[string][]byte) { d[record(c, []int{3}).Key] = record(c, []int{3}).Value },
		"changed ceremony": func(d map[string][]byte) {
			other := c
			other.Label = "x"
			d[record(other, []int{1}).Key] = record(other, []int{1}).Value
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := make(drive.Disk)
			disk.Commit(nd.Disk.Records())
			spoil(disk)
			if _, err := Restore(nd.cfg, disk.Records()); !errors.Is(err, ErrRecords) {
				t.Fatalf("got %v", err)
			}
		})
	}
}

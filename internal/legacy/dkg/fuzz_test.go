//go:build legacy

package dkg

import "testing"

// FuzzRecords: Restore takes or refuses any record, and never panics.
func FuzzRecords(f *testing.F) {
	w := newNetwork(f, 3, 60)
	c := testCeremony("main", 2)
	w.generate(c)
	nd := w.nodes[0]
	records := nd.Disk.Records()
	for _, r := range append(records, record(c, []int{1}), record(c, []int{0})) {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		clear(nd.Disk)
		nd.Disk.Commit(records)
		nd.Disk[key] = value
		m, err := Restore(nd.cfg, nd.Disk.Records())
		if err == nil {
			m.Tick(0)
			m.Sessions()
		}
	})
}

// FuzzDelivered feeds a machine with deliveries, valid ones included, while it collects first messages, or after it has
// signed. It must not panic, blame nobody but the sender, and find the same state after a restart.
func FuzzDelivered(f *testing.F) {
	base := newNetwork(f, 4, 61)
	c := testCeremony("main", 3)
	id := base.sessionID(c)
	base.Do(0, base.nodes[0].M.Start(c))
	complaint := forge(base, base.nodes[0].M.sessions[id], 2, 1)
	for _, signed := range []bool{false, true} {
		f.Add(signed, byte(2), PartM1, make([]byte, 33*3+32*4+97+64))
		f.Add(signed, byte(2), PartComplaint, complaint)
		f.Add(signed, byte(1), PartComplaint, complaint)
		f.Add(signed, byte(2), PartSignature, make([]byte, sigSize))
	}
	f.Fuzz(func(t *testing.T, signed bool, from byte, part string, body []byte) {
		w := newNetwork(t, 4, 61)
		liar := int(from) % 4
		w.tamper = func(from int, topic string, payload []byte) []byte {
			if _, said, _ := ParseTopic(topic); from == liar && (said == part || !signed) {
				return nil
			}
			return payload
		}
		w.generate(c)
		w.broadcast(liar, Topic(id, part), body)
		w.settle()
		for i, nd := range w.nodes {
			for _, fault := range nd.faults {
				if fault.Culprit != nodeID(liar) {
					t.Fatalf("%+v", fault)
				}
			}
			w.requireRestored(i)
		}
	})
}

package discovery

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/frostfed/frostfed/protocols"
)

// someone returns the ID of a node.
func someone(tb testing.TB) peer.ID {
	tb.Helper()
	_, key, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	id, err := peer.IDFromPublicKey(key)
	if err != nil {
		tb.Fatal(err)
	}
	return id
}

// finder returns a Finder for the first of these members. It does not use the network.
func finder(t *testing.T, store Store, members ...peer.ID) *Finder {
	t.Helper()
	f, err := New(Config{
		Self: members[0], Log: slog.New(slog.DiscardHandler), Store: store, AddrRecords: unsigned{},
		Members:  func() []peer.ID { return members[1:] },
		IsMember: func(id peer.ID) bool { return slices.Contains(members[1:], id) },
		IsUp:     func(peer.ID) bool { return true },
		Found:    func(peer.ID) {},
		Metrics: Metrics{
			AddrRecords: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "records"}, []string{"outcome"}),
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// unsigned implements AddrRecords without signatures.
type unsigned struct {
	Of     peer.ID
	Issued uint64
	Addrs  []string
}

func (unsigned) Own([]string, uint64) (string, uint64, error) { return "", 0, errors.ErrUnsupported }

func (unsigned) Read(text string) (protocols.NodeID, uint64, []string, error) {
	var c unsigned
	err := json.Unmarshal([]byte(text), &c)
	return protocols.NodeID(c.Of), c.Issued, c.Addrs, err
}

func TestGossipIsChecked(t *testing.T) {
	alice, bob, carol, nonMember := someone(t), someone(t), someone(t), someone(t)
	f := finder(t, nil, alice, bob, carol)
	item := func(of peer.ID, issued uint64, addrs ...string) []byte {
		text, err := json.Marshal(unsigned{of, issued, addrs})
		if err != nil {
			t.Fatal(err)
		}
		return encodeRecord(string(text))
	}
	addr := func(i int) string { return fmt.Sprintf("/ip4/51.15.1.2/tcp/%d", i+1) }
	var many []string
	for i := range 50 {
		many = append(many, addr(i))
	}
	for _, test := range []struct {
		name string
		item []byte
		ok   bool
		port int // of carol's first address afterwards
		n    int
	}{
		{"an address record", item(carol, 10, addr(1)), true, 1, 1},
		{"an older address record", item(carol, 9, addr(2)), true, 1, 1},
		{"the same age", item(carol, 10, addr(3)), true, 1, 1},
		{"a newer address record", item(carol, 11, addr(4)), true, 4, 1},
		{"a non-member's address record", item(nonMember, 99, addr(5)), true, 4, 1},
		{"our own address record, by another", item(alice, 99, addr(6)), true, 4, 1},
		{"no address record", encodeRecord("hello"), true, 4, 1},
		{"too long", encodeRecord(strings.Repeat("x", maxRecordText+1)), false, 4, 1},
		{"many addresses", item(carol, 12, many...), true, 0, maxLearned},
		{"garbage among them", item(carol, 13, "nowhere", addr(7)), true, 7, 1},
		{"of a later version", []byte{77, 1, 2, 3}, true, 7, 1},
		{"no address", []byte{itemAddrs, 0}, false, 7, 1},
		{"half a tag", []byte{itemAbsent, 1, 2}, false, 7, 1},
		{"too many tags", append([]byte{itemAbsent}, make([]byte, (maxAbsent+1)*tagSize)...), false, 7, 1},
		{"cut off", []byte{itemAddrs, 9, 1}, false, 7, 1},
		{"garbage address", []byte{itemAddrs, 1, 255}, false, 7, 1},
		{
			"too many addresses",
			append([]byte{itemAddrs},
				bytes.Repeat(encodeAddrs([]ma.Multiaddr{ma.StringCast("/ip4/1.2.3.4")})[1:], maxLearned+1)...), false,
			7, 1,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			if ok := f.HandleItem(bob, test.item); ok != test.ok {
				t.Errorf("HandleItem = %v, want %v", ok, test.ok)
			}
			if got := f.Addrs(carol); len(got) != test.n || got[0].String() != addr(test.port) {
				t.Errorf("carol's addresses: %v", got)
			}
		})
	}
	// A flood of address records is not verified.
	for i := range 1000 {
		f.HandleItem(bob, item(carol, uint64(100+i), addr(1)))
	}
	var limited dto.Metric
	if err := f.cfg.Metrics.AddrRecords.WithLabelValues("limited").Write(&limited); err != nil {
		t.Fatal(err)
	}
	if n := limited.GetCounter().GetValue(); n < 700 {
		t.Errorf("%v address records of 1000 were not looked at", n)
	}
}

// Alice passes Bob's address record on to Carol only if Carol may lack it, and not as often as Bob likes.
func TestWhichAddressRecordsArePassedOn(t *testing.T) {
	alice, bob, carol, dave := someone(t), someone(t), someone(t), someone(t)
	f := finder(t, nil, alice, bob, carol, dave)
	record := func(issued uint64, port int) []byte {
		addrs := []string{fmt.Sprint("/ip4/51.15.1.2/tcp/", port)}
		text, err := json.Marshal(unsigned{Of: bob, Issued: issued, Addrs: addrs})
		if err != nil {
			t.Fatal(err)
		}
		return encodeRecord(string(text))
	}
	steps := []struct {
		name string
		from peer.ID
		item []byte
		want int // records for Carol, if the item arrives in each of 20 rounds
	}{
		{"Bob's first record", bob, record(1, 1), 0},
		{"Bob has restarted", bob, record(2, 1), 0},
		{"Bob has moved", bob, record(3, 2), 1},
		{"Dave passes it on", dave, record(4, 2), 1},
		{"Bob lacks Dave", bob, encodeAbsent([]peer.ID{dave}), 0},
		{"Bob has used up his introductions", bob, encodeAbsent([]peer.ID{carol}), 0},
		{"Carol lacks Bob", carol, encodeAbsent([]peer.ID{bob}), forwardBurst},
	}

	for _, step := range steps {
		got := 0
		f.cfg.SendItems = func(to peer.ID, items [][]byte) {
			if to == carol {
				got += len(items)
			}
		}
		for range 20 {
			f.HandleItem(step.from, step.item)
			f.gossip()
		}
		if got != step.want {
			t.Errorf("%s: Carol gets %d records, want %d", step.name, got, step.want)
		}
	}

	// An honest member names its absent members only once, so an introduction above the limit must follow later.
	var receivers []peer.ID
	f.cfg.SendItems = func(to peer.ID, _ [][]byte) { receivers = append(receivers, to) }
	delete(f.gossipState.limits, bob) // as if time had passed
	f.gossip()
	if !slices.Equal(receivers, []peer.ID{carol}) {
		t.Errorf("Bob is later introduced to %v, want Carol", receivers)
	}
}

func FuzzGossipAddrs(f *testing.F) {
	f.Add([]byte{})
	f.Add(encodeAddrs([]ma.Multiaddr{ma.StringCast("/ip4/51.15.1.2/tcp/1")})[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		addrs, ok := readAddrs(b)
		if !ok {
			return
		}
		if again := encodeAddrs(addrs)[1:]; len(addrs) > maxLearned || !bytes.Equal(again, b) {
			t.Fatalf("%d addresses, encoded again %x, was %x", len(addrs), again, b)
		}
	})
}

// crowd is a Store that holds a hundred non-member DHT servers.
type crowd struct{ testing.TB }

func (c crowd) Load() (map[protocols.NodeID][]string, error) {
	out := make(map[protocols.NodeID][]string)
	for range 100 {
		out[protocols.NodeID(someone(c))] = []string{"/ip4/51.15.1.2/tcp/1"}
	}
	return out, nil
}

func (crowd) Save(protocols.NodeID, []string) error { return nil }

func TestServersAreBounded(t *testing.T) {
	if n := len(finder(t, crowd{t}, someone(t)).servers()); n != maxServers {
		t.Errorf("%d servers are remembered, want %d", n, maxServers)
	}
}

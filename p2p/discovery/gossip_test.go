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
	"github.com/frostfed/frostfed/test/testutil/must"
)

// someone returns the ID of a node.
func someone(tb testing.TB) peer.ID {
	tb.Helper()
	_, key, err := crypto.GenerateEd25519Key(rand.Reader)
	must.Do(tb, err)
	return must.Get(peer.IDFromPublicKey(key))
}

// finder returns a Finder for the first of these members. It does not use the network.
func finder(t *testing.T, store Store, members ...peer.ID) *Finder {
	t.Helper()
	f, err := New(Config{
		Self:        members[0],
		Log:         slog.New(slog.DiscardHandler),
		Store:       store,
		AddrRecords: unsigned{},
		Members:     func() []peer.ID { return members[1:] },
		IsMember:    func(id peer.ID) bool { return slices.Contains(members[1:], id) },
		IsUp:        func(peer.ID) bool { return true },
		Found:       func(peer.ID) {},
		Metrics: Metrics{
			AddrRecords: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "records"}, []string{"outcome"}),
		},
	})
	must.Do(t, err)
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
		text := must.Get(json.Marshal(unsigned{Of: of, Issued: issued, Addrs: addrs}))
		return encodeRecord(string(text))
	}
	addr := func(i int) string { return fmt.Sprintf("/ip4/51.15.1.2/tcp/%d", i+1) }
	var many []string
	for i := range 50 {
		many = append(many, addr(i))
	}
	tooManyTags := append([]byte{itemAbsent}, make([]byte, (maxAbsent+1)*tagSize)...)
	oneAddr := encodeAddrs([]ma.Multiaddr{ma.StringCast("/ip4/1.2.3.4")})[1:]
	tooManyAddrs := append([]byte{itemAddrs}, bytes.Repeat(oneAddr, maxLearned+1)...)

	// Bob sends these items to Alice, one after another.
	tests := []struct {
		name  string
		item  []byte
		ok    bool
		first int // afterwards, Carol's first address is addr(first)
		count int // of Carol's addresses
	}{
		{name: "an address record", item: item(carol, 10, addr(1)), ok: true, first: 1, count: 1},
		{name: "an older address record", item: item(carol, 9, addr(2)), ok: true, first: 1, count: 1},
		{name: "the same age", item: item(carol, 10, addr(3)), ok: true, first: 1, count: 1},
		{name: "a newer address record", item: item(carol, 11, addr(4)), ok: true, first: 4, count: 1},
		{name: "a non-member's address record", item: item(nonMember, 99, addr(5)), ok: true, first: 4, count: 1},
		{name: "our own address record, by another", item: item(alice, 99, addr(6)), ok: true, first: 4, count: 1},
		{name: "no address record", item: encodeRecord("hello"), ok: true, first: 4, count: 1},
		{name: "too long", item: encodeRecord(strings.Repeat("x", maxRecordText+1)), ok: false, first: 4, count: 1},
		{name: "many addresses", item: item(carol, 12, many...), ok: true, first: 0, count: maxLearned},
		{name: "garbage among them", item: item(carol, 13, "nowhere", addr(7)), ok: true, first: 7, count: 1},
		{name: "of a later version", item: []byte{77, 1, 2, 3}, ok: true, first: 7, count: 1},
		{name: "no address", item: []byte{itemAddrs, 0}, ok: false, first: 7, count: 1},
		{name: "half a tag", item: []byte{itemAbsent, 1, 2}, ok: false, first: 7, count: 1},
		{name: "too many tags", item: tooManyTags, ok: false, first: 7, count: 1},
		{name: "cut off", item: []byte{itemAddrs, 9, 1}, ok: false, first: 7, count: 1},
		{name: "garbage address", item: []byte{itemAddrs, 1, 255}, ok: false, first: 7, count: 1},
		{name: "too many addresses", item: tooManyAddrs, ok: false, first: 7, count: 1},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if ok := f.HandleItem(bob, test.item); ok != test.ok {
				t.Errorf("HandleItem = %v, want %v", ok, test.ok)
			}

			got := f.Addrs(carol)
			if len(got) != test.count {
				t.Fatalf("Carol's addresses are %v, want %d", got, test.count)
			}
			if want := addr(test.first); got[0].String() != want {
				t.Errorf("Carol's first address is %v, want %s", got[0], want)
			}
		})
	}

	// A flood of address records is not verified.
	for i := range 1000 {
		f.HandleItem(bob, item(carol, uint64(100+i), addr(1)))
	}
	var limited dto.Metric
	must.Do(t, f.cfg.Metrics.AddrRecords.WithLabelValues("limited").Write(&limited))
	if n := limited.GetCounter().GetValue(); n < 700 {
		t.Errorf("%v address records of 1000 were not looked at, want at least 700", n)
	}
}

// Alice passes Bob's address record on to Carol only if Carol may lack it, and not as often as Bob likes.
func TestWhichAddressRecordsArePassedOn(t *testing.T) {
	alice, bob, carol, dave := someone(t), someone(t), someone(t), someone(t)
	f := finder(t, nil, alice, bob, carol, dave)
	record := func(issued uint64, port int) []byte {
		addrs := []string{fmt.Sprint("/ip4/51.15.1.2/tcp/", port)}
		text := must.Get(json.Marshal(unsigned{Of: bob, Issued: issued, Addrs: addrs}))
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

		if len(addrs) > maxLearned {
			t.Fatalf("got %d addresses, want at most %d", len(addrs), maxLearned)
		}
		if again := encodeAddrs(addrs)[1:]; !bytes.Equal(again, b) {
			t.Fatalf("encoded again as %x, want %x", again, b)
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

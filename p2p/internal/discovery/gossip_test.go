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

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// newPeerID returns a random peer ID.
func newPeerID(tb testing.TB) peer.ID {
	tb.Helper()
	_, key, err := crypto.GenerateEd25519Key(rand.Reader)
	must.Do(tb, err)
	return must.Get(peer.IDFromPublicKey(key))
}

// newOfflineFinder returns a Finder for the first of these members. It does not use the network.
func newOfflineFinder(t *testing.T, store Store, members ...peer.ID) *Finder {
	t.Helper()
	f, err := New(Config{
		Self:        members[0],
		Log:         slog.New(slog.DiscardHandler),
		Store:       store,
		AddrRecords: unsignedRecord{},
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

// unsignedRecord implements AddrRecords. Its records are plain JSON, so a test can forge any of them.
type unsignedRecord struct {
	Of     peer.ID
	Issued uint64
	Addrs  []string
}

func (unsignedRecord) Own([]string, uint64) (string, uint64, error) {
	return "", 0, errors.ErrUnsupported
}

func (unsignedRecord) Read(text string) (protocols.NodeID, uint64, []string, error) {
	var r unsignedRecord
	err := json.Unmarshal([]byte(text), &r)
	return protocols.NodeID(r.Of), r.Issued, r.Addrs, err
}

// recordItem returns the gossip item for an address record of owner.
func recordItem(owner peer.ID, issued uint64, addrs ...string) []byte {
	text := must.Get(json.Marshal(unsignedRecord{Of: owner, Issued: issued, Addrs: addrs}))
	return encodeRecord(string(text))
}

// addrAt returns a public address with the given port.
func addrAt(port int) string { return fmt.Sprint("/ip4/51.15.1.2/tcp/", port) }

// wantAddrs checks that f knows exactly these addresses of a member.
func wantAddrs(t *testing.T, f *Finder, member peer.ID, want ...string) {
	t.Helper()
	if got := xslices.Map(f.Addrs(member), ma.Multiaddr.String); !slices.Equal(got, want) {
		t.Errorf("the member's addresses are %v, want %v", got, want)
	}
}

// Only a newer address record replaces a member's addresses. Other well-formed items don't count as the sender's fault.
func TestOnlyNewerAddressRecordsCount(t *testing.T) {
	alice, bob, carol, nonMember := newPeerID(t), newPeerID(t), newPeerID(t), newPeerID(t)
	const issued = 10
	const muchLater = 99 // would block Carol's next record if it were counted as hers
	const unknownKind = 77
	oldAddr, newAddr := addrAt(1), addrAt(2)
	var many []string
	for i := range 50 {
		many = append(many, addrAt(100+i))
	}
	tests := []struct {
		name string
		item []byte
		want []string // Carol's addresses afterwards
	}{
		{"an older record", recordItem(carol, issued-1, newAddr), []string{oldAddr}},
		{"a record of the same age", recordItem(carol, issued, newAddr), []string{oldAddr}},
		{"a newer record", recordItem(carol, issued+1, newAddr), []string{newAddr}},
		{"a newer record with too many addresses", recordItem(carol, issued+1, many...), many[:maxLearned]},
		{"a newer record with a bad address", recordItem(carol, issued+1, "nowhere", newAddr), []string{newAddr}},
		{"a non-member's record", recordItem(nonMember, muchLater, newAddr), []string{oldAddr}},
		{"Alice's own record", recordItem(alice, muchLater, newAddr), []string{oldAddr}},
		{"a record that does not verify", encodeRecord("hello"), []string{oldAddr}},
		{"an item of a later version", []byte{unknownKind, 1, 2, 3}, []string{oldAddr}},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newOfflineFinder(t, nil, alice, bob, carol)
			if !f.HandleItem(bob, recordItem(carol, issued, oldAddr)) {
				t.Fatal("Carol's first record was refused")
			}
			wantAddrs(t, f, carol, oldAddr)

			if !f.HandleItem(bob, test.item) {
				t.Error("HandleItem = false, want true")
			}
			wantAddrs(t, f, carol, test.want...)

			// The item must not have let stale records in or locked later ones out.
			if !f.HandleItem(bob, recordItem(carol, issued, addrAt(3))) {
				t.Error("HandleItem of a stale record = false, want true")
			}
			wantAddrs(t, f, carol, test.want...)

			if !f.HandleItem(bob, recordItem(carol, issued+2, addrAt(4))) {
				t.Error("HandleItem of a later record = false, want true")
			}
			wantAddrs(t, f, carol, addrAt(4))
		})
	}
}

// A malformed item is refused, and leaves the known addresses as they are.
func TestMalformedGossipIsRefused(t *testing.T) {
	alice, bob, carol := newPeerID(t), newPeerID(t), newPeerID(t)
	f := newOfflineFinder(t, nil, alice, bob, carol)
	f.HandleItem(bob, recordItem(carol, 1, addrAt(1)))

	tooManyAddrs := slices.Repeat([]ma.Multiaddr{ma.StringCast("/ip4/1.2.3.4")}, maxLearned+1)
	items := map[string][]byte{
		"a record that is too long":    encodeRecord(strings.Repeat("x", maxRecordText+1)),
		"half a tag":                   {itemAbsent, 1, 2},
		"too many tags":                append([]byte{itemAbsent}, make([]byte, (maxAbsent+1)*tagSize)...),
		"an address of length 0":       {itemAddrs, 0},
		"one of 9 bytes of an address": {itemAddrs, 9, 1},
		"an invalid multiaddr":         {itemAddrs, 1, 255},
		"too many addresses":           encodeAddrs(tooManyAddrs),
	}

	for name, item := range items {
		t.Run(name, func(t *testing.T) {
			if f.HandleItem(bob, item) {
				t.Error("HandleItem = true, want false")
			}
			wantAddrs(t, f, carol, addrAt(1))
		})
	}

	// The sender's valid records still count afterwards.
	if !f.HandleItem(bob, recordItem(carol, 2, addrAt(2))) {
		t.Error("HandleItem of a valid record = false, want true")
	}
	wantAddrs(t, f, carol, addrAt(2))
}

// Verifying signatures is expensive, so the records that a member sends beyond recordBurst are dropped unread.
func TestFloodOfAddressRecordsIsNotVerified(t *testing.T) {
	alice, bob, carol := newPeerID(t), newPeerID(t), newPeerID(t)
	f := newOfflineFinder(t, nil, alice, bob, carol)

	for i := range uint64(1000) {
		f.HandleItem(bob, recordItem(carol, 1+i, addrAt(1)))
	}

	var limited dto.Metric
	must.Do(t, f.cfg.Metrics.AddrRecords.WithLabelValues("limited").Write(&limited))
	if n := limited.GetCounter().GetValue(); n < 700 {
		t.Errorf("%v address records of 1000 were dropped unread, want at least 700", n)
	}
}

// Alice only forwards Bob's address record to Carol if Carol might not have it, and limits how often Bob can trigger
// that.
func TestWhichAddressRecordsArePassedOn(t *testing.T) {
	alice, bob, carol, dave := newPeerID(t), newPeerID(t), newPeerID(t), newPeerID(t)
	f := newOfflineFinder(t, nil, alice, bob, carol, dave)
	home, elsewhere := addrAt(1), addrAt(2)

	// The steps build on each other. Each repeats its item in more rounds of gossip than forwardBurst allows, so Bob
	// uses up his introductions when he asks for Dave.
	const rounds = 20
	steps := []struct {
		name string
		from peer.ID
		item []byte
		want int // total records that Carol receives across all rounds
	}{
		{"Bob's first record", bob, recordItem(bob, 1, home), 0},
		{"Bob has restarted", bob, recordItem(bob, 2, home), 0},
		{"Bob has moved", bob, recordItem(bob, 3, elsewhere), 1},
		{"Dave passes it on", dave, recordItem(bob, 4, elsewhere), 1},
		{"Bob cannot reach Dave", bob, encodeAbsent([]peer.ID{dave}), 0},
		{"Bob has used up his introductions", bob, encodeAbsent([]peer.ID{carol}), 0},
		{"Carol cannot reach Bob", carol, encodeAbsent([]peer.ID{bob}), forwardBurst},
	}

	for _, step := range steps {
		got := 0
		f.cfg.SendItems = func(to peer.ID, items [][]byte) {
			if to == carol {
				got += len(items)
			}
		}
		for range rounds {
			f.HandleItem(step.from, step.item)
			f.gossip()
		}
		if got != step.want {
			t.Errorf("%s: Carol got %d records, want %d", step.name, got, step.want)
		}
	}

	// An honest member only reports its absent members once, so an introduction that exceeds the limit must be sent
	// later.
	var receivers []peer.ID
	f.cfg.SendItems = func(to peer.ID, _ [][]byte) { receivers = append(receivers, to) }
	delete(f.gossipState.limits, bob) // as if time had passed
	f.gossip()
	if !slices.Equal(receivers, []peer.ID{carol}) {
		t.Errorf("Bob is later introduced to %v, want Carol", receivers)
	}
}

// A list of addresses that decodes is within the limit, and has only one encoding. readAddrs takes an item without its
// first byte, which is the kind.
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

func TestAddrsListsEachAddressOnceAndTheBestFirst(t *testing.T) {
	alice, bob := newPeerID(t), newPeerID(t)
	reached := ma.StringCast("/ip4/52.2.0.1/tcp/9470")
	outdated := ma.StringCast("/ip4/52.1.0.1/tcp/9470")
	f := newOfflineFinder(t, nil, alice, bob)
	f.book.learned[bob] = []ma.Multiaddr{reached}
	f.SetMembers(map[peer.ID][]ma.Multiaddr{bob: {outdated, reached}})

	want := []ma.Multiaddr{reached, outdated}
	if got := f.Addrs(bob); !slices.EqualFunc(got, want, ma.Multiaddr.Equal) {
		t.Errorf("Addrs = %v, want %v", got, want)
	}
}

package node

import (
	"crypto/ed25519"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"
	"github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/protocols"
)

func cardsOf(t *testing.T, seed byte) (cards, peer.ID) {
	t.Helper()
	identity, err := crypto.UnmarshalEd25519PrivateKey(ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed)))
	if err != nil {
		t.Fatal(err)
	}
	id, err := peer.IDFromPrivateKey(identity)
	if err != nil {
		t.Fatal(err)
	}
	return cards{identity}, id
}

// What a member signs of its new addresses everybody reads, with no charter that names
// it, and nothing else.
func TestCards(t *testing.T) {
	ours, self := cardsOf(t, 1)
	theirs, other := cardsOf(t, 2)
	long := "/ip4/51.15.1.2/tcp/9470/p2p/" + other.String() + "/p2p-circuit/p2p/" + other.String() + "/p2p-circuit"
	text, issued, err := ours.Own([]string{"/ip4/51.15.1.2/tcp/9470", long}, 0)
	if err != nil {
		t.Fatal(err)
	}
	id, at, addrs, err := theirs.Read(text)
	if err != nil || id != protocols.NodeID(self) || at != issued || len(addrs) != 1 || addrs[0] != "/ip4/51.15.1.2/tcp/9470" {
		t.Errorf("read %q %d %v: %v", id, at, addrs, err)
	}
	if strings.ContainsAny(text, "/ \n") {
		t.Error("the address book separates by spaces, and tells addresses by the first character")
	}
	future := uint64(time.Now().Add(time.Hour).Unix())
	if _, issued, err := ours.Own(nil, future); err != nil || issued <= future {
		t.Errorf("issued %d, after %d: %v", issued, future, err)
	}

	seal := func(r record.Record) string {
		envelope, err := record.Seal(r, theirs.identity)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := envelope.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		return base64.RawURLEncoding.EncodeToString(raw)
	}
	says := peer.PeerRecord{PeerID: self, Seq: issued + 1, Addrs: []multiaddr.Multiaddr{multiaddr.StringCast("/ip4/6.6.6.6/tcp/1")}}
	own := says
	own.PeerID = other
	for name, text := range map[string]string{
		"in another's name": seal(&addrRecord{says}), "of libp2p's identify": seal(&own), "damaged": text[:len(text)-2], "nothing": "", "text": "card",
	} {
		if _, _, _, err := ours.Read(text); err == nil {
			t.Errorf("a card %s is accepted", name)
		}
	}
}

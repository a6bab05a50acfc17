package membership

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
)

// keysOf returns the keys of test node i.
func keysOf(i int) *memberkey.Keys {
	return must.Get(memberkey.Derive(bytes.Repeat([]byte{byte(i + 1)}, memberkey.MasterSeedSize), 0))
}

// namedCard returns a card with the keys of test node i.
func namedCard(i int, name string) *Card {
	addrs := []string{"/ip4/127.0.0.1/tcp/4001"}
	return must.Get(NewCard(keysOf(i), name, 1, addrs, func() [32]byte { return [32]byte{} }))
}

// cardCache avoids signing the same cards again. Tests in this package don't run in parallel.
var cardCache = map[int]*Card{}

// cardOf returns the card of test node i, whose name is "node" and that number.
func cardOf(i int) *Card {
	if cardCache[i] == nil {
		cardCache[i] = namedCard(i, fmt.Sprintf("node%d", i))
	}
	return cardCache[i]
}

// firstCards returns the cards of test nodes 0 to n-1.
func firstCards(n int) []*Card {
	cards := make([]*Card, n)
	for i := range cards {
		cards[i] = cardOf(i)
	}
	return cards
}

func TestCardSurvivesLineBreaks(t *testing.T) {
	text := cardOf(0).String()
	got, err := ParseCard(" " + text[:70] + "\r\n" + text[70:] + "\n")
	must.Do(t, err)

	if got.String() != text {
		t.Errorf("ParseCard of a wrapped card = %s, want %s", got, text)
	}
	if got.Name != "node0" {
		t.Errorf("name = %q, want node0", got.Name)
	}
}

func TestNodeIDIsTheLibp2pPeerID(t *testing.T) {
	card := cardOf(0)
	key := must.Get(crypto.UnmarshalEd25519PublicKey(card.Identity[:]))
	want := must.Get(peer.IDFromPublicKey(key))

	if string(card.NodeID()) != string(want) {
		t.Fatalf("NodeID = %x, but libp2p returns %x", card.NodeID(), string(want))
	}
}

// recordedDecodeCard returns a function that calls DecodeCard and records the result.
func recordedDecodeCard(t *testing.T) func(raw []byte) error {
	record := recording.Function(t, "card")
	return func(raw []byte) error {
		card, err := DecodeCard(raw)
		if err != nil {
			record(raw, "invalid")
			return err
		}
		record(raw, card.Fingerprint())
		return nil
	}
}

func TestNoByteOfACardCanBeChanged(t *testing.T) {
	decode := recordedDecodeCard(t)
	raw := cardOf(0).Bytes()
	for i := range raw {
		changed := bytes.Clone(raw)
		changed[i] ^= 1
		if err := decode(changed); err == nil {
			t.Errorf("DecodeCard accepted a card with byte %d changed", i)
		}
		if _, err := DecodeCard(raw[:i]); !errors.Is(err, ErrCard) {
			t.Errorf("DecodeCard of the first %d bytes: error %v, want ErrCard", i, err)
		}
	}

	if err := decode(append(raw, 0)); !errors.Is(err, ErrCard) {
		t.Errorf("DecodeCard with a trailing byte: error %v, want ErrCard", err)
	}
}

// resigned returns test node 0's card after a change, with every signature that the node is able to redo.
func resigned(t *testing.T, change func(*Card)) *Card {
	t.Helper()
	card := *cardOf(0)
	keys := keysOf(0)
	change(&card)

	digest := card.digest()
	identitySig := ed25519.Sign(keys.Identity, digest[:])
	hostSig, hostErr := keys.Host.Sign(digest[:], [32]byte{})
	bondSig, bondErr := keys.Bond.Sign(digest[:], [32]byte{})
	must.Do(t, errors.Join(hostErr, bondErr))

	card.identitySig = [64]byte(identitySig)
	card.hostSig = hostSig
	card.bondSig = bondSig
	return &card
}

func TestSignedCardWithABadFieldIsRefused(t *testing.T) {
	cases := map[string]struct {
		change func(*Card)
		want   error
	}{
		"no change":               {func(*Card) {}, nil},
		"stolen identity key":     {func(c *Card) { c.Identity = cardOf(1).Identity }, ErrCardSignature},
		"stolen host key":         {func(c *Card) { c.Host = cardOf(1).Host }, ErrCardSignature},
		"stolen bond key":         {func(c *Card) { c.Bond = cardOf(1).Bond }, ErrCardSignature},
		"host key off the curve":  {func(c *Card) { c.Host = [33]byte{} }, ErrCard},
		"small overlay key":       {func(c *Card) { c.Overlay = [32]byte{1} }, ErrCard},
		"no name":                 {func(c *Card) { c.Name = "" }, ErrCard},
		"longest name":            {func(c *Card) { c.Name = strings.Repeat("a", maxNameSize) }, nil},
		"long name":               {func(c *Card) { c.Name = strings.Repeat("a", maxNameSize+1) }, ErrCard},
		"escape sequence in name": {func(c *Card) { c.Name = "\x1b[2J" }, ErrCard},
		"two names":               {func(c *Card) { c.Name = "bob,carol" }, ErrCard},
		"code in name":            {func(c *Card) { c.Name = "a$(reboot)" }, ErrCard},
		"flag as name":            {func(c *Card) { c.Name = "--yes" }, ErrCard},
		"space in name":           {func(c *Card) { c.Name = "al ice" }, ErrCard},
		"not a multiaddr":         {func(c *Card) { c.Addrs = []string{"example.org:4001"} }, ErrCard},
		"too many addresses":      {func(c *Card) { c.Addrs = strings.Fields(strings.Repeat("/a ", 9)) }, ErrCard},
	}
	decode := recordedDecodeCard(t)
	for name, test := range cases {
		if err := decode(resigned(t, test.change).Bytes()); !errors.Is(err, test.want) {
			t.Errorf("DecodeCard with %s: error %v, want %v", name, err, test.want)
		}
	}
}

func TestCardsThatShareANameOrAKeyAreNotDistinct(t *testing.T) {
	other := cardOf(1)
	cases := map[string]struct {
		change func(*Card)
		want   error
	}{
		"nothing":          {func(*Card) {}, nil},
		"the name":         {func(c *Card) { c.Name = other.Name }, ErrNameTaken},
		"the identity key": {func(c *Card) { c.Identity = other.Identity }, ErrKeyTaken},
		"the host key":     {func(c *Card) { c.Host = other.Host }, ErrKeyTaken},
		"a negated key": {func(c *Card) {
			c.Host = other.Host
			c.Host[0] ^= 1
		}, ErrKeyTaken},
		"the overlay key": {func(c *Card) { c.Overlay = other.Overlay }, ErrKeyTaken},
		"the bond key":    {func(c *Card) { c.Bond = other.Bond }, ErrKeyTaken},

		"the name in another case":  {func(c *Card) { c.Name = "Node1" }, nil},
		"a prefix of the name":      {func(c *Card) { c.Name = "node" }, nil},
		"a host key as a bond key":  {func(c *Card) { c.Bond = [32]byte(other.Host[1:]) }, nil},
		"a bond key as a host key":  {func(c *Card) { copy(c.Host[1:], other.Bond[:]) }, nil},
		"an identity as an overlay": {func(c *Card) { c.Overlay = other.Identity }, nil},
		"an equivalent overlay key": {func(c *Card) {
			c.Overlay = other.Overlay
			c.Overlay[31] ^= 0x80
		}, nil},
	}
	b := newBenchWithoutNode0(t)
	for name, test := range cases {
		card := *cardOf(0)
		test.change(&card)
		if err := card.CheckDistinct([]*Card{cardOf(2), other}); !errors.Is(err, test.want) {
			t.Errorf("CheckDistinct of cards that share %s: error %v, want %v", name, err, test.want)
		}

		admission := proposal(AdmitProposal(b.committee.Number, &card, "", 0))
		admission.ID = 1 // The signatures in an open proposal aren't verified again.
		b.wantError("admitting a card that shares "+name, test.want, func() error { return b.m.Check(b, admission) })
	}
}

func FuzzParseCard(f *testing.F) {
	f.Add(cardOf(0).Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		_, ok := alloc.Canonical(t, raw, 64, DecodeCard, (*Card).Bytes, ErrCard, ErrCardSignature)
		if _, err := ParseCard(cardPrefix + base64.RawURLEncoding.EncodeToString(raw)); (err == nil) != ok {
			t.Errorf("DecodeCard succeeds: %t, but ParseCard of the same card returns %v", ok, err)
		}
	})
}

// TestNobodyElseCanChangeTheRefundAddress checks rule bonds-13: the refund address is signed, so a card is invalid if
// that address was changed or removed.
func TestNobodyElseCanChangeTheRefundAddress(t *testing.T) {
	random := func() [32]byte { return [32]byte{} }
	card, err := cardOf(0).WithRefundAddress(keysOf(0), "home", random)
	must.Do(t, err)
	if parsed, err := ParseCard(card.String()); err != nil || parsed.Refund != card.Refund {
		t.Fatalf("ParseCard = %+v, %v; want the refund address", parsed, err)
	}

	for _, address := range []string{"", "thief"} {
		card.Refund.Address = address
		if _, err := ParseCard(card.String()); !errors.Is(err, ErrCardSignature) {
			t.Errorf("card with the refund address %q: error %v, want %v", address, err, ErrCardSignature)
		}
	}

	// A rescue relies on the address's own signature, so not even the card's owner may leave it invalid.
	_, err = card.sign(keysOf(0), random)
	must.Do(t, err)
	if err := card.verify(); !errors.Is(err, ErrCardSignature) {
		t.Errorf("signed card with an unsigned refund address: error %v, want %v", err, ErrCardSignature)
	}
}

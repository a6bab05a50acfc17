//go:build legacy

package federation

import (
	"bytes"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/wireform"
)

func TestWireForm(t *testing.T) {
	keys, err := memberkey.Derive(bytes.Repeat([]byte{1}, memberkey.SeedSize), 0)
	if err != nil {
		t.Fatal(err)
	}
	host := keys.Host.Public()
	scope, err := evidence.CeremonyScope(&membership.Charter{Name: "five", Network: "regtest"}, 3, [32]byte{4}, []evidence.Participant{{Peer: "erin", Host: host}})
	if err != nil {
		t.Fatal(err)
	}
	e := &era{scope: scope, context: scope.Context(), number: 3, t: 1, members: []protocols.NodeID{"erin"},
		making: &making{id: [32]byte{4}, slot: 5, least: 1, guests: []byte{0}, excluded: []byte{0}}}
	wireform.Hold(t, [][]byte{
		codec.Write((&hello{"1.0", 7, [32]byte{8}}).form),
		encodeVerdict(RequestID{1}, policy.Verdict{Rule: policy.Dust, Reason: "too small"}),
		codec.Write((&countedShare{wire.OutPoint{Hash: chainhash.Hash{1}, Index: 2}, 3}).form),
		encodeProof(&heldProof{EvidenceView: EvidenceView{ID: evidence.ID{1}}, scope: scope, source: 2, proof: []byte("proof")}),
		e.encodeOpened(), encodeWhy(membership.ID{1}),
		encodeInvitation(e.invitation(), map[int][]byte{0: make([]byte, 64), 2: make([]byte, 64)}),
		encodeNext(&epoch.Descriptor{Network: bitcoin.Regtest, Key: host, Threshold: 1, Members: []epoch.Member{{Host: host, Peer: "erin", Value: 6}}}),
	}, protocols.Federation)
	t.Run("treasury", func(t *testing.T) {
		wireform.Hold(t, [][]byte{
			(&message{nonce: [16]byte{1}, key: KeyID{2}, born: 3, body: []byte("body")}).content(),
			codec.Write(signaturesOf(&chainhash.Hash{1}, &[][64]byte{{2}, {3}})),
		}, protocols.Treasury)
	})
	t.Run("words", func(t *testing.T) { // of the log, about keys and the founding
		preimage := e.invitationPreimage(e.invitation())
		wireform.Hold(t, [][]byte{
			(&ceremony{Label: "main", T: 1, Birth: 2, Nonce: [16]byte{3}, MinMembers: 4, MinSpare: 5, NoExclusion: true}).word(),
			accusation([32]byte{1}), e.vouching(), preimage[:],
			codec.Write((&foundersTerms{1, []byte("refund")}).form), codec.Write(formFounderSigned(&[64]byte{1})),
			codec.Write((&foundersDeposit{wire.OutPoint{Index: 1}, 2}).form),
		}, protocols.Log, protocols.Treasury)
	})
	t.Run("owners", func(t *testing.T) {
		wireform.Hold(t, [][]byte{codec.Write((&ownersPart{1, make([]byte, 64), []byte("content")}).form)}, protocols.Treasury)
	})
}

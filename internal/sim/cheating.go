package sim

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/cryptotest"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file contains the tactics that involve cryptography. All except ForgeComplaints leave evidence.

// ForgeComplaints complains about valid dealings.
var ForgeComplaints = Tactic{Name: "forge complaints", command: func(a *agent, cmd *command) {
	w := a.world
	if len(w.ledger.dealings) == 0 || !a.chance(4) {
		return
	}
	if complaint := a.falseComplaint(pick(a, w.ledger.dealings)); complaint != nil {
		s := keysOp{kind: keysComplaint, ceremony: w.ledger.ceremony.Number, body: complaint}
		cmd.Ops = append(cmd.Ops, s.op())
	}
}}

// falseComplaint returns a complaint that's genuine except for the share it reveals, or nil if the node isn't a
// receiver of an honest dealing.
//
// Package reshare only complains about bad shares, so the agent shows it a corrupted copy. Making the copy requires the
// dealer's secret, but the complaint doesn't depend on that secret: the receiver could compute it on its own.
func (a *agent) falseComplaint(d dealing) []byte {
	w := a.world
	session := a.resharing()
	self := slices.Index(w.ledger.ceremony.Participants, a.node.ID)
	if session == nil || self < 0 || !d.dealer.IsHonest() {
		return nil
	}

	dealer := slices.Index(w.unskipped(w.Committee().Members), d.dealer.ID)
	dealerSecret, secret := d.dealer.keys.Host.Secret(), a.node.keys.Host.Secret()
	badDealing := must.Get(cryptotest.Spoil(session, dealer, dealerSecret[:], d.body, self))
	spoiled := must.Get(session.CheckDealing(dealer, badDealing))
	return must.Get(session.Complain([]*reshare.Dealing{spoiled}, secret[:], [32]byte{}))
}

// CheatInResharing deals a bad share to one honest receiver, preferably an offline one.
var CheatInResharing = Tactic{Name: "cheat in resharing", directOp: func(a *agent, s *keysOp) bool {
	w := a.world
	session := a.resharing()
	if s.kind != keysDealing || s.session != 0 || session == nil || s.ceremony != w.ledger.ceremony.Number {
		return true
	}

	dealer := slices.Index(w.unskipped(w.Committee().Members), a.node.ID)
	secret := a.node.keys.Host.Secret()
	s.body = must.Get(cryptotest.Spoil(session, dealer, secret[:], s.body, a.victim()))
	s.signature = a.sign(evidence.DealingPreimage(w.Charter.ID(), session.ID(), s.body))
	return true
}}

// unskipped returns ids without the members that the current ceremony skips.
func (w *World) unskipped(ids []module.MemberID) []module.MemberID {
	return filter(ids, func(id module.MemberID) bool { return !slices.Contains(w.ledger.ceremony.Skipped, id) })
}

// victim returns the index of an honest participant in the current ceremony that isn't skipped: an offline one if
// possible, otherwise the last.
func (a *agent) victim() int {
	participants := a.world.nodes(a.world.ledger.ceremony.Participants)
	checks := func(n *Node) bool { return !slices.Contains(a.world.ledger.ceremony.Skipped, n.ID) }
	isOffline := func(n *Node) bool { return checks(n) && n.isCorrect() && n.process == nil }
	victim := slices.IndexFunc(participants, isOffline)
	for i := len(participants) - 1; victim < 0; i-- {
		if checks(participants[i]) && participants[i].IsHonest() {
			victim = i
		}
	}
	return victim
}

// resharing returns the first session of the current reconfiguration, which covers the treasury keys. If members are
// skipped, it returns the new key's session instead. It returns nil if there isn't one, or if the Core and the ledger
// are at different ceremonies.
func (a *agent) resharing() *reshare.Session {
	w := a.world
	c := a.node.Core
	started := a.world.ledger.ceremony
	if c != nil && len(started.Skipped) > 0 {
		return a.newKeyResharing()
	}
	if c == nil || started.Inherited == 0 || c.Replica.Committee().ID != w.Committee().ID {
		return nil
	}
	change, _ := c.Membership.Reconfiguration()
	if !slices.Equal(change.TargetCommittee, started.Participants) || len(c.Keys.Keys()) != started.Inherited {
		return nil
	}

	receivers := w.nodes(w.ledger.ceremony.Participants)
	params := reshare.Params{
		Federation:   w.Charter.ID(),
		Ceremony:     uint32(w.ledger.ceremony.Number),
		OldThreshold: w.Committee().Threshold(),
		NewThreshold: protocols.Threshold(len(receivers)),
		Receivers:    xslices.Map(receivers, func(n *Node) [33]byte { return n.Card.Host }),
	}

	local := c.Replica.Local(a.node.Now(), keys.Name)
	isInFirst := func(key keys.Key) bool { return key.Suite == keys.Bitcoin && !key.Majority }
	for _, key := range filter(c.Keys.Keys(), isInFirst) {
		params.Keys = append(params.Keys, must.Get(decodeKeyRecord(local.Blob(key.Record))).keys[key.Position])
	}
	return must.Get(reshare.NewSession(params))
}

// newKeyResharing returns the session that passes a new key on to the skipped members (spec keys-13), or nil.
func (a *agent) newKeyResharing() *reshare.Session {
	w := a.world
	c := a.node.Core
	started := w.ledger.ceremony
	local := c.Replica.Local(a.node.Now(), keys.Name)
	known := slices.Concat(c.Keys.Keys(), c.Keys.Retired())
	for _, hash := range c.Keys.Blobs() {
		record, err := decodeKeyRecord(local.Blob(hash))
		isKnown := slices.ContainsFunc(known, func(key keys.Key) bool { return key.Record == hash })
		if err != nil || isKnown || record.generation == nil {
			continue
		}
		if !slices.Equal(record.generation.Participants, a.ceremony().Participants) {
			return nil
		}

		params := reshare.Params{
			Suite:        record.generation.Suite,
			Federation:   w.Charter.ID(),
			Ceremony:     uint32(started.Number),
			OldThreshold: record.threshold(),
			Keys:         record.keys,
			NewThreshold: record.threshold(),
		}
		for j, n := range w.nodes(started.Participants) {
			params.Receivers = append(params.Receivers, n.Card.Host)
			if slices.Contains(started.Skipped, n.ID) {
				params.Absent = append(params.Absent, j)
			}
		}
		return must.Get(reshare.NewSession(params))
	}
	return nil
}

// SpoilEncryption signs a dealing with an invalid proof for the skipped members.
var SpoilEncryption = Tactic{Name: "spoil encryption", directOp: func(a *agent, s *keysOp) bool {
	if session := a.resharing(); s.kind == keysDealing && session != nil && session.EncryptionSize() > 0 {
		s.body = slices.Clone(s.body)
		s.body[len(s.body)-1] ^= 1
		s.signature = a.sign(evidence.DealingPreimage(a.world.Charter.ID(), session.ID(), s.body))
	}
	return true
}}

// CheatInKeyGeneration deals a bad share of a new Bitcoin key to one honest participant.
var CheatInKeyGeneration = Tactic{Name: "cheat in key generation", send: func(a *agent, m *message) {
	started := a.world.ledger.ceremony
	b, ok := parseBroadcast(m.protocol, m.body)
	if !ok || started.Key.Suite != keys.Bitcoin {
		return
	}
	concernsOwnBroadcast := b.kind != echoSend && b.sender == a.node.ID
	if concernsOwnBroadcast || b.ceremony != started.Number {
		m.body = nil // Echoing the Core's own dealing would be evidence of a double broadcast instead.
		return
	}
	if b.kind != echoSend || !strings.HasSuffix(b.topic, "/dealing") {
		return
	}

	ceremony := a.ceremony()
	hostKeys := xslices.Map(ceremony.Participants, func(p dkg.Member) []byte { return p.HostKey[:] })
	hosts := must.Get(chilldkg.NewSessionParams(hostKeys, started.Key.Threshold(len(started.Participants))))
	secret := a.node.keys.Host.Secret()
	id := ceremony.ID()
	victim := slices.IndexFunc(a.world.nodes(a.world.unskipped(started.Participants)), (*Node).IsHonest)
	isVictim := func(i int) bool { return i == victim }

	b.payload = must.Get(cryptotest.Deal(secret[:], hosts, sessionOf(b.topic), id[:], isVictim))
	b.signature = a.sign(b.preimage(id, a.node.ID))
	m.body = b.encode()
}}

// sessionOf returns the session ID in a key generation topic, "dkg/<session ID in hex>/<part>".
func sessionOf(topic string) chilldkg.SessionID {
	return chilldkg.SessionID(must.Get(hex.DecodeString(strings.Split(topic, "/")[1])))
}

// BroadcastTwice sends one node a different version of each of its key generation broadcasts.
var BroadcastTwice = Tactic{Name: "broadcast twice", send: func(a *agent, m *message) {
	b, ok := parseBroadcast(m.protocol, m.body)
	if ok && b.kind == echoSend && b.ceremony == a.world.ledger.ceremony.Number && m.to == a.others()[0] {
		b.payload = append(b.payload, 0)
		b.signature = a.sign(b.preimage(a.ceremony().ID(), a.node.ID))
		m.body = b.encode()
	}
}}

func (a *agent) ceremony() evidence.Ceremony {
	w := a.world
	participants := xslices.Map(w.nodes(w.unskipped(w.ledger.ceremony.Participants)), func(n *Node) dkg.Member {
		return dkg.Member{ID: n.ID, HostKey: n.Card.Host}
	})
	return evidence.Ceremony{Federation: w.Charter.ID(), Number: w.ledger.ceremony.Number, Participants: participants}
}

// SignBadly attests to invalid partial signatures.
var SignBadly = Tactic{Name: "sign badly", send: func(a *agent, m *message) {
	s, ok := parseSigning(m.protocol, m.body)
	if !ok {
		return
	}

	switch s.kind {
	case wiretap.Ready:
		a.digests[string(s.batch)] = bytes.Clone(s.rest[:32])
	case wiretap.PSig:
		// The slices in s alias the message, so parse a copy and edit that in place.
		m.body = bytes.Clone(m.body)
		s, _ = parseSigning(m.protocol, m.body)

		// ref [32] | attestation [64] | the list's header [3] | partial signatures
		ref := s.rest[:32]
		attestation := s.rest[32:96]
		partials := s.rest[99:]

		partials[16] ^= 1
		signature := a.sign(attestationPreimage(a.node.ID, a.digests[string(s.batch)], ref, partials))
		copy(attestation, signature[:])
	}
}}

// VoteTwice casts two votes in each round around a handover. As leader, it proposes a different entry to every second
// member and immediately precommits each version.
var VoteTwice = Tactic{Name: "vote twice", send: func(a *agent, m *message) {
	w := a.world
	v, ok := parseVote(m.protocol, m.body)
	_, isChanging := a.node.Core.Membership.Reconfiguration()
	isNearHandover := isChanging || v.round.slot <= w.ledger.handoverSlot+3
	if !ok || !isNearHandover {
		return
	}

	committee := a.committee(v.round.committee)
	signed := func(v vote) []byte {
		v.signature = a.sign(v.preimage(committee.ID, a.node.ID))
		return v.encode()
	}

	second := vote{kind: v.kind, round: v.round, hash: [32]byte{1}}
	if raw := v.newEntry(); raw != nil {
		if slices.Index(a.others(), m.to)%2 == 1 {
			v = v.proposing(a.rivalEntry(raw, committee.ID))
		}
		m.body = signed(v)
		second = vote{kind: precommit, round: v.round, hash: v.hash}
	}
	a.transmit(message{to: m.to, protocol: m.protocol, body: signed(second), delay: m.delay + 1})
}}

// rivalEntry returns another valid entry for the same slot, if there is one. It contains only a command from this node.
func (a *agent) rivalEntry(raw []byte, committee [32]byte) []byte {
	e := must.Get(decodeEntry(raw))
	author := slices.Index(a.world.Committee().Members, a.node.ID)
	if len(e.commands) == 0 || author < 0 {
		return raw
	}

	cmd := command{Author: author, Seq: a.world.ledger.lastCommands[a.node].Seq + 1, Ops: []replica.Op{{}}}
	cmd.Signature = a.sign(cmd.preimage(committee))
	e.commands = []command{cmd}
	return e.encode()
}

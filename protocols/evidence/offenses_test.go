package evidence

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/cryptotest"
	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file makes the culprit commit every kind of offense. Where possible, the proof comes from an honest machine.

// equivocation runs two copies of the culprit, and returns what the victim reports.
func equivocation(topic string) protocols.Fault {
	var faults []protocols.Fault
	witness := members[victim].echo(ids...)
	for _, payload := range []string{"yes", "no"} {
		for _, msg := range must.Get(members[culprit].echo(ids...).Broadcast(0, topic, []byte(payload))).Send {
			if msg.To == ids[victim] {
				faults = append(faults, witness.Step(0, ids[culprit], msg.Body).Faults...)
			}
		}
	}
	return faults[0]
}

var dkgParams = dkg.Params{Ceremony: ceremony.ID(), Threshold: threshold, Participants: ceremony.Participants}

// A keyGeneration is a finished run of the ceremony.
type keyGeneration struct {
	sent   [size][]dkg.Broadcast // what each member's machine wanted to broadcast
	faults []protocols.Fault
	record []byte
}

// generateKey runs the ceremony. For the culprit's broadcast number i, tamper returns what it broadcasts instead.
func generateKey(tamper func(i int, b dkg.Broadcast) []dkg.Broadcast) *keyGeneration {
	run := new(keyGeneration)
	machines := make([]*dkg.Machine, size)
	var queue []func()
	var handle func(i int, effects dkg.Effects)

	deliver := func(from int, b dkg.Broadcast) {
		// A member that only broadcasts to itself delivers immediately, with its real signature.
		sig := must.Get(members[from].echo(ids[from]).Broadcast(0, b.Topic, b.Payload)).Out[0].Signature
		for i := range machines {
			queue = append(queue, func() { handle(i, machines[i].Delivered(ids[from], b.Topic, b.Payload, sig)) })
		}
	}

	handle = func(i int, effects dkg.Effects) {
		run.faults = append(run.faults, effects.Faults...)
		for _, job := range effects.Work {
			queue = append(queue, func() { handle(i, machines[i].Done(job.ID, job.Run())) })
		}
		for _, event := range effects.Out {
			b, ok := event.(dkg.Broadcast)
			if !ok {
				continue
			}
			broadcasts := []dkg.Broadcast{b}
			if i == culprit && tamper != nil {
				broadcasts = tamper(len(run.sent[i]), b)
			}
			run.sent[i] = append(run.sent[i], b)
			for _, b := range broadcasts {
				deliver(i, b)
			}
		}
	}

	for i, m := range members {
		machine, effects, err := dkg.New(dkg.Config{
			Params:     dkgParams,
			Self:       m.ID,
			Verifier:   ceremony.BroadcastVerifier(protocols.VerifyIdentity),
			HostSecret: func() [32]byte { return [32]byte(m.hostSecret) },
		})
		machines[i] = must.Get(machine, err)
		handle(i, effects)
	}

	for i := 0; i < len(queue); i++ {
		queue[i]()
	}
	run.record = machines[victim].Record()
	return run
}

// replace makes the culprit send other broadcasts in place of its dealing (0) or its signature (1).
func replace(number int, with func(dkg.Broadcast) []dkg.Broadcast) *keyGeneration {
	return generateKey(func(i int, b dkg.Broadcast) []dkg.Broadcast {
		if i == number {
			return with(b)
		}
		return []dkg.Broadcast{b}
	})
}

// keyGenerationFaults returns a fault of each kind that package dkg can prove.
func keyGenerationFaults() []protocols.Fault {
	malformed := replace(0, func(b dkg.Broadcast) []dkg.Broadcast {
		return []dkg.Broadcast{{Topic: b.Topic, Payload: b.Payload[1:]}}
	})

	badShare := replace(0, func(b dkg.Broadcast) []dkg.Broadcast {
		hostKeys := xslices.Map(members, func(m member) []byte { return m.HostKey[:] })
		hosts := must.Get(chilldkg.NewSessionParams(hostKeys, threshold))
		b.Payload = must.Get(cryptotest.Deal(members[culprit].hostSecret, hosts, hosts.SessionID(ceremony.ID(), 0),
			bytes32("random"), func(id int) bool { return id == victim }))
		return []dkg.Broadcast{b}
	})

	complaint := dkg.Broadcast{Topic: badShare.sent[victim][1].Topic, Payload: []byte("no reason")}
	falseComplaint := replace(1, func(dkg.Broadcast) []dkg.Broadcast { return []dkg.Broadcast{complaint} })
	both := replace(0, func(b dkg.Broadcast) []dkg.Broadcast {
		return []dkg.Broadcast{falseComplaint.sent[culprit][1], complaint, b}
	})
	return []protocols.Fault{malformed.faults[0], badShare.faults[0], falseComplaint.faults[0], both.faults[0]}
}

// The honest key of the committee.
var (
	keyRecord = generateKey(nil).record
	key       = must.Get(dkg.VerifyRecord(dkgParams, keyRecord))
)

func (m member) share() []byte {
	return must.Get(dkg.RecoverShare(dkgParams, keyRecord, [32]byte(m.hostSecret)))
}

// badPartialSignature lets the victim coordinate a session in which the culprit attests to a wrong partial signature.
func badPartialSignature() protocols.Fault {
	machines := make([]*sign.Machine, threshold) // exactly t members are online, so the culprit must sign
	for i, m := range members[:threshold] {
		machines[i] = must.Get(sign.New(sign.Config{
			Self:      m.ID,
			Members:   ids,
			Committee: committee.ID,
			Rand:      rand.NewChaCha8([32]byte{byte(i)}),
			Sign:      m.sign,
			Verify:    protocols.VerifyIdentity,
		}))
		share := sign.BitcoinShare{
			T:         threshold,
			ThreshPK:  [33]byte(key.Public),
			SecShare:  m.share(),
			PubShares: xslices.Map(key.PublicShares, func(b []byte) [33]byte { return [33]byte(b) }),
		}
		if err := machines[i].AddKey(sign.Key{Participants: ids, Share: share}); err != nil {
			panic(err)
		}
	}

	var faults []protocols.Fault
	var queue []func()
	var handle func(i int, effects protocols.Effects[sign.Event])
	var forger partialForger
	handle = func(i int, effects protocols.Effects[sign.Event]) {
		faults = append(faults, effects.Faults...)
		for _, job := range effects.Work {
			queue = append(queue, func() { handle(i, machines[i].Done(0, job.ID, job.Run())) })
		}
		for _, msg := range effects.Send {
			if i == culprit {
				msg.Body = forger.tamper(msg.Body)
			}
			if to := slices.Index(ids, msg.To); to < threshold {
				queue = append(queue, func() { handle(to, machines[to].Step(0, ids[i], msg.Body)) })
			}
		}
	}

	items := []sign.Item{{Message: bytes32("message")}}
	for i, machine := range machines {
		handle(i, machine.Approve(0, [32]byte{9}, [32]byte{}, items, ids[victim]))
	}
	for i := 0; i < len(queue); i++ {
		queue[i]()
	}
	return faults[0]
}

// A partialForger rewrites the culprit's messages in the wire format of package sign.
type partialForger struct{ digest []byte }

func (f *partialForger) tamper(msg []byte) []byte {
	const (
		ready   = 1
		partial = 4
		header  = 1 + 32 + 4 // the kind, the request and the first item
	)

	msg = bytes.Clone(msg)
	body := msg[header:]
	switch msg[0] {
	case ready:
		f.digest = body[:32]
	case partial:
		const tag = "frostfed/v1/sign/psig"
		ref := body[:32]
		attestation := body[32:96]
		psig := body[len(body)-32:]
		psig[31] ^= 1
		hash := module.Sum(tag, slices.Concat(sized(string(ids[culprit])), f.digest, ref, psig))
		sig := must.Get(members[culprit].sign(append([]byte(tag), hash[:]...)))
		copy(attestation, sig[:])
	}
	return msg
}

// doubleVotes returns two conflicting prevotes of signer in each of two slots, in the wire format of package consensus.
func doubleVotes(signer member, scope module.Committee, slots ...uint64) protocols.Fault {
	proof := sized(string(signer.ID))
	for _, slot := range slots {
		for _, entry := range []string{"yes", "no"} {
			vote := slices.Concat(binary.BigEndian.AppendUint64([]byte{1}, slot), make([]byte, 4), bytes32(entry))
			preimage := slices.Concat(sized("frostfed/v1/agreement vote"), scope.ID[:], sized(string(signer.ID)), vote)
			sig := must.Get(signer.sign(preimage))
			proof = slices.Concat(proof, vote, sig[:])
		}
	}
	return protocols.Fault{Culprit: signer.ID, Kind: consensus.FaultRepeatedDoubleVote, Proof: proof}
}

// sized returns s prefixed with a one-byte length.
func sized(s string) []byte { return append([]byte{byte(len(s))}, s...) }

// A resharing is the culprit's signed dealing in a session that renews the committee's shares.
type resharing struct {
	params  reshare.Params
	session *reshare.Session
	dealing []byte
	sig     [64]byte
}

func newResharing(honest bool) *resharing {
	r := &resharing{params: reshare.Params{
		Federation:   federation,
		Ceremony:     8,
		OldThreshold: threshold,
		NewThreshold: threshold,
		Keys:         []reshare.Key{{Public: key.Public, PublicShares: slices.Clone(key.PublicShares)}},
		Receivers:    xslices.Map(members, func(m member) [33]byte { return m.HostKey }),
	}}

	dealer := members[culprit]
	r.session = must.Get(reshare.NewSession(r.params))
	r.dealing = must.Get(r.session.Deal(culprit, dealer.hostSecret, [][]byte{dealer.share()}, [32]byte{}))
	if !honest {
		r.dealing = must.Get(cryptotest.Spoil(r.session, culprit, dealer.hostSecret, r.dealing, victim))
	}
	r.sig = must.Get(dealer.sign(DealingPreimage(federation, r.session.ID(), r.dealing)))
	return r
}

func (r *resharing) complaint() []byte {
	dealings := []*reshare.Dealing{must.Get(r.session.CheckDealing(culprit, r.dealing))}
	return must.Get(r.session.Complain(dealings, members[victim].hostSecret, [32]byte{}))
}

// allEvidence returns evidence against the culprit, by kind.
func allEvidence() map[string]*Evidence {
	r := newResharing(false)
	all := map[string]*Evidence{KindBadDealing: FromDealing(r.session, ids[culprit], r.dealing, r.sig, r.complaint())}
	for _, fault := range append(keyGenerationFaults(), equivocation("topic")) {
		all[fault.Kind], _ = FromCeremony(ceremony, fault)
	}
	for _, fault := range []protocols.Fault{badPartialSignature(), doubleVotes(members[culprit], committee, 3, 4)} {
		all[fault.Kind], _ = FromCommittee(committee, fault)
	}
	return all
}

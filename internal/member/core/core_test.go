package core_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Whole federations are tested in internal/sim. This file only checks that the parts are wired together.

// A member adapts a Core to package drivetest. Its messages don't carry a protocol, so the first byte selects one.
type member struct{ *core.Core }

var channels = append(protocols.Acknowledged(), protocols.Overlay)

func (m *member) Step(now protocols.Time, from protocols.NodeID, body []byte) core.Effects {
	return m.Core.Step(now, from, channels[body[0]], body[1:])
}

type federation struct {
	*drivetest.World[*member, module.Event]
	results [][]byte // results of finished signing requests

	validations int // total across all members

	charter    *membership.Charter
	joiner     *membership.Card       // the node after the founders
	invitation *membership.Invitation // used by the joining node and by restored members
}

// newFederation starts n founders whose validators approve everything. One extra node is prepared but not started.
func newFederation(t testing.TB, n int, modules ...func(i int) module.Instance) *federation {
	random := rand.NewChaCha8([32]byte{})
	var secrets []*memberkey.Keys
	var cards []*membership.Card
	for i := range n + 1 {
		secrets = append(secrets, must.Get(memberkey.Derive(bytes.Repeat([]byte{byte(i + 1), 0}, 16), 0)))
		aux := func() [32]byte { return [32]byte{} }
		cards = append(cards, must.Get(membership.NewCard(secrets[i], fmt.Sprint("m", i), 0, nil, aux)))
	}

	specs := core.BuiltinModules()
	for _, instance := range modules {
		specs = append(specs, membership.ModuleSpec{Name: instance(0).Module.Name(), Version: 1})
	}
	charter := must.Get(membership.NewCharter("test", "regtest", cards[:n], specs))

	ids := xslices.Map(cards, (*membership.Card).NodeID)
	f := &federation{World: drivetest.New[*member, module.Event](t, 1, ids[:n]...), charter: charter}
	f.Restore = func(i int, records []protocols.Record) (*member, core.Effects) {
		date := func() int64 { return int64(f.Now) }
		cfg := core.Config{Charter: charter, Keys: secrets[i], HasValidator: true, Rand: random, Date: date}
		for _, instance := range modules {
			cfg.Modules = append(cfg.Modules, instance(i))
		}
		if f.invitation != nil && len(records) == 0 {
			cfg.Invitation = f.invitation
			cfg.Restored = i < n
		}

		c, fx, err := core.New(f.Now, cfg, records)
		if err != nil {
			t.Fatalf("start member %d: %v", i, err)
		}
		for _, id := range ids[:n] {
			if id != ids[i] {
				fx.Append(c.LinkUp(f.Now, id))
			}
		}
		return &member{c}, fx
	}

	f.Send = func(from, to int, e protocols.Envelope) {
		for channel, p := range channels {
			if p == e.Protocol {
				f.Carry(from, to, append([]byte{byte(channel)}, e.Body...))
			}
		}
	}
	f.Out = f.handle
	f.joiner = cards[n]

	for i := range n {
		f.Start(i)
	}
	return f
}

func (f *federation) handle(i int, event module.Event) {
	switch event := event.(type) {
	case signer.Validate:
		f.validations++
		f.After(0, i, func() {
			f.callSigner(i, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
				return r.Verdict(local, event.Ticket, signer.Verdict{Vote: signer.Approve}), nil
			})
		})
	case signer.Finished:
		f.results = append(f.results, event.Status.Result)
	case replica.Failed, replica.Halted, replica.Diverged:
		f.Errorf("member %d reported %#v", i, event)
	}
}

func (f *federation) callSigner(i int, call func(*signer.Reactor, module.Local) (module.Effects, error)) {
	m := f.Nodes[i].M
	f.Do(i, must.Get(m.Call(f.Now, signer.Name, func(local module.Local) (module.Effects, error) {
		return call(m.Signer, local)
	})))
}

// approve opens a proposal on member 0 and has all members vote for it.
func (f *federation) approve(name string, proposal []byte) {
	must.Get(f.Nodes[0].M.Replica.Open(f.Now, name, proposal, replica.OpenOptions{}))
	f.Run(5000)
	for _, node := range f.Nodes {
		must.Get(node.M.Replica.Vote(f.Now, node.M.Replica.Proposals()[0].ID, true))
	}
	f.Run(30_000)
}

// request has member 0 request a signature, and returns the message.
func (f *federation) request(key keys.Key, text string) module.Hash {
	message := module.Sum("test", []byte(text))
	f.results = nil
	f.callSigner(0, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		payload := signer.Payload{Kind: signer.BIP340, Data: message[:]}
		_, fx, err := r.Request(local, signer.RequestParams{Key: key.Name, Payload: payload})
		return fx, err
	})
	return message
}

// wantSignature has member 0 request a signature, and verifies it.
func (f *federation) wantSignature(key keys.Key, text string) {
	f.Helper()
	message := f.request(key, text)
	f.Run(10_000)
	if len(f.results) != 1 || !memberkey.Verify(key.Public, message[:], f.results[0]) {
		f.Fatalf("signing %s gave %x, want one valid signature; waits: %v", text, f.results, f.Nodes[0].M.Waits(f.Now))
	}
}

func TestOneKeySignsAfterSetupHandoverAndRestart(t *testing.T) {
	f := newFederation(t, 4)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{}))
	key, ok := f.Nodes[0].M.Keys.Key("k")
	if !ok {
		t.Fatalf("the approved key does not exist; waits: %v", f.Nodes[0].M.Waits(f.Now))
	}
	f.wantSignature(key, "after setup")

	f.approve(membership.Name, membership.RotateProposal(1))
	if got := f.Nodes[0].M.Replica.Committee().Number; got != 2 {
		t.Fatalf("committee after the rotation = %d, want 2", got)
	}
	f.wantSignature(key, "after a handover")

	for i := range f.Nodes {
		f.Stop(i)
	}
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Run(10_000)
	f.wantSignature(key, "after a restart")
	for i, node := range f.Nodes {
		if waits := node.M.Waits(f.Now); len(waits) > 0 {
			t.Errorf("member %d of an idle federation is waiting for %v, want nothing", i, waits)
		}
	}
}

// A joining node's peers stop after the closing entry that selects the committee in its invitation. Every entry up to
// that point could have been signed by former members, so the node must not accept any of them.
func TestJoiningNodeDistrustsStateFromFormerCommittees(t *testing.T) {
	f := newFederation(t, 4)
	source := f.Nodes[0].M
	f.Until(30_000, func() bool { return source.Replica.Committee().Number == 1 })
	for i := 1; i < 4; i++ {
		f.Stop(i)
	}
	f.Lose(func(int, int) bool { return true })
	f.invitation = must.Get(membership.NewInvitation(f.charter, 1, f.charter.Founders, f.Nodes[0].ID, nil))
	f.Join(f.joiner.NodeID())
	f.Start(4)
	f.Do(0, source.LinkUp(f.Now, f.joiner.NodeID()))
	f.Run(30_000)
	joiner := f.Nodes[4].M
	if committee := joiner.Replica.Committee(); committee.Number != 0 || joiner.IsTrusted() {
		t.Fatalf("after the closing entry: committee %d, trusted = %t; want committee 0 and no trust",
			committee.Number, joiner.IsTrusted())
	}

	for i := 1; i < 4; i++ {
		f.Start(i)
	}
	f.Run(60_000)
	if !joiner.IsTrusted() {
		t.Errorf("still untrusted after committee 1 decided entries; waits: %v", joiner.Waits(f.Now))
	}
}

// A signing request reaches a restored member before the log does, while none of its services are running yet.
func TestServiceGetsTheMessagesThatArrivedBeforeItRan(t *testing.T) {
	f := newFederation(t, 2)
	f.Run(30_000)
	f.approve(keys.Name, keys.NewKeyProposal("k", keys.Bitcoin, keys.Options{}))
	key, _ := f.Nodes[0].M.Keys.Key("k")
	f.Stop(1)
	clear(f.Nodes[1].Disk)
	f.invitation = must.Get(membership.NewInvitation(f.charter, 1, f.charter.Founders, f.Nodes[0].ID, nil))
	f.Start(1)
	f.wantSignature(key, "during a restore")
}

func TestRemovedPendingMemberReadsItsRemovalAndNothingLater(t *testing.T) {
	f := newFederation(t, 2)
	f.Run(30_000)
	f.approve(membership.Name, membership.AdmitProposal(1, f.joiner, "", 0))
	f.approve(membership.Name, membership.RemoveProposal(1, f.joiner.NodeID(), 2))
	f.approve(keys.Name, keys.NewKeyProposal("later", keys.Bitcoin, keys.Options{}))
	f.Join(f.joiner.NodeID())
	f.Start(2)
	f.Do(0, f.Nodes[0].M.LinkUp(f.Now, f.joiner.NodeID()))
	f.Run(30_000)

	pendingMember := f.Nodes[2].M
	slot, isRemoved := pendingMember.Membership.RemovedAt(f.joiner.NodeID())
	if got := pendingMember.Replica.Status(f.Now).Committed; !isRemoved || got != slot+1 {
		t.Errorf("the pending member has %d entries, removed = %t; want %d and true", got, isRemoved, slot+1)
	}
}

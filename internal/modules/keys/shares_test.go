package keys

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestSharesFollowFromSeedAndSnapshot checks rule keys-9: a member loses its disk after the log has pruned the
// ceremonies, and can still sign with both generated and inherited keys.
func TestSharesFollowFromSeedAndSnapshot(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.keepEntries = 4
	c.startAll()
	inherited := c.waitUsable("treasury/1")
	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitUsable("treasury/2")
	generated := c.newKey("ssh", rfc9591.Ed25519)

	c.stop(3)
	for range 6 { // These proposals only advance the log.
		c.open(c.node(0), Name, NewKeyProposal(fmt.Sprint("filler", c.Now), Bitcoin, Options{}))
	}
	c.Nodes[3].Disk = make(drivetest.Disk)
	c.start(3)
	c.waitUsable("ssh")
	if len(eventsOf[replica.Gap](c.members[3])) == 0 || len(eventsOf[KeyCreated](c.members[3])) > 1 {
		t.Fatal("the member replayed the log, want it to use a snapshot")
	}
	c.mustSign(inherited)
	c.mustSign(generated)
}

// TestNoSecretLeavesTheReactor checks rule keys-9: shares and host secrets are never stored, sent or emitted.
func TestNoSecretLeavesTheReactor(t *testing.T) {
	recording.Discard(t) // The test replaces the hook that records entries.
	c := newCluster(t, 2, 1)
	var public []byte
	c.Alter = func(_ int, e *module.Effects) {
		for _, record := range e.Persist {
			public = append(public, record.Value...)
		}
		for _, envelope := range e.Send {
			public = append(public, envelope.Body...)
		}
		for _, event := range e.Out {
			public = fmt.Appendf(public, "%s", event)
		}
	}

	var secrets [][]byte
	collect := func(key Key) {
		for _, n := range c.running() {
			hostSecret := n.secrets.Host.Secret()
			secrets = append(secrets, hostSecret[:])
			for _, key := range n.state.keys {
				secrets = append(secrets, bytes.Clone(n.reactor.shareSet(key).secrets[key.Position]))
			}
		}
		if !bytes.Contains(public, key.Public) {
			t.Fatal("the test can't even find the public key")
		}
	}

	c.startAll()
	collect(c.waitUsable("treasury/1"))
	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	collect(c.waitUsable("treasury/2"))

	for i, secret := range secrets {
		if bytes.Contains(public, secret) {
			t.Errorf("secret %d of %d leaked from its reactor", i, len(secrets))
		}
	}
}

// TestShareIsAFreshCopyForTheCurrentCommittee checks rule keys-9: the caller may wipe a share, and a handover changes
// it.
func TestShareIsAFreshCopyForTheCurrentCommittee(t *testing.T) {
	c := createFederation(t, 2)
	bitcoinKey, _ := c.witness().state.Treasury()
	suiteKey := c.newKey("ssh", rfc9591.Ed25519)
	bitcoinShare, _ := c.witness().reactor.Share(bitcoinKey.Public)
	suiteShare, _ := c.witness().reactor.Share(suiteKey.Public)
	clear(bitcoinShare.Share.(sign.BitcoinShare).SecShare)
	clear(bitcoinShare.Share.(sign.BitcoinShare).PubShares)
	clear(bitcoinShare.Participants)
	suiteShare.Share.(sign.SuiteShare).Share.Wipe()
	c.mustSign(bitcoinKey)
	c.mustSign(suiteKey)

	c.decide(membership.Name, membership.RotateProposal(c.witness().replica.Committee().Number))
	c.waitUsable("treasury/2")
	if after, _ := c.witness().reactor.Share(bitcoinKey.Public); after.ID == bitcoinShare.ID {
		t.Errorf("ID of a share after a handover = %x, want a new one", after.ID)
	}
}

// TestKeysInOneRecordHaveSeparateShares reshares two keys together. Signing looks up shares by ID, so a shared ID would
// mix up the keys.
func TestKeysInOneRecordHaveSeparateShares(t *testing.T) {
	c := createFederation(t, 2)
	a := c.newKey("a", rfc9591.Ed25519)
	b := c.newKey("b", rfc9591.Ed25519)

	c.decide(membership.Name, membership.RotateProposal(1))
	c.waitUsable("treasury/2")

	c.mustSign(a)
	c.mustSign(b)
	shareA, _ := c.witness().reactor.Share(a.Public)
	shareB, _ := c.witness().reactor.Share(b.Public)
	if shareA.ID == shareB.ID {
		t.Errorf("both shares have the ID %x, want different IDs", shareA.ID)
	}
}

// TestFormerMemberCannotDecryptLaterShares checks rule keys-9: a former member's seed can decrypt the old record
// forever, but not any later ones.
func TestFormerMemberCannotDecryptLaterShares(t *testing.T) {
	c := createFederation(t, 4)
	recordOf := func(name string) record {
		key, _ := c.witness().state.Key(name)
		r, err := loadRecord(c.witness().local(Name), key.Record)
		if err != nil {
			t.Fatalf("record of %s: %v", name, err)
		}
		return r
	}
	old := recordOf("treasury/1")
	c.join(c.members[0].id)
	hostSecret := c.members[0].secrets.Host.Secret()
	if _, err := old.secretShares(new(hostSecret)); err != nil {
		t.Errorf("the former member's share from the old record: %v, want a share", err)
	}
	for _, name := range []string{"treasury/1", "treasury/2"} {
		if _, err := recordOf(name).secretShares(new(hostSecret)); err == nil {
			t.Errorf("the former member has a share from the new record of %s", name)
		}
	}
}

func TestReactorReportsThatItsHostSecretIsWrong(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.members[0].secrets, c.members[0].isFaulty = newMember(t, 9).secrets, true
	c.startAll()
	c.waitUntilAwaited(0)
	c.node(0).wantWait(WaitFailed, 0)
}

// TestRestartWithTheWrongHostSecretGivesNoShares checks that a node reports shares it can't decrypt, whether generated
// or reshared, instead of trying to sign with them.
func TestRestartWithTheWrongHostSecretGivesNoShares(t *testing.T) {
	c := createFederation(t, 2)
	reshared := c.waitUsable("treasury/1")
	c.decide(membership.Name, membership.RotateProposal(1))
	generated := c.waitUsable("treasury/2")

	c.stop(0)
	c.members[0].secrets = newMember(t, 9).secrets
	c.members[0].isFaulty = true
	c.start(0)
	c.Run(20 * second)

	c.node(0).wantWait(WaitFailed, 0)
	for _, key := range []Key{reshared, generated} {
		if _, ok := c.node(0).reactor.Share(key.Public); ok {
			t.Errorf("got a share of %s, want none", key.Name)
		}
	}
}

// A corruptView is a node's view of the state, with the content of one blob replaced.
type corruptView struct {
	module.Local
	hash    module.Hash
	content []byte
}

func (v corruptView) Blob(hash module.Hash) []byte {
	if hash == v.hash {
		return v.content
	}
	return v.Local.Blob(hash)
}

// TestCorruptRecordOnlyAffectsItsOwnKey checks that a bad record yields no share, and that the node keeps running with
// its other keys.
func TestCorruptRecordOnlyAffectsItsOwnKey(t *testing.T) {
	c := createFederation(t, 2)
	treasury := c.waitUsable("treasury/1")
	ssh := c.newKey("ssh", rfc9591.Ed25519)
	n := c.witness()

	corruptions := map[string]func(*record){
		"no keys":               func(r *record) { r.keys = nil },
		"no public shares":      func(r *record) { r.keys[0].PublicShares = nil },
		"swapped public shares": func(r *record) { slices.Reverse(r.keys[0].PublicShares) },
		"no encrypted shares":   func(r *record) { r.data = nil },
	}
	for name, corrupt := range corruptions {
		t.Run(name, func(t *testing.T) {
			rec := must.Get(loadRecord(n.local(Name), ssh.Record))
			corrupt(&rec)
			view := corruptView{Local: n.local(Name), hash: ssh.Record, content: rec.encode()}
			reactor := NewReactor(n.state, ReactorConfig{HostSecret: n.secrets.Host.Secret})

			effects, _, _ := reactor.Advance(view)
			for _, job := range effects.Work {
				reactor.Handle(view, module.JobDone{ID: job.ID, Result: job.Run()})
			}

			if _, ok := reactor.Share(ssh.Public); ok {
				t.Error("got a share from the corrupt record, want none")
			}
			if _, ok := reactor.Share(treasury.Public); !ok {
				t.Error("the share of the treasury key is missing")
			}
		})
	}
}

// TestTreasuryKeysKeepNoStock checks that a treasury key's nonces end with their request.
func TestTreasuryKeysKeepNoStock(t *testing.T) {
	c := createFederation(t, 2)
	treasury, _ := c.witness().state.Treasury()

	for _, key := range []Key{treasury, c.newKey("app", Bitcoin)} {
		share, _ := c.witness().reactor.Share(key.Public)
		if want := key.Name == "app"; share.UsesStock != want {
			t.Errorf("%s uses stock: %t, want %t", key.Name, share.UsesStock, want)
		}
	}
}

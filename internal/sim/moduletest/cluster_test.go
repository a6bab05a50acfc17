package moduletest_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

const name = "notary"

var errKnown = errors.New("the text is known")

// A notary collects texts from proposals and observations, and its reactor signs each one. The text "draft" opens a
// system proposal.
type notary struct {
	*blobmap.Map[[]byte]
	flaw   string
	hidden int
}

func (n *notary) Name() string                                    { return name }
func (n *notary) Apply(module.Env, module.MemberID, []byte) error { return errKnown }
func (n *notary) EndEntry(module.Env)                             {}

func (n *notary) Check(_ module.View, p module.Motion) error {
	if _, ok := n.Get(string(p.Body)); ok || len(p.Body) == 0 || len(p.Body) > 100 {
		return errKnown
	}
	return nil
}

func (n *notary) Decide(env module.Env, p module.Motion) error {
	if err := n.Check(env, p); err != nil {
		if n.flaw == "error changes the state" {
			n.Set("error", []byte{})
		}
		return err
	}
	if n.flaw == "Decide is stricter" {
		return errKnown
	}
	if n.flaw == "state outside the snapshot" {
		n.hidden++
	}
	n.Set(string(p.Body), []byte{byte(n.hidden)})
	if string(p.Body) == "draft" {
		env.OpenSystemProposal([]byte("drafted"))
	}
	return nil
}

func (n *notary) Snapshot() (snapshot []byte) {
	for _, hash := range n.Blobs() {
		snapshot = append(snapshot, hash[:]...)
	}
	return snapshot
}

func (n *notary) Restore(snapshot []byte) error {
	var blobs []module.Hash
	for hash := range slices.Chunk(snapshot, len(module.Hash{})) {
		blobs = append(blobs, module.Hash(hash))
	}
	n.Map.Restore(blobs)
	return nil
}

type testReactor struct {
	module.Passive

	state      *notary
	keys       *moduletest.Keys
	signatures map[module.Hash][][]byte
	seen       []byte // the observation
	lookAt     protocols.Time
}

func (c *testReactor) Desired(module.Local) (directOps, observations [][]byte) {
	return nil, [][]byte{c.seen}
}

func (c *testReactor) Review(_ module.Local, p module.Motion) error {
	if string(p.Body) == "bad" {
		return errors.New("a bad text")
	}
	return module.ErrUndecided
}

func (c *testReactor) Start(records []protocols.Record) error {
	for _, record := range records {
		c.signatures[module.Hash([]byte(record.Key))] = [][]byte{record.Value}
	}
	return nil
}

func (c *testReactor) Handle(_ module.Local, input module.Input) module.Effects {
	if done, ok := input.(module.JobDone); ok {
		c.seen = done.Result.([]byte)
	}
	return module.Effects{}
}

func (c *testReactor) Advance(local module.Local) (effects module.Effects, changed bool, deadline protocols.Time) {
	if local.Now() >= c.lookAt {
		c.lookAt = protocols.Never
		effects.Work = []protocols.Job{{ID: "look", Run: func() any { return []byte("news") }}}
	}
	return effects, c.state.flaw != "silent change", c.lookAt
}

func (c *testReactor) address() bitcoin.Derived {
	key, _ := c.keys.Treasury()
	root, _ := bitcoin.NewKey(bitcoin.Regtest, [33]byte(key.Public), key.ChainCode)
	address, _ := root.Derive(bitcoin.Path{Index: 7})
	return address
}

func (c *testReactor) Signing(module.Local) (tasks []module.SigningTask) {
	key, _ := c.keys.Treasury()
	for text := range c.state.All() {
		if id := sha256.Sum256([]byte(text)); c.signatures[id] == nil {
			address := c.address()
			item := module.SigningItem{Message: id[:], Tweaks: address.Tweaks, XOnly: address.XOnly}
			tasks = append(tasks, module.SigningTask{ID: id, Key: key.Public, Items: []module.SigningItem{item}})
		}
	}
	return tasks
}

func (c *testReactor) Signed(_ module.Local, task module.Hash, signatures [][]byte) module.Effects {
	c.signatures[task] = signatures
	return module.Effects{Persist: []protocols.Record{{Key: string(task[:]), Value: signatures[0]}}}
}

func (c *testReactor) Signatures(task module.Hash) [][]byte { return c.signatures[task] }

// hasSigned reports whether the testReactor has a valid signature of a text under the current key.
func (c *testReactor) hasSigned(text string) bool {
	id := sha256.Sum256([]byte(text))
	output := c.address().OutputKey
	if c.signatures[id] == nil {
		return false
	}
	signature, _ := schnorr.ParseSignature(c.signatures[id][0])
	key, _ := schnorr.ParsePubKey(output[:])
	return signature.Verify(id[:], key)
}

func newCluster(t testing.TB, cfg moduletest.Config, flaw string) *moduletest.Cluster[*testReactor] {
	return moduletest.New(t, cfg, func(base *moduletest.Base) (*testReactor, []module.Instance) {
		texts := blobmap.New(func(v []byte) []byte { return v }, func(v []byte) ([]byte, error) { return v, nil })
		c := &testReactor{
			state: &notary{Map: texts, flaw: flaw}, keys: base.Keys,
			signatures: make(map[module.Hash][][]byte), lookAt: moduletest.Hour,
		}
		return c, []module.Instance{{Module: c.state, Reactor: c}}
	})
}

func TestProposalNeedsAThresholdOfVotesAndIsThenSigned(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	r := c.Members[0].Open(name, []byte("text"))
	c.Members[0].Vote(r, true)
	c.Members[1].Vote(r, true)
	if !r.IsOpen() || len(r.Yes) != 2 {
		t.Fatalf("after two of four votes the proposal is %+v, want it open with two votes", r)
	}
	c.Members[2].Vote(r, true)
	if !r.IsDecided() || !c.Members[3].App.hasSigned("text") {
		t.Fatalf("after three votes the proposal is %+v, want it decided and signed", r)
	}
	if again := c.Members[0].Open(name, []byte("text")); !errors.Is(again.Err, errKnown) {
		t.Errorf("opening the same text again returned %v, want %v", again.Err, errKnown)
	}
	if bad := c.Members[0].Open(name, []byte("bad")); bad.Outcome != replica.Refused || len(bad.Objections) != 4 {
		t.Errorf("a text that all policies refuse is %+v, want it refused with four objections", bad)
	}
}

func TestSystemProposalWaitsForVotesAndExpires(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.MustDecide(name, []byte("draft"))
	proposals := c.SystemProposals(name)
	if len(proposals) != 1 || string(proposals[0].Body) != "drafted" {
		t.Fatalf("open system proposals = %v, want one", proposals)
	}
	c.Run(7 * moduletest.Day)
	if proposals[0].Outcome != replica.Refused {
		t.Errorf("after a week the system proposal's outcome is %q, want it refused", proposals[0].Outcome)
	}
}

func TestDeadlineStartsAJobWhoseResultBecomesAnObservation(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.Members[0].HoldsJobs, c.Members[1].HoldsJobs = true, true
	c.Run(moduletest.Hour)
	if c.Members[3].App.state.Len() != 0 {
		t.Fatal("an observation of two of four members was decided")
	}
	c.Members[0].HoldsJobs = false
	c.Settle()
	if !c.Members[1].App.hasSigned("news") {
		t.Error("an observation of three of four members was not decided and signed")
	}
}

func TestSigningNeedsAThresholdAndLatecomersFetchTheResult(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.Members[0].Stop()
	c.Members[1].RefusesToSign = true
	c.MustDecide(name, []byte("text"))
	if len(c.Signatures) != 0 {
		t.Fatal("two of four members made a signature")
	}
	c.Members[1].RefusesToSign = false
	c.Settle()
	c.Members[0].Start()
	c.Members[2].LoseDisk()
	c.Members[3].Restart()
	for _, m := range c.Members {
		if !m.App.hasSigned("text") || len(m.Records(name)) != 1 {
			t.Errorf("member %d is missing the signature or its record", m.Index)
		}
	}
}

func TestLogWaitsForAQuorum(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.Members[0].Stop()
	c.Members[1].Muted = true
	r := c.Decide(name, []byte("text"))
	c.Run(moduletest.Day)
	if !errors.Is(r.Err, moduletest.ErrPending) {
		t.Fatalf("with two of four members the proposal is %+v, want it pending", r)
	}
	c.Members[0].Start()
	if !r.IsDecided() {
		t.Errorf("with three members the proposal is %+v, want it decided", r)
	}
}

func TestEachCommitteeHasAFreshKey(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.Holds.KeyProofs = true
	joiner := c.Admit()
	if key, _ := joiner.Keys.Treasury(); !c.Committee().Has(joiner.ID) || key.Committee != 1 {
		t.Fatalf("before the proof the current key is %q, want the first key, with the new member seated", key.Name)
	}
	c.Holds.KeyProofs = false
	c.Members[0].Stop()
	c.Remove(c.Members[0])
	departed := moduletest.Only[membership.Departed](c.Events)
	if len(departed) != 1 || departed[0].Causes[0].Reason != membership.VotedOut {
		t.Fatalf("departures = %+v, want the member that is off", departed)
	}
	c.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	c.MustDecide(name, []byte("text"))
	if live := joiner.Keys.Keys(); len(live) != 3 || !live[0].Retired || !joiner.App.hasSigned("text") {
		t.Errorf("live keys = %+v, want three, of which the first is retired, and a signature by the newest", live)
	}
}

func TestSoundModuleSurvivesArbitraryOperations(t *testing.T) {
	c := newCluster(t, moduletest.Config{}, "")
	c.Fuzz(name, append(moduletest.EncodeOps(
		moduletest.Op{Kind: moduletest.Observation, Body: []byte("first")},
		moduletest.Op{Kind: moduletest.Decision, From: 3, Body: []byte("second")},
	), 0, 0xff, 0xff, 1))
	if got := c.Members[0].App.state.Len(); got != 2 {
		t.Fatalf("the operations added %d texts, want 2", got)
	}
	c.Mutate(name, 1, 50)
	if got := c.Members[0].App.state.Len(); got < 10 {
		t.Errorf("50 mutations left %d texts, want at least 10", got)
	}
}

// A recorder stands in for a test that's expected to fail.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestChecksFindFlawedModules(t *testing.T) {
	for flaw, want := range map[string]string{
		"error changes the state":    "restored from their snapshot",
		"state outside the snapshot": "restored from their snapshot",
		"Decide is stricter":         "Check returned <nil>",
		"silent change":              "no reactor has reported a change",
	} {
		r := &recorder{TB: t}
		done := make(chan struct{})
		go func() {
			defer close(done)
			c := newCluster(r, moduletest.Config{}, flaw)
			c.Run(moduletest.Hour)
			c.Mutate(name, 1, 50)
		}()
		<-done
		if !strings.Contains(r.failure, want) {
			t.Errorf("flaw %q: the failure is %q, want %q in it", flaw, r.failure, want)
		}
	}
}

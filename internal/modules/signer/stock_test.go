package signer

import (
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// A stockWalk is a walk whose member runs a signing machine with stock nonces. After every step, the faulty proposer
// tries to get each recent request signed with a nonce from another one.
type stockWalk struct {
	*walk
	machine *sign.Machine
	keyID   [32]byte
	running []module.Hash
	nonces  *wiretap.Nonces
	offers  []stockOffer
}

type stockOffer struct {
	request module.Hash
	nonce   []byte
}

// startMachine replaces the machine, as a restart does.
func (w *stockWalk) startMachine() {
	w.machine = must.Get(sign.New(sign.Config{
		Self:    w.id,
		Members: w.committee.Members,
		Rand:    w.cluster.random,
		Sign:    func([]byte) ([64]byte, error) { return [64]byte{}, nil },
		Verify:  drivetest.Verify,
	}))
	key := bitcoinShare(w.committee, w.id)
	key.UsesStock = true
	must.Do(w.cluster, w.machine.AddKey(key))
	w.keyID = key.ID
	w.running = nil
}

// watch checks the machine's messages against the model.
func (w *stockWalk) watch(fx protocols.Effects[sign.Event]) {
	for _, e := range fx.Send {
		if err := w.nonces.Observe(w.id, 0, e.To, e.Body); err != nil {
			w.fatalf("%v", err)
		}
		id := module.Hash(e.Body[1:])
		r := w.known[slices.IndexFunc(w.known, func(r Request) bool { return r.ID == id })]
		switch kind := e.Body[0]; {
		case kind == wiretap.PSig && (!w.model.Allows(modeled(r)) || w.Date() >= r.Deadline):
			w.fatalf("the member sent a partial signature for %.4s without consent", id)
		case kind == wiretap.Ready && e.To == w.faulty && len(e.Body) > 72:
			w.offers = append(w.offers, stockOffer{id, e.Body[72:]})
		}
	}
}

// updateMachine does the core's job of keeping the machine in step with the reactor.
func (w *stockWalk) updateMachine() {
	tasks := w.reactor.Signing(w)
	before := w.running
	w.running = xslices.Map(tasks, func(task module.SigningTask) module.Hash { return task.ID })
	for _, id := range before {
		if !slices.Contains(w.running, id) {
			w.watch(w.machine.Cancel(w.Now(), id))
		}
	}
	for _, task := range tasks {
		items := []sign.Item{sign.Item(task.Items[0])}
		w.watch(w.machine.Approve(w.Now(), task.ID, w.keyID, items, task.Coordinator))
	}
}

// askForFastSignature sends SIGN for a request, with the latest nonce that was offered for another.
func (w *stockWalk) askForFastSignature(id module.Hash) {
	for _, o := range slices.Backward(w.offers) {
		if o.request != id {
			ref := sha256.Sum256(o.nonce)
			signers := []byte{3, 0, 1, 2}
			header := slices.Concat([]byte{wiretap.Sign}, id[:], make([]byte, 4))
			body := slices.Concat(header, ref[:], signers, []byte{1, 0, 66}, o.nonce)
			must.Do(w.cluster, w.nonces.Observe(w.faulty, 0, w.id, body))
			w.watch(w.machine.Step(w.Now(), w.faulty, body))
			return
		}
	}
}

// TestStockNoncesOnlySignWhatHasConsent checks that a nonce doesn't carry its request's approval over to another one.
func TestStockNoncesOnlySignWhatHasConsent(t *testing.T) {
	n := newCluster(t, 4, 4).nodes[0]
	nonces := wiretap.NewNonces()
	for seed := range level.Seeds(level.Pick(60, 300, 3000)) {
		w := &stockWalk{walk: newWalk(n, seed), nonces: nonces}
		w.startMachine()
		for range 60 {
			reactor := w.reactor
			recent := w.known[max(0, len(w.known)-3):]
			w.step(walkSteps[w.rng.IntN(len(walkSteps))], recent[w.rng.IntN(len(recent))])
			if w.reactor != reactor {
				w.startMachine()
			}
			w.advance()
			w.updateMachine()
			for _, r := range recent {
				w.askForFastSignature(r.ID)
			}
		}
	}
	t.Logf("%d partial signatures with stock nonces", nonces.FromStock)
	if nonces.FromStock == 0 {
		t.Error("no stock nonce was used")
	}
}

package sim

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/btcutil/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// A member that was off for so long that the others forgot how its epoch ended continues with
// the proofs that they published, as in internal/legacy/daemon: each honest member that can prove
// an epoch does, when it is deep enough, and again when a reorganisation moved it.

// truant is a member that goes away when the next epoch comes to some stage, and comes back
// when the others have forgotten how the last epoch that it knows ended.
type truant struct {
	m     *member
	epoch uint32
	until int // height at which it comes back in any case
}

// truancy lets somebody go, or come back.
func (p *people) truancy() {
	w, t := p.w, p.truant
	if t == nil {
		m := p.pick()
		if w.knobs.Absent == 0 || m == nil || p.gone[m.index] || m.disk.forgets || p.spare(0) < 1 {
			return
		}
		if v, _ := m.membership(); int(v.Stage) >= w.knobs.Absent {
			p.truant = &truant{m, v.Epoch, w.chain.height() + int(bonds().MinEpoch+bonds().Keygen)}
			w.trace.add(w.now, "away from epoch %d, stage %s: %d", v.Epoch, v.Stage, m.index)
			m.stop()
		}
		return
	}
	if t.m.core != nil {
		return
	}
	forgotten := false
	for _, m := range p.members() {
		v, _ := m.membership()
		forgotten = v.Epoch > t.epoch && int(v.Since)+int(bonds().Final) < w.chain.height()
	}
	if forgotten || w.chain.height() >= t.until {
		t.m.start()
	}
}

// publish keeps proofs of the epochs that a member can prove.
func (e *epochs) publish(m *member) {
	h, _ := m.core.History()
	if f := h.Founding; f != nil && f.Height != 0 {
		e.prove(0, f.Height, f.Depth, func(block *wire.MsgBlock) (*epoch.Proof, error) {
			founding, err := epoch.New(*f.Descriptor)
			if err != nil {
				return nil, err
			}
			return epoch.NewFoundingProof(founding, block, f.Height, f.TxID)
		})
	}
	for _, b := range h.Begun {
		e.prove(b.Transition.Next.Number, b.Height, b.Depth, func(block *wire.MsgBlock) (*epoch.Proof, error) {
			return epoch.NewProof(b.Transition, block, b.Height, nil) // nobody exits alone here
		})
	}
}

func (e *epochs) prove(number uint32, height, depth bitcoin.Height, proof func(*wire.MsgBlock) (*epoch.Proof, error)) {
	c := e.w.chain
	if depth < bitcoin.Height(bonds().Depth) || int(height) > c.height() || e.proved[number] == c.blocks[height] {
		return
	}
	p, err := proof(c.blocks[height])
	if errors.Is(err, epoch.ErrInclusion) {
		return // its chain view is an older one
	}
	if err != nil {
		e.w.fail("proof", "epoch %d: %v", number, err)
		return
	}
	e.proofs[number], e.proved[number] = p, c.blocks[height]
}

// begin is what the operator of a member does whose disk was lost, or is from before the founding.
// While the first epoch is the only one, the other founders repeat what they said. Later it begins
// with the last epoch that is proved, as in internal/legacy/node: the others forget the founding when the
// second one is final, maybe before they have repeated it.
func (e *epochs) begin(m *member) {
	founded := slices.ContainsFunc(slices.Collect(maps.Keys(m.disk.records)), func(key string) bool { return strings.HasPrefix(key, "n/") })
	if founded {
		return
	}
	if all := e.past(); len(all) > 1 {
		last := &all[len(all)-1]
		e.w.trace.add(e.w.now, "member %d begins with epoch %d", m.index, last.Number)
		m.disk.rewind(0)
		m.cfg.Start, m.cfg.StartHeight = &last.State, last.Height
		if _, over := e.check.numbers[last.Number+1]; over { // then nobody tells any longer how its key was made
			m.shareless = last.Number + 1
		}
	}
}

// past verifies the proofs and returns their epochs.
func (e *epochs) past() []epoch.Confirmed {
	c := e.w.chain
	var proofs []*epoch.Proof
	for e.proofs[uint32(len(proofs))] != nil {
		proofs = append(proofs, e.proofs[uint32(len(proofs))])
	}
	all, err := epoch.Verify(e.check.numbers[0], proofs, func(h bitcoin.Height) (wire.BlockHeader, bool) {
		if int(h) > c.height() {
			return wire.BlockHeader{}, false
		}
		return c.blocks[h].Header, true
	})
	if err != nil {
		e.w.trace.add(e.w.now, "proofs: %v", err) // a reorganisation moved an epoch
		return nil
	}
	return all
}

// catchUp gets the proofs for a member that needs them.
func (e *epochs) catchUp(m *member) {
	if !m.core.Behind() {
		return
	}
	w, boot := e.w, m.boot
	w.after(1+w.rng.Int64N(w.knobs.NodeLag), func() {
		past := e.past()
		if m.boot != boot || len(past) == 0 || w.chain.output(past[len(past)-1].ThreadOutPoint(), w.chain.height()).SpentAt != 0 {
			return // with the next block: the newest epoch is not proved yet
		}
		m.give(func(now protocols.Time) federation.Effects {
			fx, err := m.core.LeapTo(now, past)
			w.trace.add(w.now, "leap %d to epoch %d: %v", m.index, past[len(past)-1].Number, err)
			if err != nil && !errors.Is(err, federation.ErrNotBehind) && !errors.Is(err, federation.ErrNoTip) {
				w.fail("proof", "member %d does not continue with proofs: %v", m.index, err)
			}
			return fx
		})
	})
}

// read is what a member does beside its loop when it has read new blocks.
func (e *epochs) read(m *member) {
	if !m.faulty {
		e.publish(m)
	}
	e.catchUp(m)
}

// commit gives a block the root that proofs lead to.
func commit(block *wire.MsgBlock) {
	block.Header.MerkleRoot = blockchain.CalcMerkleRoot(btcutil.NewBlock(block).Transactions(), false)
}

package archive

import (
	"context"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// ErrFederation means an archive of another federation than the one asked for.
var ErrFederation = errors.New("it is of another federation")

// History is what an archive and the chain together show.
type History struct {
	Charter *membership.Charter
	Epochs  []epoch.Confirmed // from the founding
	Tip     chain.BlockID
	Newest  bool   // the last of Epochs has no successor in the chain
	Locked  []bool // by member of the last epoch: whether its bond is there
}

// Last is the last epoch that was shown to have begun.
func (h *History) Last() *epoch.Confirmed { return &h.Epochs[len(h.Epochs)-1] }

// Verify follows all epochs of the federation with that ID, trusting nothing but the
// backend's view of the chain. Errors are ErrArchive, ErrFederation, those of package
// epoch, and those of the backend.
func Verify(ctx context.Context, id membership.FederationID, a *Archive, backend chain.Backend) (*History, error) {
	if got := a.Charter.ID(); got != id {
		return nil, fmt.Errorf("%w, %v", ErrFederation, got)
	}
	v := newVerifier(ctx, a, backend)
	for _, p := range a.Proofs {
		if err := v.next(p); err != nil {
			return nil, err
		}
	}
	return v.history()
}

var errUnfounded = fmt.Errorf("%w: it does not show the founding", ErrArchive)

// verifier follows epochs one by one.
type verifier struct {
	headers
	charter  *membership.Charter
	founders [][64]byte
	epochs   []epoch.Confirmed
}

func newVerifier(ctx context.Context, a *Archive, backend chain.Backend) *verifier {
	return &verifier{headers: headers{ctx: ctx, backend: backend}, charter: a.Charter, founders: a.Founders}
}

func (v *verifier) next(p *epoch.Proof) error {
	var next *epoch.Confirmed
	var err error
	if number := len(v.epochs); number > 0 {
		if next, err = v.epochs[number-1].Next(p, v.at); err != nil {
			err = fmt.Errorf("epoch %d: %w", number, err)
		}
	} else if err = CheckFounding(v.charter, p.Descriptor, v.founders); err == nil {
		var founded []epoch.Confirmed
		if founded, err = epoch.Verify(p.Descriptor.Hash(), []*epoch.Proof{p}, v.at); err == nil {
			next = &founded[0]
		}
	}
	switch {
	case v.err != nil: // a backend that does not answer proves nothing wrong
		return v.err
	case err != nil:
		return err
	}
	v.epochs = append(v.epochs, *next)
	return checkThreshold(v.charter, &next.Descriptor)
}

// history says what the epochs so far, and the chain, show together.
func (v *verifier) history() (*History, error) {
	if len(v.epochs) == 0 {
		return nil, errUnfounded
	}
	tip, err := v.backend.Tip(v.ctx)
	if err != nil {
		return nil, err
	}
	h := &History{Charter: v.charter, Epochs: v.epochs, Tip: tip}
	return h, h.lookUp(v.ctx, v.backend)
}

// CheckFounding checks that all founders signed d, and that it says of them and of the
// terms what the charter does. Errors are epoch.ErrFounders.
func CheckFounding(c *membership.Charter, d *epoch.Descriptor, signatures [][64]byte) error {
	if c.Terms == nil {
		return fmt.Errorf("%w: the charter has no bonds, and so no epochs", ErrArchive)
	}
	hosts := make([][33]byte, c.N())
	for i, card := range c.Cards {
		hosts[i] = card.Host
	}
	if err := d.CheckFounders(c.ID(), hosts, signatures); err != nil {
		return err
	}
	if d.Network.String() != c.Network || d.Terms != c.Terms.Terms {
		return fmt.Errorf("%w: network or terms are not those of the charter", epoch.ErrFounders)
	}
	for i, card := range c.Cards {
		if m := &d.Members[i]; m.Peer != string(card.NodeID()) || m.Bond != card.Bond {
			return fmt.Errorf("%w: keys of %s are not those of its card", epoch.ErrFounders, card.Name)
		}
	}
	return checkThreshold(c, d)
}

// checkThreshold holds an epoch to the charter's rule, which package epoch does not
// know.
func checkThreshold(c *membership.Charter, d *epoch.Descriptor) error {
	if want := c.Terms.Threshold(len(d.Members)); d.Threshold != want {
		return fmt.Errorf("epoch %d: %w: threshold %d of %d, by the charter it is %d", d.Number, epoch.ErrProof, d.Threshold, len(d.Members), want)
	}
	return nil
}

// headers serves epoch.Verify and keeps the first trouble with the backend.
type headers struct {
	ctx     context.Context
	backend chain.Backend
	err     error
}

func (h *headers) at(height bitcoin.Height) (wire.BlockHeader, bool) {
	if h.err != nil || height > 1<<30 {
		return wire.BlockHeader{}, false
	}
	hash, err := h.backend.BlockHashAt(h.ctx, int32(height))
	if err == nil {
		var header wire.BlockHeader
		if header, err = h.backend.Header(h.ctx, hash); err == nil && header.BlockHash() == hash {
			return header, true
		}
	}
	if err != nil && !errors.Is(err, chain.ErrNotFound) {
		h.err = err
	}
	return wire.BlockHeader{}, false
}

// lookUp finds out what of the last epoch is unspent.
func (h *History) lookUp(ctx context.Context, backend chain.Backend) error {
	last := h.Last()
	coins := map[wire.OutPoint][]byte{last.ThreadOutPoint(): last.Thread().Script}
	for i := range last.Members {
		coins[last.BondOutPoint(i)] = last.Bond(i).Script
	}
	left, err := unspent(ctx, backend, last.Height, coins)
	if err != nil {
		return err
	}
	h.Newest = left[last.ThreadOutPoint()]
	for i := range last.Members {
		h.Locked = append(h.Locked, left[last.BondOutPoint(i)])
	}
	return nil
}

// Over reports whether the chain holds a successor of an epoch: what is paid to an epoch
// that is over admits nobody.
func Over(ctx context.Context, backend chain.Backend, e *epoch.Confirmed) (bool, error) {
	left, err := unspent(ctx, backend, e.Height, map[wire.OutPoint][]byte{e.ThreadOutPoint(): e.Thread().Script})
	return err == nil && !left[e.ThreadOutPoint()], err
}

// unspent says which of coins, which are in the chain since height, nothing in it
// spends. It takes their scripts to look for them in blocks.
func unspent(ctx context.Context, backend chain.Backend, height bitcoin.Height, coins map[wire.OutPoint][]byte) (map[wire.OutPoint]bool, error) {
	caps, err := backend.Capabilities(ctx)
	if err != nil {
		return nil, err
	}
	out := make(map[wire.OutPoint]bool, len(coins))
	if caps.Outputs {
		for op := range coins {
			_, err := backend.Output(ctx, op)
			if err != nil && !errors.Is(err, chain.ErrNotFound) {
				return nil, err
			}
			out[op] = err == nil
		}
		return out, nil
	}
	var scripts [][]byte
	for op, script := range coins {
		out[op] = true
		scripts = append(scripts, script)
	}
	_, err = chain.Scan(ctx, backend, int32(height), scripts, func(_ chain.BlockID, block *wire.MsgBlock) error {
		for _, tx := range block.Transactions {
			for _, in := range tx.TxIn {
				if out[in.PreviousOutPoint] {
					out[in.PreviousOutPoint] = false
				}
			}
		}
		return nil
	})
	return out, err
}

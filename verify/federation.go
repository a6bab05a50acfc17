package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
)

// Errors returned by [Federation]. For invalid proofs, it returns the errors from [bond.Federation.Verify].
var (
	// ErrNoBonds means that the federation was created without bonds, so there's nothing to verify on chain.
	ErrNoBonds = bonds.ErrNoBonds

	// ErrIncomplete means that the proofs are valid but the latest bond transactions are missing. A bond transaction
	// doesn't have a proof until it has bond.Confirmations confirmations.
	ErrIncomplete = errors.New("the proofs are incomplete")

	// ErrBackend means that the Bitcoin backend didn't respond, or its best chain changed during the check.
	ErrBackend = errors.New("the Bitcoin backend failed")
)

// A History is the result of verifying a federation's bonds against the blockchain.
type History struct {
	Terms bond.Terms

	// Transactions lists every bond transaction up to Tip. There's always at least one.
	Transactions []bond.Verified

	// Bonds lists the bonds in the last bond transaction, followed by those that any bond transaction released to their
	// owners. A released bond is omitted if a proof shows that its owner withdrew it.
	Bonds []Bond

	// Tip is the block up to which the chain was checked.
	Tip chain.BlockID
}

// Last returns the latest bond transaction.
func (h *History) Last() bond.Verified { return h.Transactions[len(h.Transactions)-1] }

// A Bond is a bond together with its on-chain state.
type Bond struct {
	bond.Bond
	OutPoint wire.OutPoint

	// IsReleased reports whether a bond transaction released the bond, leaving it for its owner to spend.
	IsReleased bool

	// IsUnspent reports whether the output is unspent. If it was spent, the proofs don't show whether the owner or the
	// federation spent it.
	IsUnspent bool

	// Since is the height of the bond transaction that first locked the bond. ExitHeight is the first block in which
	// the owner can spend OutPoint unilaterally.
	Since, ExitHeight bitcoin.Height
}

// Federation verifies that files contains the complete history of the federation with the given ID, and looks up its
// bonds. It rebuilds every bond transaction and finds it in the backend's best chain.
//
// The backend is trusted to report headers and unspent outputs correctly, so use your own node. The history shows which
// keys are bonded, but doesn't prove that different people hold them.
func Federation(ctx context.Context, id [32]byte, files *Files, backend chain.Backend) (*History, error) {
	if actual := files.Charter.ID(); actual != id {
		return nil, fmt.Errorf("%w, %v", ErrOtherFederation, actual)
	}
	federation, err := bonds.FederationOf(files.Charter)
	if err != nil {
		return nil, err
	}
	if len(files.Proofs) == 0 {
		return nil, fmt.Errorf("%w: the first bond transaction is missing", ErrIncomplete)
	}

	h := &History{Terms: federation.Terms}
	h.Tip, err = backend.Tip(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBackend, err)
	}

	var backendErr error
	h.Transactions, err = federation.Verify(files.Proofs, func(height bitcoin.Height) (wire.BlockHeader, bool) {
		if int64(height) > int64(h.Tip.Height) {
			return wire.BlockHeader{}, false
		}
		header, err := headerAt(ctx, backend, int32(height))
		backendErr = cmp.Or(backendErr, err)
		return header, err == nil
	})
	if backendErr != nil { // a backend outage must not make genuine files look forged
		return nil, fmt.Errorf("%w: %w", ErrBackend, backendErr)
	}
	if err != nil {
		return nil, err
	}

	if err := h.locate(ctx, federation, backend); err != nil {
		return nil, err
	}
	return h, nil
}

func headerAt(ctx context.Context, backend chain.Backend, height int32) (wire.BlockHeader, error) {
	hash, err := backend.BlockHashAt(ctx, height)
	if err != nil {
		return wire.BlockHeader{}, err
	}
	return backend.Header(ctx, hash)
}

// locate fills in h.Bonds. Unless the federation has closed, it also checks that the last state output is unspent.
func (h *History) locate(ctx context.Context, federation *bond.Federation, backend chain.Backend) error {
	// Index each output's lock and height, and the height at which each bond was first locked.
	type origin struct {
		bond.UTXO
		height bitcoin.Height
	}
	origins := make(map[wire.OutPoint]origin)
	since := make(map[bond.Deposit]bitcoin.Height)
	for _, t := range h.Transactions {
		for _, output := range federation.Outputs(&t.State) {
			origins[output.OutPoint] = origin{output, t.Height}
		}
		for _, joined := range t.Joined {
			since[joined.Deposit] = t.Height
		}
	}

	last := h.Last()
	for i, b := range last.Descriptor.Bonds {
		h.Bonds = append(h.Bonds, Bond{Bond: b, OutPoint: last.BondOutPoint(i)})
	}
	for _, t := range h.Transactions {
		for _, r := range t.Released {
			if !r.HasExited {
				h.Bonds = append(h.Bonds, Bond{Bond: r.Bond, OutPoint: r.OutPoint, IsReleased: true})
			}
		}
	}

	// Look up the bond outputs, followed by the last state output. Spent outputs are reported with height 0.
	var wanted []chain.Wanted
	for _, b := range slices.Concat(h.Bonds, []Bond{{OutPoint: last.OutPoint()}}) {
		output, err := origins[b.OutPoint].Lock.Output()
		if err != nil {
			return err
		}
		first := int32(origins[b.OutPoint].height)
		wanted = append(wanted, chain.Wanted{OutPoint: b.OutPoint, Script: output.Script, First: first})
	}
	heights, err := chain.Locate(ctx, backend, h.Tip, wanted)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBackend, err)
	}

	// Each bond transaction spends the previous one's state output, so a complete history ends in an unspent one.
	isStateSpent := heights[len(h.Bonds)] == 0
	if isStateSpent && !last.Descriptor.IsLast() {
		return fmt.Errorf("%w: they are valid up to bond transaction %d, whose state output is spent",
			ErrIncomplete, last.Descriptor.Number)
	}

	for i := range h.Bonds {
		b := &h.Bonds[i]
		b.IsUnspent = heights[i] != 0
		b.Since = since[b.Deposit]
		b.ExitHeight = origins[b.OutPoint].height + bitcoin.Height(h.Terms.Delay)
	}
	return nil
}

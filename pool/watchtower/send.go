package watchtower

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/pool"
)

// Send broadcasts the fallback transactions whose timelocks have expired, and deletes files that are no longer needed.
//
// It does nothing unless the node is ready, because its UTXO set and fee estimates may be out of date. If the node
// rejects a transaction, Send still broadcasts the others and then returns the rejection.
func (wt *Watchtower) Send(ctx context.Context) error {
	height, rate, err := wt.readNode(ctx)
	if err != nil {
		wt.record(ctx, &wt.status.Node, err)
		return err
	}

	// A failed probe leaves the last result in place. It's reported as a node error, so that Run tries again.
	relayErr, probeErr := probeRelay(ctx, wt.config.Backend)
	if probeErr == nil {
		wt.record(ctx, &wt.status.Relay, relayErr)
	}

	// An error in one fallback payout must not hold up the others.
	due, dueErr := wt.dueAndPrune(ctx, height, rate)
	submitErr := wt.submit(ctx, due)
	err = errors.Join(dueErr, submitErr, probeErr)
	wt.record(ctx, &wt.status.Node, err)

	wt.statusMu.Lock()
	defer wt.statusMu.Unlock()
	wt.status.NodeHeight = height
	return err
}

// readNode checks that the node is ready and on the federation's network, then returns its height and fee estimate.
func (wt *Watchtower) readNode(ctx context.Context) (bitcoin.Height, bitcoin.SatPerKWU, error) {
	backend := wt.config.Backend
	if err := backend.Ready(ctx); err != nil {
		return 0, 0, err
	}

	genesis, err := backend.BlockHashAt(ctx, 0)
	if err != nil {
		return 0, 0, err
	}
	wt.mu.Lock()
	adopted := wt.adopted
	wt.mu.Unlock()
	if adopted != nil && genesis != *adopted.Network.Params().GenesisHash {
		return 0, 0, fmt.Errorf("the node is not on the federation's network (%v)", adopted.Network)
	}

	tip, err := backend.Tip(ctx)
	if err != nil {
		return 0, 0, err
	}
	rate, err := estimateFeeRate(ctx, backend)
	if err != nil {
		return 0, 0, err
	}
	return bitcoin.Height(tip.Height), rate, nil
}

func (wt *Watchtower) dueAndPrune(
	ctx context.Context, tip bitcoin.Height, rate bitcoin.SatPerKWU,
) ([]*wire.MsgTx, error) {
	wt.mu.Lock()
	defer wt.mu.Unlock()

	node := Node(ctx, wt.config.Backend)
	due, dueErr := wt.logic.Due(node, tip, max(rate, wt.config.MinFeeRate))
	pruneErr := wt.logic.Prune(node, tip)
	return due, errors.Join(dueErr, pruneErr)
}

// probeRelay returns a problem if the node's policy rejects transactions shaped like a fallback transaction: version 3,
// with a pay-to-anchor output. Without the probe, the operator wouldn't find out until the fallback payouts were
// needed. It returns an error if it couldn't check.
//
// Bitcoin Core and Knots check a transaction's shape before looking up its input, so a node that relays fallback
// transactions only rejects the probe for its nonexistent input. The probe is only tested, never broadcast.
func probeRelay(ctx context.Context, backend chain.Backend) (problem, err error) {
	// btcd looks up the input first, so it would pass the probe. Detect it as the only node without FeeRate support.
	_, err = backend.FeeRate(ctx, feeTarget)
	if errors.Is(err, chain.ErrUnsupported) {
		return errors.New("the node does not relay fallback payouts: btcd rejects version 3 transactions"), nil
	}
	if err != nil && !errors.Is(err, chain.ErrNotFound) {
		return nil, fmt.Errorf("check the node's relay policy: %w", err)
	}

	p2wpkh := append([]byte{txscript.OP_0, txscript.OP_DATA_20}, make([]byte, 20)...)
	probe := wire.NewMsgTx(3)
	probe.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: [32]byte{1}}, nil, wire.TxWitness{make([]byte, 64)}))
	probe.AddTxOut(wire.NewTxOut(100_000, p2wpkh))
	probe.AddTxOut(wire.NewTxOut(int64(pool.AnchorValue), txscript.PayToAnchorScript))

	err = backend.Test(ctx, probe)
	switch {
	case isPermanent(err):
		return fmt.Errorf("the node does not relay fallback payouts: %w; %s", err, relayHint), nil
	case err != nil && !errors.As(err, new(*chain.RejectedError)):
		return nil, fmt.Errorf("check the node's relay policy: %w", err)
	}
	return nil, nil
}

// relayHint is the advice for a permanent rejection. Fallback payouts are presigned, so the node has to change.
const relayHint = "use Bitcoin Core 28 or later with its default relay policy, or Knots with corepolicy=1"

// isPermanent reports whether err is a rejection that waiting is unlikely to fix.
func isPermanent(err error) bool {
	rejected, ok := errors.AsType[*chain.RejectedError](err)
	return ok && rejected.Permanent()
}

// submit sends all transactions to the node. Its error counts rejections and failed calls separately, and describes the
// first of each. A permanent rejection takes priority, so that routine ones can't hide it.
func (wt *Watchtower) submit(ctx context.Context, txs []*wire.MsgTx) error {
	var rejections, failures []error
	for _, tx := range txs {
		err := wt.config.Backend.Submit(ctx, tx)
		rejected, isRejected := errors.AsType[*chain.RejectedError](err)
		switch {
		case err == nil:
			wt.config.Log.Info("broadcast a fallback transaction", "txid", tx.TxHash())
		case !isRejected:
			failures = append(failures, fmt.Errorf("%v: %w", tx.TxHash(), err))
		case rejected.Kind == chain.RejectConflict:
			// The mempool has a conflicting transaction that this one can't replace, such as a payday or a higher fee
			// tier of the same payment.
		default:
			rejections = append(rejections, fmt.Errorf("%v: %w", tx.TxHash(), err))
		}
	}

	var rejectedErr, failedErr error
	if i := slices.IndexFunc(rejections, isPermanent); i >= 0 {
		rejectedErr = fmt.Errorf("the node rejected %d of %d transactions, and is unlikely to ever accept %w; %s",
			len(rejections), len(txs), rejections[i], relayHint)
	} else if len(rejections) > 0 {
		rejectedErr = fmt.Errorf("the node rejected %d of %d transactions; the first was %w",
			len(rejections), len(txs), rejections[0])
	}
	if len(failures) > 0 {
		failedErr = fmt.Errorf("the node didn't answer for %d of %d transactions; the first was %w",
			len(failures), len(txs), failures[0])
	}
	return errors.Join(rejectedErr, failedErr)
}

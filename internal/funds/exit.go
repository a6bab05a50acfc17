package funds

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/chainnode"
	"github.com/frostfed/frostfed/internal/funds/claimsfile"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

// BondExitOptions specifies where to send a member's bond. See the public funds package for field documentation.
type BondExitOptions struct {
	To      string
	FeeRate bitcoin.SatPerKWU
	Claims  []bond.UTXO
}

// An ExitTx spends one deposit, bond or refund. See the public funds package for field documentation.
type ExitTx struct {
	Tx        *wire.MsgTx
	ValidFrom bitcoin.Height
	Err       error
}

// Errors reported by [Exit].
var (
	ErrNothingToExit = errors.New("no unspent deposit, bond or refund found for this member")
	ErrTooEarly      = errors.New("the output's timelock has not expired")
)

// Exit signs a transaction for each of the member's unspent deposits, bonds and refunds, and broadcasts those that are
// already valid. It doesn't need the database or any other member, and is safe to call while the member is running.
func Exit(ctx context.Context, c member.Config, opts BondExitOptions) ([]ExitTx, error) {
	charter, err := c.Dir.Charter()
	if err != nil {
		return nil, err
	}
	if err := c.CheckModules(charter.Modules); err != nil {
		return nil, err
	}
	funds, ok := c.Funds.(Config)
	if !ok {
		return nil, ErrNoFunds
	}

	federation, err := bonds.FederationOf(charter)
	if err != nil {
		return nil, err
	}
	to, err := bitcoin.ParseAddress(federation.Network, opts.To)
	if err != nil {
		return nil, err
	}
	if funds.Chain == nil {
		return nil, ErrNoChain
	}

	keys, err := c.Dir.Keys(c.Passphrase)
	if err != nil {
		return nil, err
	}
	params, err := wiring.ParamsOf(charter.Modules, chainstate.Name, chainstate.DecodeParams)
	if err != nil {
		return nil, err
	}

	node, status, err := chainnode.Synced(ctx, funds.Chain, federation.Network, funds.Headers)
	if err != nil {
		return nil, fmt.Errorf("query the Bitcoin node: %w", err)
	}

	owner := keys.Bond.Public()
	s := &claimSearch{
		node:       node,
		status:     status,
		federation: federation,
		owner:      [32]byte(owner[1:]),
		birthday:   params.Birthday,
	}
	if err := s.run(c.Dir, opts); err != nil {
		return nil, err
	}

	if opts.FeeRate == 0 {
		opts.FeeRate = s.status.FeeRate
		if opts.FeeRate == 0 {
			return nil, fmt.Errorf("%w: the Bitcoin node has no estimate; specify a fee rate", bitcoin.ErrFeeRate)
		}
	}

	// Sign every exit before broadcasting any, so that returning an error means nothing was sent.
	var exits []ExitTx
	for _, claim := range s.found {
		exit, err := bond.NewExit(claim.UTXO, to, opts.FeeRate)
		var tx *wire.MsgTx
		if err == nil {
			var aux [32]byte
			rand.Read(aux[:])
			tx, err = exit.Sign(&keys.Bond, aux)
		}
		if err != nil && !errors.Is(err, bond.ErrExit) { // third-party dust must not block the other exits
			return nil, err
		}
		exits = append(exits, ExitTx{Tx: tx, ValidFrom: claim.height + bitcoin.Height(claim.Lock.Delay), Err: err})
	}

	for i := range exits {
		exit := &exits[i]
		if exit.Err != nil {
			continue
		}
		if exit.ValidFrom > s.status.Height+1 {
			exit.Err = fmt.Errorf("%w: spendable from block %d", ErrTooEarly, exit.ValidFrom)
			continue
		}
		exit.Err = s.node.Submit(exit.Tx)
	}
	return exits, nil
}

// A claimSearch finds the UTXOs that a member can spend unilaterally.
type claimSearch struct {
	node       chainstate.Node
	status     chainstate.NodeStatus
	federation *bond.Federation
	owner      [32]byte
	birthday   bitcoin.Height // scan start if there are no saved claims, e.g. after a restore

	found []unspentClaim // set by run
}

type unspentClaim struct {
	bond.UTXO
	height bitcoin.Height
}

// run performs the search and stores the results in s.found.
func (s *claimSearch) run(dir datadir.Dir, opts BondExitOptions) error {
	lastSeen, claims, err := claimsfile.Read(string(dir))
	if err != nil && !errors.Is(err, claimsfile.ErrDamaged) { // the scan works without saved claims
		return err
	}
	for _, claim := range slices.Concat(claims, opts.Claims) {
		if err := s.try(claim.OutPoint, claim.Lock); err != nil {
			return err
		}
	}

	// Skip the scan only if we found a bond or deposit of the full amount. Otherwise a third party could hide the bond
	// by sending dust.
	isFull := func(c unspentClaim) bool { return c.Value >= s.federation.Terms.Amount }
	if !slices.ContainsFunc(s.found, isFull) {
		// Blocks that weren't final when the claims were saved may have been reorged since.
		from := max(s.birthday, lastSeen-min(lastSeen, chainstate.FinalDepth))
		if err := s.scan(dir, from); err != nil {
			return err
		}
	}
	if len(s.found) == 0 {
		return ErrNothingToExit
	}
	return nil
}

// try adds an output to s.found if it's unspent and locked to this member.
func (s *claimSearch) try(at wire.OutPoint, lock bond.Lock) error {
	utxo, isUnspent, err := s.node.Unspent(at)
	if err != nil {
		return fmt.Errorf("look up %v: %w", at, err)
	}
	if !isUnspent || slices.ContainsFunc(s.found, func(c unspentClaim) bool { return c.OutPoint == at }) {
		return nil
	}

	output, err := lock.Output()
	if err == nil && lock.Owner == s.owner && bytes.Equal(output.Script, utxo.Script) {
		claim := bond.UTXO{OutPoint: at, Value: utxo.Value, Lock: lock}
		s.found = append(s.found, unspentClaim{UTXO: claim, height: utxo.Height})
	}
	return nil
}

// scan searches the blocks starting at height from for outputs the member hasn't recorded: its deposit, and its bond
// after later renewals. The scripts to look for are derived from the recovery file.
func (s *claimSearch) scan(dir datadir.Dir, from bitcoin.Height) error {
	file, err := dir.Recovery()
	if file == nil && err == nil && len(s.found) == 0 {
		return hint.Add(errors.New("cannot search for the bond: recovery.json is not in the data directory"),
			"copy it there from your backup or from any member")
	}
	if file == nil {
		return err
	}

	isForeign := func(lock bond.Lock) bool { return lock.Owner != s.owner }
	outputs, err := bond.Derive(slices.DeleteFunc(file.BondLocks(s.owner), isForeign))
	if err != nil {
		return err
	}
	locks := make(map[string]bond.Lock)
	for _, output := range outputs {
		locks[string(output.Script)] = output.Lock
	}

	for height := from; height <= s.status.Height; height++ {
		var block *wire.MsgBlock
		hash, err := s.node.BlockHash(height)
		if err == nil {
			block, err = s.node.Block(hash)
		}
		if err != nil {
			return hint.Add(fmt.Errorf("search block %d for the bond: %w", height, err),
				"if your node is pruned, see 'frostfed rescue bond exit --help', which doesn't need old blocks")
		}

		for _, tx := range block.Transactions {
			for i, out := range tx.TxOut {
				lock, ok := locks[string(out.PkScript)]
				if !ok {
					continue
				}
				if err := s.try(wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}, lock); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/verify"
)

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: error = %v, want %v", what, got, want)
	}
}

// brokenNode fails when asked for a block hash.
type brokenNode struct{ chain.Backend }

func (brokenNode) BlockHashAt(context.Context, int32) (chainhash.Hash, error) {
	return chainhash.Hash{}, chain.ErrUnavailable
}

func TestOnlyTheTrueAndCompleteHistoryVerifies(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	ctx := t.Context()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)))
	name := c.Replace("member1")

	member := c.Member(name)
	client := c.Server(name).Client()
	invitation := must.Get(membership.ParseInvitation(string(must.Get(member.Invite(ctx)))))
	written := &verify.Files{Charter: invitation.Charter}
	response := must.Get(client.ListBondTransactions(ctx, &pb.ListBondTransactionsRequest{}))
	for _, listed := range response.BondTransactions {
		bondTx := must.Get(client.GetBondTransaction(ctx, &pb.GetBondTransactionRequest{Name: listed.Name}))
		written.Proofs = append(written.Proofs, must.Get(bond.DecodeProof(bondTx.Proof)))
	}
	dir := t.TempDir()
	id := written.Charter.ID()
	wantError(t, "Write", written.Write(dir), nil)
	wantError(t, "a second Write", written.Write(dir), nil)

	check := func(id [32]byte, backend chain.Backend, change func(*verify.Files)) error {
		files := must.Get(verify.ReadFiles(dir))
		change(files)
		_, err := verify.Federation(ctx, id, files, backend)
		return err
	}
	unchanged := func(*verify.Files) {}

	h := must.Get(verify.Federation(ctx, id, must.Get(verify.ReadFiles(dir)), c.Regtest()))
	since := make(map[string]bitcoin.Height)
	for _, b := range h.Bonds {
		since[b.Name] = b.Since
		if !b.IsUnspent || b.Value != 1_000_000 || b.ExitHeight != h.Last().Height+4320 {
			t.Errorf("%s's bond is %+v, want 1,000,000 sat locked for 4,320 blocks", b.Name, b)
		}
	}
	if len(since) != 2 || since["member2"] != h.Transactions[0].Height || since["member3"] <= since["member2"] {
		t.Errorf("the bonds have been locked since %v, want member2 since setup and member3 later", since)
	}

	wantError(t, "another ID", check([32]byte{1}, c.Regtest(), unchanged), verify.ErrOtherFederation)
	wantError(t, "a node that is down", check(id, brokenNode{c.Regtest()}, unchanged), verify.ErrBackend)
	empty := must.Get(regtest.Open(""))
	defer empty.Close()
	wantError(t, "another chain", check(id, empty, unchanged), bond.ErrInclusion)
	for kept := range written.Proofs {
		err := check(id, c.Regtest(), func(f *verify.Files) { f.Proofs = f.Proofs[:kept] })
		wantError(t, "without the newest proofs", err, verify.ErrIncomplete)
	}
	err := check(id, c.Regtest(), func(f *verify.Files) { f.Proofs[0].Descriptor.Bonds[0].Value++ })
	if err == nil || errors.Is(err, verify.ErrIncomplete) || errors.Is(err, verify.ErrBackend) {
		t.Errorf("an inflated bond: error = %v, want an invalid proof", err)
	}

	wantError(t, "damage a proof", os.WriteFile(filepath.Join(dir, "0.proof"), []byte("x"), 0o600), nil)
	_, err = verify.ReadFiles(dir)
	wantError(t, "a damaged proof", err, bond.ErrProof)
}

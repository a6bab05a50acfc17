package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
)

const (
	keyName      = "notary"
	fundedHeight = 101 // the wallet is funded by block 1's coinbase, which must mature first
)

// start launches the members, which run until runCtx ends, and prints the guide once its commands will work. Every step
// is idempotent, so an interrupted start is completed by the next one.
func (f *federation) start(runCtx context.Context) error {
	ctx, cancel := context.WithTimeout(runCtx, startTimeout)
	defer cancel()

	fmt.Fprintf(f.Err, "Starting the federation in %s ...\n", cli.Clean(string(f.dir)))
	for _, name := range founders {
		if err := f.spawn(runCtx, name); err != nil {
			return err
		}
	}

	if err := f.prepare(ctx); err != nil {
		return err
	}
	if err := f.spawn(runCtx, joiningNode); err != nil {
		return err
	}

	var g guide
	err := f.await(ctx, func(ctx context.Context) error {
		var err error
		g, err = f.guide(ctx)
		return err
	})
	if err != nil {
		return err
	}

	for _, name := range names {
		if err := f.backUp(ctx, name); err != nil {
			return fmt.Errorf("back up %s: %w", name, err)
		}
	}
	return f.Show(g, func(w io.Writer) { g.print(w, f.dir) })
}

// prepare sets up a new federation, and mines up to fundedHeight, or one block if the chain is past that.
func (f *federation) prepare(ctx context.Context) error {
	tip, err := f.chain.Tip(ctx)
	if err != nil {
		return err
	}

	switch isNew := tip.Height == 0; {
	case f.pool != nil && isNew:
		return f.await(ctx, f.invite, f.startPool)
	case f.pool != nil:
		return f.await(ctx, f.startPool)
	case isNew:
		if err := f.await(ctx, f.makeKey, f.invite, f.fund); err != nil {
			return err
		}
		tip.Height++ // fund mined a block
	}

	_, err = f.chain.Mine(max(1, fundedHeight-int(tip.Height)), chaintest.Script())
	return err
}

// backUp saves a backup next to the named node's data directory, unless one is already recorded.
func (f *federation) backUp(ctx context.Context, name string) error {
	dir := f.dir.path(name)
	if _, found := datadir.Dir(dir).LastBackup(); found {
		return nil
	}

	source := cli.PassphraseFlags{File: f.dir.path(name, daemon.LocalnetPassphrase)}
	passphrase, err := f.Passphrase(ctx, source, cli.ExistingPassphrase)
	if err != nil {
		return err
	}
	defer clear(passphrase)

	// The timestamp avoids a collision with an unrecorded backup from an interrupted start.
	path := dir + "-" + time.Now().Format("20060102-150405") + ".backup"
	return frostfed.Backup(frostfed.Config{Dir: dir, Passphrase: passphrase, WorkFactor: keystore.WorkFast}, path)
}

// await retries each step until it succeeds. It gives up if ctx ends or a member exits.
func (f *federation) await(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		for err := step(ctx); err != nil; err = step(ctx) {
			select {
			case m := <-f.exited:
				return cli.Hinted(fmt.Errorf("%s stopped (%v)", m.name, m.cmd.ProcessState),
					"check %s.log", f.dir.path(m.name))
			case <-ctx.Done():
				return cli.Hinted(fmt.Errorf("the federation failed to start: %s", cli.PlainError(err)),
					"check the logs in %s, or delete that directory to start over", f.dir)
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
	return nil
}

func (f *federation) makeKey(ctx context.Context) error {
	create := &pb.Proposal_CreateKey{KeyId: keyName, Suite: pb.Suite_SUITE_ED25519}
	vote := &pb.ApproveRequest{Proposal: &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: create}}}
	for _, m := range f.members {
		if _, err := m.Approve(ctx, vote); err != nil {
			return err
		}
	}

	key, err := f.members[0].GetKey(ctx, &pb.GetKeyRequest{Name: "keys/" + keyName})
	if err != nil {
		return err
	}
	if key.State != pb.Key_STATE_USABLE {
		return errors.New("the members are still generating a key")
	}
	return nil
}

func (f *federation) invite(ctx context.Context) error {
	invitation, err := f.members[0].GetInvitation(ctx, &pb.GetInvitationRequest{})
	if err != nil {
		return err
	}
	cfg := frostfed.Config{Dir: f.dir.path(joiningNode), Funds: funds.New(funds.Config{})}
	return frostfed.Join(cfg, frostfed.Invitation(invitation.Text))
}

// fund mines block 1, which pays the wallet in three outputs.
func (f *federation) fund(ctx context.Context) error {
	request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: "first funds"}}
	address, err := f.members[0].CreateReceivingAddress(ctx, request)
	if err != nil {
		return err
	}
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address.Address)
	if err != nil {
		return err
	}

	_, err = f.chain.MinePaying(func(reward int64) []*wire.TxOut {
		tenths := func(n int64) *wire.TxOut { return wire.NewTxOut(reward/10*n, script) }
		return []*wire.TxOut{tenths(5), tenths(3), tenths(2)}
	})
	return err
}

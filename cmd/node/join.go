package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/protocols"
)

// joinResult is the JSON of join.
type joinResult struct {
	verifyResult
	Bond           int64  `json:"bondSat"`
	EntryFee       int64  `json:"entryFeeSat"`
	DepositAddress string `json:"depositAddress"`
	DepositSat     int64  `json:"depositSat"` // to be paid, exactly
	RefundAddress  string `json:"refundAddress"`
	DepositDelay   uint16 `json:"depositDelayBlocks"`
	Deposit        string `json:"deposit,omitempty"` // outpoint, when it is in the chain
	Applied        bool   `json:"applied"`           // the application is made: run the daemon
}

type joinFlags struct {
	phrase     phraseFlags
	chain      chainFlags
	federation string
	charter    string
	seeds      []string
	value      int64
	wait       time.Duration
}

func (a *app) joinCmd() *cobra.Command {
	var f joinFlags
	cmd := &cobra.Command{
		Use:   "join --federation ID --seed ADDR",
		Short: "Apply to join a federation with bonds",
		Long: `Apply to join a federation with bonds. It asks a member (--seed) for the charter and
the proofs of all epochs, and verifies them with this member's own Bitcoin backend.
It shows who the members are, what it costs, and where to pay the deposit. When a
block holds the deposit it makes the application; then 'frostfed run' sends it to the
members and continues as one of them when they have admitted it ('frostfed epoch').

Pay exactly the amount shown, in one output. If nobody admits this member, the
deposit comes back with 'frostfed exit --deposit' after the delay shown. Interrupt the
command as you like; run it again to continue. A deposit is good for one epoch.

The data folder must be new ('frostfed init --bonds'), with bond.refund in config.toml.

JSON: fields of 'frostfed verify', and bondSat, entryFeeSat, depositAddress,
depositSat, refundAddress, depositDelayBlocks, deposit, applied.`,
		Example: `  frostfed init --bonds --name frank --network signet
  frostfed join --federation 8bac54abc54dc7041ff684386e48deb62890113f728857566946fec18e6596c5 \
    --seed /ip4/192.0.2.7/tcp/9470/p2p/12D3KooW... --wait 24h
  frostfed run`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := a.join(cmd.Context(), &f)
			if err != nil {
				return err
			}
			return a.show(result, func(w io.Writer) { printJoin(w, result) })
		},
	}
	g := cmd.Flags()
	g.StringVar(&f.federation, "federation", "", "ID of the federation, from somebody you trust")
	g.StringVar(&f.charter, "charter", "", "file with its charter, instead of the ID")
	g.StringArrayVar(&f.seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of a member (repeatable)")
	g.Int64Var(&f.value, "bond", 0, "satoshi to lock (default the least that the charter allows)")
	g.DurationVar(&f.wait, "wait", 0, "how long to wait for the deposit to be in a block")
	f.phrase.add(cmd)
	f.chain.add(cmd)
	return cmd
}

func (a *app) join(ctx context.Context, f *joinFlags) (*joinResult, error) {
	id, err := a.federationPin(f.charter, f.federation)
	if err != nil {
		return nil, err
	}
	if id == nil || len(f.seeds) == 0 {
		return nil, usage(errors.New("a federation ID and a seed are needed"), "give --federation ID and --seed ADDR")
	}
	dir, cfg, err := a.loadConfig()
	if err != nil && missing(dir.ConfigPath()) {
		return nil, hinted(fmt.Errorf("%s holds no member", dir), "make one: frostfed init --bonds --dir %s", dir)
	}
	if err != nil {
		return nil, err
	}
	if cfg.Bond.Refund == "" {
		return nil, hinted(errors.New("bond.refund is not set: nobody would know where your bond is to go when you leave"),
			"set it in %s to an address of a wallet of yours", dir.ConfigPath())
	}
	keys, err := a.keys(ctx, dir, f.phrase)
	if err != nil {
		return nil, err
	}
	if keys.Hosts == nil {
		return nil, hinted(errors.New("the host key of this member follows from its seed, and past ones must be destroyed"),
			"frostfed init --bonds --dir NEW --name %s --network %s", cfg.Name, cfg.Network)
	}
	s, err := a.askSeeds(ctx, f.seeds, *id, cfg.Network, f.chain)
	if err != nil {
		return nil, err
	}
	defer s.done()
	h := s.history
	if !h.Newest {
		return nil, notReady(fmt.Errorf("the epoch %d that the seed knows is over", h.Last().Number), "try again in a few blocks, or another --seed")
	}
	j := &joining{app: a, f: f, dir: dir, cfg: cfg, keys: keys, backend: s.backend, files: s.files, last: h.Last()}
	result, err := j.prepare(describeHistory(h))
	if err != nil {
		return nil, err
	}
	return result, j.apply(ctx, result)
}

// joining is one run of join.
type joining struct {
	app     *app
	f       *joinFlags
	dir     node.Dir
	cfg     node.Config
	keys    *node.Keys
	backend chain.Backend
	files   *archive.Archive
	last    *epoch.Confirmed
	value   bitcoin.Sat // of the bond
	refund  []byte      // scriptPubKey
	deposit epoch.Output
	seen    chain.BlockID // up to which apply has looked for the deposit
}

// prepare keeps what was verified in the data folder, and says what to pay where.
func (j *joining) prepare(h verifyResult) (*joinResult, error) {
	if n := len(j.last.Members); n >= protocols.MaxMembers {
		return nil, notReady(fmt.Errorf("the federation has %d members, and may have no more", n), "pay nothing; try again when somebody has left")
	}
	terms := j.files.Charter.Terms
	j.value = max(bitcoin.Sat(j.f.value), terms.MinBond)
	if j.f.value != 0 && bitcoin.Sat(j.f.value) < terms.MinBond {
		return nil, usage(fmt.Errorf("a bond of %s is below the minimum, %s", amount(j.f.value), amount(int64(terms.MinBond))), "leave --bond out")
	}
	var err error
	if j.refund, err = bitcoin.ParseDefinedAddress(j.last.Network, j.cfg.Bond.Refund); err != nil {
		return nil, err
	}
	public := j.keys.Bond.Public()
	bond := [32]byte(public[1:])
	if j.last.Member(bond) >= 0 {
		return nil, hinted(errors.New("this member belongs to the federation already"), "frostfed run")
	}
	if err := j.dir.Adopt(j.files.Charter); err != nil {
		return nil, err
	}
	if err := archive.Dir(j.dir.Epochs()).Put(j.files); err != nil {
		return nil, err
	}
	j.deposit = j.last.Deposit(bond)
	return &joinResult{verifyResult: h, Bond: int64(j.value), EntryFee: int64(terms.EntryFee), DepositAddress: j.deposit.Address,
		DepositSat: int64(j.value + terms.EntryFee), RefundAddress: j.cfg.Bond.Refund, DepositDelay: terms.DepositDelay}, nil
}

// depositPeriod is how often the chain is looked at while the deposit is awaited.
const depositPeriod = 5 * time.Second

// apply makes the application when a block holds the deposit.
func (j *joining) apply(ctx context.Context, result *joinResult) error {
	over := time.NewTimer(j.f.wait)
	defer over.Stop()
	again := time.NewTicker(min(depositPeriod, time.Duration(j.cfg.Chain.PollSeconds)*time.Second))
	defer again.Stop()
	j.seen = chain.BlockID{}
	for said := false; ; said = true {
		if err := j.look(ctx, result); err != nil || result.Applied {
			return err
		}
		if j.f.wait > 0 && !said {
			fmt.Fprintf(j.app.err, "frostfed: waiting: pay exactly %s to %s\n", amount(result.DepositSat), result.DepositAddress)
		}
		select {
		case <-again.C:
		case <-over.C:
			return nil // what to pay is the result
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// look makes the application if a block holds the deposit that none held before.
func (j *joining) look(ctx context.Context, result *joinResult) error {
	tip, err := j.backend.Tip(ctx)
	if err != nil || tip == j.seen {
		return err
	}
	gone, err := archive.Over(ctx, j.backend, j.last)
	if err != nil {
		return err
	}
	if gone {
		return notReady(fmt.Errorf("epoch %d is over, and a deposit paid to %s no longer admits anybody", j.last.Number, result.DepositAddress),
			"run the command again to see where to pay now; what you have paid there comes back with 'frostfed exit --deposit'")
	}
	first := j.last.Height
	if hash, err := j.backend.BlockHashAt(ctx, j.seen.Height); err == nil && hash == j.seen.Hash { // else blocks were replaced, or none was seen
		first = bitcoin.Height(j.seen.Height) + 1
	}
	j.seen = tip
	found, err := archive.Find(ctx, j.backend, []*epoch.Descriptor{&j.last.Descriptor}, archive.Deposit, j.deposit.Owner, first)
	if err != nil && !errors.Is(err, archive.ErrNothing) {
		return err
	}
	for _, lock := range found {
		wrong := j.wrong(lock, result)
		if wrong == "" {
			return j.sign(result, lock.OutPoint)
		}
		fmt.Fprintf(j.app.err, "frostfed: note: %s %s: it counts for nothing, and comes back with 'frostfed exit --deposit'\n", lock.OutPoint, wrong)
	}
	return nil
}

// wrong says why no member would take a deposit, now or when it is deep enough.
func (j *joining) wrong(lock *archive.Lock, result *joinResult) string {
	terms := &j.last.Terms
	deep := lock.Height + bitcoin.Height(terms.Depth) - 1
	switch {
	case int64(lock.Value) != result.DepositSat:
		return fmt.Sprintf("pays %s, which is not %s", amount(int64(lock.Value)), amount(result.DepositSat))
	case !terms.Ripe(lock.Height, max(deep, bitcoin.Height(lock.Tip.Height))):
		return fmt.Sprintf("is of block %d, and members take none that is %d blocks old", lock.Height, terms.DepositDelay/2)
	}
	return ""
}

func (j *joining) sign(result *joinResult, deposit wire.OutPoint) error {
	card, err := node.Card(j.keys, j.cfg, time.Now())
	if err != nil {
		return err
	}
	if err := j.dir.Apply(j.keys, card, j.last, deposit, j.value, j.refund); err != nil {
		return err
	}
	result.Deposit, result.Applied = deposit.String(), true
	return nil
}

func printJoin(w io.Writer, r *joinResult) {
	printHistory(w, r.verifyResult)
	fmt.Fprintln(w)
	fields(w, [][2]string{
		{"bond", amount(r.Bond)}, {"entry fee", amount(r.EntryFee)},
		{"refund", r.RefundAddress + ", when you leave"},
		{"deposit", fmt.Sprintf("exactly %s to %s", amount(r.DepositSat), r.DepositAddress)},
		{"if refused", fmt.Sprintf("yours again %d blocks after it was paid: frostfed exit --deposit", r.DepositDelay)},
		{"paid", r.Deposit},
	})
	if r.Applied {
		fmt.Fprintln(w, "\nthe application is made; next: frostfed run, and frostfed epoch shows what the members say")
	} else {
		fmt.Fprintln(w, "\nnext: pay the deposit, then the same command again, with --wait to wait for a block")
	}
}

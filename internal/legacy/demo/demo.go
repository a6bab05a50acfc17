// Package demo shows the main job from end to end in one process: strangers found a
// federation, generate a key, receive coinbase rewards, refuse a tampered payout, pay miners,
// and continue without one member. With members that lie, the others identify them, continue
// without them, and prove the misconduct to strangers. Everything is real but the network,
// which is the loopback interface, and the chain, which is regtest.
package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
)

// Options of Run.
type Options struct {
	Nodes     int
	Threshold int    // 0: the default of the charter; of a demo with liars, so many that one more may be lost
	Byzantine int    // members that lie
	Dir       string // where the data lies; empty: a new temporary folder
	// Membership plays the other demo: bonds, and members that come and go.
	Membership bool
	// Pool plays the demo of a mining pool with so many Miners, and so many Outputs in a coinbase.
	Pool            bool
	Miners, Outputs int
	Keep            bool   // go on running and mining after the last phase, until ctx ends
	Page            string // URL of the page for miners that Serve makes; empty: it makes none
	Version         string
	Report          Reporter
	// Serve makes the API of a member reachable; nil: not at all.
	Serve func(ctx context.Context, n *node.Node, dir node.Dir, charter *membership.Charter) error
}

// Limits of Options.
const (
	MinNodes = 2
	MaxNodes = 20 // five run in seconds; twenty daemons in one process take a minute
	miners   = 20
	// maxMiners bounds the pool: members send each other who owns a coin in one message.
	maxMiners = 12_000
	// minBonded founders can lose one that leaves and one that is expelled.
	minBonded = 5
	feeRate   = 2 // sat/vB, of an exit
	// blockTime is the time between two blocks after the last phase.
	blockTime = 5 * time.Second
	// poolEvery is which of these blocks the pool finds.
	poolEvery = 12

	firstKey, secondKey = "payouts", "payouts-2"
)

// ErrOptions is returned for options out of range.
var ErrOptions = errors.New("demo: options out of range")

// Result is what the last screen names.
type Result struct {
	Dir       string        `json:"dir"`
	Address   string        `json:"address"`
	Xpub      string        `json:"xpub"`
	TxID      string        `json:"txid"`
	Signature string        `json:"signature"`
	Block     string        `json:"block"`
	Height    uint32        `json:"height"`
	Second    string        `json:"second_txid,omitempty"`
	After     string        `json:"after,omitempty"` // what the second payout shows
	Refused   []Refusal     `json:"refused"`
	Evidence  []Exhibit     `json:"evidence,omitempty"`
	Total     time.Duration `json:"total_ns"`
}

// Refusal is what a member sees of the tampered payout.
type Refusal struct {
	Member string `json:"member"`
	Rule   string `json:"rule"`
	Reason string `json:"reason"`
}

// Run plays the demo. It returns an error unless the chain really holds the
// payouts.
func Run(ctx context.Context, o Options) (*Result, error) {
	if o.Nodes < MinNodes || o.Nodes > MaxNodes || o.Membership && o.Nodes == MaxNodes || o.Threshold < 0 || o.Threshold > o.Nodes {
		return nil, hint.Add(fmt.Errorf("%w: %d nodes with threshold %d", ErrOptions, o.Nodes, o.Threshold),
			"--nodes takes %d to %d, --threshold at most as many", MinNodes, MaxNodes)
	}
	if o.Membership && (o.Byzantine > 0 || o.Threshold > 0 || o.Nodes < minBonded || o.Keep) {
		return nil, hint.Add(fmt.Errorf("%w: --membership has a liar and a threshold of its own and runs to the end", ErrOptions), "it takes --nodes %d to %d alone", minBonded, MaxNodes-1)
	}
	if o.Pool && (o.Membership || o.Byzantine > 0) {
		return nil, hint.Add(fmt.Errorf("%w: --pool has a liar of its own", ErrOptions), "leave out --membership and --byzantine")
	}
	if o.Pool && (o.Miners < o.Outputs || o.Miners > maxMiners || o.Outputs < 2 || o.Nodes < 4) {
		return nil, hint.Add(fmt.Errorf("%w: a pool of %d miners, %d outputs and %d members", ErrOptions, o.Miners, o.Outputs, o.Nodes),
			"--pool takes at least 4 --nodes, and as many --miners as --outputs or more: 2 to %d", maxMiners)
	}
	if err := o.checkLiars(); err != nil {
		return nil, err
	}
	dir, err := makeDir(o.Dir)
	if err != nil {
		return nil, err
	}
	chain, err := regtest.Open(filepath.Join(dir, "chain"))
	if err != nil {
		return nil, err
	}
	defer chain.Close()
	s := &show{Options: o, dir: dir, chain: chain, key: firstKey, result: &Result{Dir: dir}}
	defer s.stop()
	begin := time.Now()
	if err := s.play(ctx); err != nil {
		return nil, hint.Add(err, "the data folders are kept in %s", dir)
	}
	s.result.Total = time.Since(begin)
	o.Report.Result(s.result)
	if o.Keep {
		ask := "status"
		if s.pool != nil {
			ask = "pool"
		}
		o.Report.Note(fmt.Sprintf("still running, with a block every %v; ask a member with: frostfed --dir %s %s", blockTime, s.members[0].dir, ask))
		if s.pool != nil {
			if err := s.showMiner(); err != nil {
				return nil, err
			}
		}
		return s.result, s.keepMining(ctx)
	}
	return s.result, nil
}

// keepMining adds blocks until ctx ends, so that what people try is confirmed.
func (s *show) keepMining(ctx context.Context) error {
	tick := time.NewTicker(blockTime)
	defer tick.Stop()
	for n := 0; ; {
		select {
		case <-tick.C:
			var err error
			if n++; s.pool != nil && n%poolEvery == 0 {
				err = s.minePool() // nobody waits for members: people may stop some
			} else {
				_, err = s.chain.Mine(1, burn)
			}
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func makeDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "frostfed-demo-")
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
		return "", hint.Add(fmt.Errorf("%w: --dir %s is not empty", ErrOptions, dir), "name a new folder")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("make demo folder: %w", err)
	}
	return filepath.Abs(dir)
}

// show is a running demo.
type show struct {
	Options
	dir     string
	chain   *regtest.Chain
	purse   *purse      // of a demo with bonds
	pool    *miningPool // of a demo with one
	members []*member
	key     string         // that is generated, funded and paid from
	week    int            // of the last payout beside liars
	theft   *bitcoin.Payee // that a member wrote into its list; nil: none did
	signers int            // threshold of the current epoch; 0: that of the charter
	paid    []byte         // script of the address that was paid last, with bonds
	result  *Result
}

// scene is a phase and how it is played.
type scene struct {
	name string
	play func(context.Context, Phase) error
}

func (s *show) play(ctx context.Context) error {
	phases := []scene{
		{"found the federation", s.found},
		{"connect the members", s.connect},
		{"generate a key together", s.generateKey},
		{"receive coinbase rewards", s.fund},
		{"refuse a tampered payout", s.refuseTampered},
		{"pay the miners", s.payFirst},
		{"pay with one member down", s.payWithoutOne},
		{"bring it back", s.bringBack},
	}
	if s.Pool {
		phases = s.poolScenes()
	} else if s.Membership {
		phases = s.changes()
	} else if s.Byzantine > 0 {
		phases = append(phases[:4:4], s.besideLiars()...)
	}
	for _, p := range phases {
		if p.name == "pay with one member down" && s.threshold() == s.Nodes {
			s.Report.Note("all members are needed to sign, so the demo ends before one is taken down")
			return nil
		}
		if p.name == "refuse a tampered payout" && s.threshold() == 1 {
			s.Report.Note("each member can sign alone, so nobody refuses a tampered payout")
			if err := s.writeList(1); err != nil {
				return err
			}
			continue
		}
		phase := s.Report.Phase(p.name)
		if err := p.play(ctx, phase); err != nil {
			phase.Fail(err)
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// threshold is how many sign.
func (s *show) threshold() int {
	if s.signers > 0 {
		return s.signers
	}
	return s.members[0].charter.Threshold
}

func (s *show) generateKey(ctx context.Context, phase Phase) error {
	if err := s.makeKey(ctx, phase, s.Nodes); err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%d of %d can sign; no dealer, no coordinator", s.threshold(), s.Nodes))
	return s.members[0].view(ctx, func(core *federation.Core) { s.result.Xpub = core.Keys()[0].Xpub })
}

// makeKey has a key generated and waits until so many members have it.
func (s *show) makeKey(ctx context.Context, phase Phase, members int) error {
	watch := s.watch()
	defer watch.close()
	err := s.members[0].do(ctx, func(now now, core *federation.Core) (federation.Effects, error) {
		_, e, err := core.NewKey(now, s.key)
		return e, err
	})
	if err != nil {
		return err
	}
	ready := make(map[int]bool)
	return watch.until(ctx, func(i int, d federation.Decision) bool {
		switch d := d.(type) {
		case federation.KeyProgress:
			if i == 0 && d.Need > 0 {
				phase.Progress(fmt.Sprintf("%s %d of %d", d.Phase, d.Have, d.Need))
			}
		case federation.KeyReady:
			ready[i] = d.Label == s.key
		}
		return len(ready) == members
	})
}

// fund mines coinbase rewards to an address of the key, and lets them mature.
func (s *show) fund(ctx context.Context, phase Phase) error {
	var address bitcoin.Derived
	err := poll(ctx, func() (ready bool, err error) {
		address, err = s.members[0].node.Daemon.NewAddress(ctx, s.key, "coinbase")
		if errors.Is(err, federation.ErrKeyNotReady) || errors.Is(err, federation.ErrAddressSoon) {
			return false, nil // others verified the key before this member, or did not give it addresses yet
		}
		return true, err
	})
	if err != nil {
		return err
	}
	if s.result.Address == "" {
		s.result.Address = address.Address
	}
	phase.Progress(address.Address)
	if _, err := s.chain.Mine(3, address.Script); err != nil {
		return err
	}
	if err := s.mine(ctx, 100); err != nil {
		return err
	}
	balance, err := s.members[1].balance(ctx, s.key)
	phase.Done(fmt.Sprintf("%s at %s", btc(balance), address.Address))
	return err
}

// balance is what a member sees of a key.
func (m *member) balance(ctx context.Context, key string) (sats bitcoin.Sat, err error) {
	err = m.view(ctx, func(core *federation.Core) {
		for _, k := range core.Keys() {
			if k.Label == key {
				sats = k.Balance
			}
		}
	})
	return sats, err
}

// mine adds blocks and waits until every running member has seen them.
func (s *show) mine(ctx context.Context, n int) error {
	watch := s.watch()
	defer watch.close()
	hashes, err := s.chain.Mine(n, burn)
	if err != nil {
		return err
	}
	return s.waitTip(ctx, watch, hashes[len(hashes)-1])
}

func (s *show) waitTip(ctx context.Context, watch *watch, tip chainhash.Hash) error {
	seen := make(map[int]bool)
	return watch.until(ctx, func(i int, d federation.Decision) bool {
		if t, ok := d.(federation.TipChanged); ok {
			seen[i] = t.Block.Hash == tip
		}
		for i, m := range s.members {
			if m.node != nil && !seen[i] {
				return false
			}
		}
		return true
	})
}

// btc prints an amount the way people read large ones.
func btc(s bitcoin.Sat) string { return fmt.Sprintf("%d.%08d BTC", s/1e8, s%1e8) }

// burn is where blocks pay that belong to nobody: an anyone-can-spend script.
var burn = []byte{0x51}

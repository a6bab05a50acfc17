// Package funds adds a wallet, bonds and a pool to a member.
package funds

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"

	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Funds has the operations on money of one member.
type Funds struct {
	cfg     Config
	dir     datadir.Dir
	log     *slog.Logger
	loop    member.Loop
	b       *wiring.Bitcoin // nil in a federation without bitcoin
	wiring  *wiring.BitcoinConfig
	newTips <-chan struct{}

	ledgerFile *os.File
	journal    *ledger.Journal

	// Only the loop uses the fields below.
	fetcher        *ledger.Fetcher
	labels         addressIndex
	claimsAreStale bool
}

// Open starts a member with its funds.
func Open(ctx context.Context, cfg Config) (*member.Member, *Funds, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	m := &Funds{cfg: cfg, journal: ledger.NewJournal(nil), labels: newAddressIndex(), claimsAreStale: true}
	m.dir, m.log = cfg.Dir, cfg.Log
	base, err := cfg.base()
	if err != nil {
		return nil, nil, err
	}
	base.Extend = func(lifetime context.Context, charter *membership.Charter) (member.Extension, error) {
		if err := cfg.connect(lifetime, charter, m); err != nil || m.wiring == nil {
			return nil, err
		}
		return hooks{m}, nil
	}
	inner, err := member.Open(ctx, base)
	switch {
	case err != nil:
		return nil, nil, err
	case m.b == nil:
		m.loop.Member = inner
	default:
		go m.followTips()
	}
	return inner, m, nil
}

type turn struct {
	member.Turn
	Bitcoin *wiring.Bitcoin
}

func (m *Funds) await(ctx context.Context, step func(turn) (bool, error)) error {
	return m.loop.Await(ctx, func(t member.Turn) (bool, error) { return step(turn{t, m.b}) })
}

// hooks implements [member.Extension].
type hooks struct{ *Funds }

func (m hooks) Attach(inner *member.Member) core.Extension {
	m.loop.Member, m.journal = inner, ledger.NewJournal(m.ledgerFile)
	m.fetcher = ledger.NewFetcher(m.journal, m.mayReadLedger)
	m.wiring.Ledger = m.fetcher
	m.b = wiring.New(m.wiring)
	return m.b
}

func (m hooks) Close() error { return m.ledgerFile.Close() }

func (m hooks) Save(events []module.Event) error {
	return errors.Join(m.saveLedger(events), m.saveClaims(events))
}

func (m hooks) Handle(event module.Event) bool {
	switch e := event.(type) {
	case approval.Validate:
		m.validate(e)
	case approval.ValidationCancelled:
		m.loop.Interrupt(e.Ticket)
	default:
		return false
	}
	return true
}

// validate asks the validator about a spend, and gives its verdict to the core.
func (m hooks) validate(v approval.Validate) {
	network, verdict := m.b.Chain.Network(), approval.Verdict{Vote: approval.Later, Reason: member.PanicReason}
	var proposer string
	if v.Author != "" {
		proposer = m.loop.Name(v.Author)
	}
	ask := func(ctx context.Context) string {
		verdict = m.cfg.SpendValidator(ctx, v, proposer, network)
		return verdict.Reason
	}
	m.loop.Validate(v.Ticket, v.Proposal, ask, approval.Name, func(local module.Local) (module.Effects, error) {
		return m.b.Approval.Verdict(local, v.Ticket, verdict), nil
	})
}

func (m hooks) Spend(c member.Change, id module.ProposalID, author module.MemberID) (s member.Spend) {
	s.IsSpend = isSpend(c.Module, c.Body)
	s.Wait, _ = m.b.Approval.Wait(id)
	s.IsHeld = s.Wait.Reason == approval.WaitHeld || s.Wait.Reason == approval.WaitDailyLimit
	s.NeedsOperator = s.IsSpend && m.b.Approval.NeedsOperator(id, author)
	if c.Module == treasury.Name {
		spend, _ := m.b.Treasury.Spend(c.Body) // it fails only if the module refuses the proposal
		s.Fee, s.Limit = spend.Fee, m.b.Approval.Check(spend)
	}
	return s
}

func (m hooks) Preview(moduleName string) *member.Preview {
	if moduleName != bonds.Name {
		return nil
	}
	return &member.Preview{Unpaid: m.b.Wallet.Balance(treasury.Name) + m.b.Wallet.Balance(hub.Name)}
}

func (m hooks) Facts() member.Facts {
	f := member.Facts{Network: m.b.Chain.Network(), HasBonds: m.hasBonds()}
	if f.Height, f.Block = m.b.Chain.Tip(); f.HasBonds {
		f.FinePoints = m.b.Bonds.Params().Fines.Silence
	}
	return f
}

func (m hooks) Waits(t member.Turn) []member.Wait {
	return protocols.Map(m.fetcher.Waits(t.Local(wallet.Name)), t.NameWait)
}

func (m hooks) Debts(t member.Turn, waits []member.Wait) (debts []member.Debt) {
	var excused []module.MemberID
	for _, w := range waits {
		d, members := member.Debt{Reason: w.Reason}, w.Members
		switch w.Reason {
		case wallet.WaitSignature:
			// These members are paused, which has its own diagnosis. If too few remain to sign, no other is at fault.
			if c := t.Replica.Committee(); len(c.Members)-len(members) < c.Threshold() {
				members = c.Members
			}
			excused = append(excused, members...)
			continue
		case chain.WaitBehind, chain.WaitImport:
			if members = t.Replica.MissingVoters(chain.Name); m.b != nil {
				d.Height, _ = m.b.Chain.Tip()
			}
		case chain.WaitNodeBehind, chain.WaitFork:
			members = []module.MemberID{t.Self()}
		case chain.WaitFees:
		default:
			continue
		}
		for _, d.Member = range members {
			debts = append(debts, d)
		}
	}
	return slices.Concat(debts,
		t.SigningDebts(wallet.WaitSignature, wallet.Name, excused), t.SigningDebts(hub.WaitWills, hub.Name, nil))
}

func (m hooks) Usage(t member.Turn) (usage []member.Usage) {
	add := func(bound string, used, limit int) {
		usage = append(usage, member.Usage{Bound: bound, Used: int64(used), Limit: int64(limit)})
	}
	if !t.IsTrusted() {
		return usage
	}

	b, unconfirmed, most := m.b, make(map[string]int), 0
	for _, p := range b.Wallet.Unconfirmed("") {
		unconfirmed[p.Owner]++
		most = max(most, unconfirmed[p.Owner])
	}
	inBlock, unpaid := b.Treasury.QuotaUsed(t.Self())
	add("unconfirmed_payments", most, wallet.MaxUnconfirmed)
	add("unpaid_addresses", int(unpaid), int(b.Treasury.Quota().Unpaid))
	add("addresses_per_block", int(inBlock), int(b.Treasury.Quota().PerBlock(t.Replica.Committee())))
	if daily := b.Approval.Limits().Daily; daily > 0 {
		usage = append(usage, member.Usage{Bound: "daily_sat", Used: int64(b.Approval.Used()), Limit: int64(daily)})
	}
	return usage
}

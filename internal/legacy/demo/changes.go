package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/legacy/puppet"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// changes is the demo of a federation whose members come and go.
func (s *show) changes() []scene {
	return []scene{
		{"found a federation with bonds", s.foundBonded},
		{"connect the members", s.connect},
		{"lock the founders' bonds", s.lockBonds},
		{"pay miners in epoch 0", s.payInEpoch},
		{"a stranger joins", s.join},
		{"pay miners in epoch 1", s.payInEpoch},
		{"a member leaves", s.leave},
		{"pay miners in epoch 2", s.payInEpoch},
		{"a liar is expelled", s.expelLiar},
		{"pay miners in epoch 3", s.payInEpoch},
		{"follow the epochs from outside", s.verifyEpochs},
		{"exit when everybody is gone", s.exitAlone},
	}
}

const (
	// blockPause is how long members get at least between two blocks while the demo waits for them.
	blockPause = 50 * time.Millisecond
	// blockPatience is after how many pauses a block comes in any case: what they decide may wait for it.
	blockPatience = 40
)

// mineUntil adds a block whenever the members have decided what follows from the last one, until done.
// Real blocks take minutes: members need not keep up with a computer that is busy.
func (s *show) mineUntil(ctx context.Context, phase Phase, done func(context.Context) (bool, string, error)) error {
	ctx, cancel := context.WithTimeout(ctx, phaseTimeout)
	defer cancel()
	tick := time.NewTicker(blockPause)
	defer tick.Stop()
	last := ""
	for idle, pauses := 0, 0; ; {
		ok, text, err := done(ctx)
		if err != nil || ok {
			return err
		}
		if text != last {
			last = text
			phase.Progress(text)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("no result after %v: %s", phaseTimeout, text)
			}
			return ctx.Err()
		}
		pauses++
		if busy, err := s.busy(ctx); err != nil {
			return err
		} else if idle++; busy {
			idle = 0
		}
		if idle < 3 && pauses < blockPatience {
			continue
		}
		idle, pauses = 0, 0
		if _, err := s.chain.Mine(1, burn); err != nil {
			return err
		}
	}
}

// busy reports whether a running member has not read the last block, decides something or makes a key, or
// whether nobody has answered an applicant yet: its deposit grows old with every block. A key may take ten
// blocks, and members that need longer are left out.
func (s *show) busy(ctx context.Context) (busy bool, err error) {
	tip, err := s.chain.Tip(ctx)
	if err != nil {
		return false, err
	}
	for _, m := range s.members {
		if m.node == nil {
			continue
		}
		if err := m.view(ctx, func(core *federation.Core) {
			status := core.Status()
			v, _ := core.Membership()
			busy = busy || status.Tip.Hash != tip.Hash || status.Log.Busy || slices.ContainsFunc(core.Keys(), inTheMaking) ||
				v.Role == federation.RoleApplicant && len(m.node.JoinProgress()) == 0
		}); err != nil {
			return false, err
		}
	}
	return busy, nil
}

func inTheMaking(k federation.KeyView) bool {
	return slices.ContainsFunc([]dkg.Phase{dkg.PhaseSharing, dkg.PhaseChecking, dkg.PhaseCertifying}, func(p dkg.Phase) bool {
		return k.Phase == p.String()
	})
}

func (m *member) membership(ctx context.Context) (v federation.MembershipView, err error) {
	err = m.view(ctx, func(core *federation.Core) { v, _ = core.Membership() })
	return v, err
}

// inEpoch reports whether all running members are in an epoch.
func (s *show) inEpoch(ctx context.Context, number uint32) (bool, string, error) {
	waits := ""
	reached := 0
	running := 0
	for _, m := range s.members {
		if m.node == nil {
			continue
		}
		running++
		v, err := m.membership(ctx)
		if err != nil {
			return false, "", err
		}
		if v.Epoch == number && v.Alive && v.Founding == nil {
			reached++
			continue
		}
		if waits = v.Stage.String(); v.Waits != "" {
			waits = v.Waits
		}
		waits = m.name + ": " + waits
	}
	return reached == running, fmt.Sprintf("%d of %d members are in epoch %d; %s", reached, running, number, waits), nil
}

// bonded prepares a member for a federation with bonds.
func (s *show) bonded(name string) (*member, error) {
	m := s.newMember(name)
	m.bonded = true
	home := memberkey.Hash("frostfed/demo/refund", []byte(name)) // as of miners: nobody can spend it
	var err error
	m.config.Bond.Refund, err = bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, home[:20]...))
	m.config.Bond.Admit = "all"
	return m, err
}

// foundBonded makes data folders and a charter with terms. The last founder is the liar.
func (s *show) foundBonded(ctx context.Context, phase Phase) error {
	var err error
	if s.purse, err = newPurse(ctx, s.chain); err != nil {
		return err
	}
	var founders []*member
	for _, name := range names[:s.Nodes] {
		m, err := s.bonded(name)
		if err != nil {
			return err
		}
		founders = append(founders, m)
	}
	terms := node.DefaultTerms(bitcoin.Regtest)
	terms.Delay, terms.DepositDelay, terms.MinEpoch, terms.Refresh = 100, 60, 4, 60 // no block reward comes here: it need not mature
	charter, err := s.gather(phase, founders, func(cards []*membership.Card) (*membership.Charter, error) {
		return membership.NewBonded("demo", "regtest", cards, terms)
	})
	if err != nil {
		return err
	}
	liar := s.members[s.Nodes-1]
	liar.puppet = puppet.New(charter, liar.keys.ID(), liar.keys.HostKey)
	phase.Done(fmt.Sprintf("federation %s, %d of %d, bonds of %s, exits after %d blocks", charter.ID().String()[:16], charter.Threshold, charter.N(),
		terms.MinBond, terms.Delay))
	return nil
}

// lockBonds lets the founders agree on the first epoch, pays their deposits, and waits
// until it acts.
func (s *show) lockBonds(ctx context.Context, phase Phase) error {
	paid := make(map[int]bool)
	err := s.mineUntil(ctx, phase, func(ctx context.Context) (bool, string, error) {
		for i, m := range s.members {
			v, err := m.membership(ctx)
			if err != nil {
				return false, "", err
			}
			if v.Founding == nil || v.Founding.Deposit == nil || paid[i] {
				continue
			}
			if _, err := s.purse.pay(ctx, wire.NewTxOut(int64(v.Founding.Amount), v.Founding.Deposit.Script)); err != nil {
				return false, "", err
			}
			paid[i] = true
		}
		return s.inEpoch(ctx, 0)
	})
	if err != nil {
		return err
	}
	v, err := s.members[0].membership(ctx)
	if err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%d bonds and a pot of %s, txid %s, block %d", len(v.State.Members), v.State.Pot, v.State.TxID, v.Since))
	return nil
}

// payInEpoch funds the key of the current epoch and pays miners from it.
func (s *show) payInEpoch(ctx context.Context, phase Phase) error {
	v, err := s.members[0].membership(ctx)
	if err != nil {
		return err
	}
	s.key, s.signers = fmt.Sprintf("epoch-%d", v.Epoch), v.State.Threshold
	s.week++
	if err := s.writeList(s.week); err != nil {
		return err
	}
	var address bitcoin.Derived
	err = s.mineUntil(ctx, phase, func(ctx context.Context) (_ bool, _ string, err error) {
		for _, m := range s.members {
			if m.node == nil {
				continue
			}
			if address, err = m.node.Daemon.NewAddress(ctx, s.key, ""); err == nil {
				return true, "", nil
			}
			if !lacksKey(err) && !errors.Is(err, federation.ErrKeyYoung) && !errors.Is(err, federation.ErrAddressSoon) {
				return false, "", err
			}
		}
		return false, err.Error(), nil
	})
	if err != nil {
		return err
	}
	s.paid = address.Script
	if _, err := s.purse.pay(ctx, wire.NewTxOut(60_000_000, s.paid)); err != nil {
		return err
	}
	if err := s.mine(ctx, 1); err != nil {
		return err
	}
	if s.result.Address == "" {
		s.result.Address = address.Address
	}
	paid, err := s.payWeek(ctx, phase, s.week)
	if err != nil {
		return err
	}
	if s.week == 1 {
		s.first(paid)
	}
	phase.Done(fmt.Sprintf("%d miners, txid %s, block %d", miners, paid.txid, paid.height))
	return nil
}

// join has somebody apply as 'frostfed join' does: it finds the federation by a seed,
// verifies its epochs, pays a deposit and asks to be admitted.
func (s *show) join(ctx context.Context, phase Phase) error {
	m, err := s.bonded(names[s.Nodes])
	if err != nil {
		return err
	}
	card, err := m.init()
	if err != nil {
		return err
	}
	published := archive.Dir(s.members[0].dir.Epochs())
	if err := poll(ctx, func() (bool, error) { return published.Count() > 0, nil }); err != nil {
		return fmt.Errorf("the proof of epoch 0: %w", err)
	}
	id := s.members[0].charter.ID()
	visitor, err := node.NewVisitor(ctx, s.seed(), s.Version, nil)
	if err != nil {
		return err
	}
	defer visitor.Close()
	charter, err := visitor.Charter(ctx, id)
	if err != nil {
		return err
	}
	files, history, err := visitor.Fetch(ctx, charter, s.chain)
	if err != nil {
		return err
	}
	last := history.Last()
	phase.Progress(fmt.Sprintf("%s verified %d epochs; to join costs %s", m.name, len(history.Epochs), files.Charter.Terms.MinBond+files.Charter.Terms.EntryFee))
	m.charter = files.Charter
	if err := errors.Join(m.dir.Adopt(files.Charter), archive.Dir(m.dir.Epochs()).Put(files)); err != nil {
		return err
	}
	deposit := last.Deposit(card.Bond)
	value := files.Charter.Terms.MinBond
	tx, err := s.purse.pay(ctx, wire.NewTxOut(int64(value+files.Charter.Terms.EntryFee), deposit.Script))
	if err != nil {
		return err
	}
	refund, err := bitcoin.ParseAddress(bitcoin.Regtest, m.config.Bond.Refund)
	if err != nil {
		return err
	}
	if err := m.dir.Apply(m.keys, card, last, wire.OutPoint{Hash: tx.TxHash()}, value, refund); err != nil {
		return err
	}
	if err := s.start(ctx, m, s.seed()); err != nil {
		return err
	}
	s.members = append(s.members, m)
	if err := s.toEpoch(ctx, phase, 1); err != nil {
		return err
	}
	v, err := m.membership(ctx)
	if err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%s is one of %d, %d sign; txid %s", m.name, len(v.State.Members), v.State.Threshold, v.State.TxID))
	return nil
}

// toEpoch waits until all running members are in an epoch.
func (s *show) toEpoch(ctx context.Context, phase Phase, number uint32) error {
	return s.mineUntil(ctx, phase, func(ctx context.Context) (bool, string, error) { return s.inEpoch(ctx, number) })
}

// leave lets the second member leave, looks for its refund in the chain, and stops its daemon. The others move a coin that
// somebody still pays to the old address.
func (s *show) leave(ctx context.Context, phase Phase) error {
	m := s.members[1]
	v, err := m.membership(ctx)
	if err != nil {
		return err
	}
	self, err := s.place(ctx, m, v.State)
	if err != nil {
		return err
	}
	err = m.do(ctx, func(now now, core *federation.Core) (federation.Effects, error) { return core.Leave(now) })
	if err != nil {
		return err
	}
	if err := s.toEpoch(ctx, phase, v.Epoch+1); err != nil {
		return err
	}
	value, err := s.refunded(ctx, self)
	if err != nil {
		return err
	}
	if value != self.Value {
		return fmt.Errorf("the refund is %s of %s", value, self.Value)
	}
	if err := s.drop(m); err != nil {
		return err
	}
	if err := s.payLate(ctx); err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%s got its %s back; the others moved a late coin without it", m.name, value))
	return nil
}

// payLate pays an address of the epoch that is over, and waits until the members have moved the coin. Blocks come slowly meanwhile: the
// member that is gone may have its turn to lead the others.
func (s *show) payLate(ctx context.Context) error {
	tx, err := s.purse.pay(ctx, wire.NewTxOut(1_000_000, s.paid))
	if err != nil {
		return err
	}
	if err := s.mine(ctx, 1); err != nil {
		return err
	}
	polls := 0 // 200 in a second
	return poll(ctx, func() (bool, error) {
		coin, err := s.chain.Output(ctx, wire.OutPoint{Hash: tx.TxHash()})
		if errors.Is(err, chain.ErrNotFound) {
			return true, nil
		}
		if polls++; err == nil && (coin.Spender != nil || polls%100 == 0) {
			err = s.mine(ctx, 1)
		}
		return false, err
	})
}

// place finds a member among those of an epoch.
func (s *show) place(ctx context.Context, m *member, state *epoch.State) (epoch.Member, error) {
	for _, o := range state.Members {
		if o.Peer == string(m.node.Host.ID()) {
			return o, nil
		}
	}
	return epoch.Member{}, fmt.Errorf("%s is no member of epoch %d", m.name, state.Number)
}

// drop stops a former member.
func (s *show) drop(m *member) error {
	for i := range s.members {
		if s.members[i] == m {
			s.members = append(s.members[:i:i], s.members[i+1:]...)
			break
		}
	}
	return errors.Join(m.stop(), m.log.Close())
}

// refunded is what the transition to the current epoch pays to a member that left.
func (s *show) refunded(ctx context.Context, gone epoch.Member) (bitcoin.Sat, error) {
	refund := epoch.Refund(bitcoin.Regtest, gone.Bond)
	v, err := s.members[0].membership(ctx)
	if err != nil {
		return 0, err
	}
	hash, err := s.chain.BlockHashAt(ctx, int32(v.Since))
	if err != nil {
		return 0, err
	}
	block, err := s.chain.Block(ctx, hash)
	if err != nil {
		return 0, err
	}
	for _, tx := range block.Transactions {
		if tx.TxHash() != v.State.TxID {
			continue
		}
		for _, out := range tx.TxOut {
			if string(out.PkScript) == string(refund.Script) {
				return bitcoin.Sat(out.Value), nil
			}
		}
	}
	return 0, fmt.Errorf("no refund in %s", v.State.TxID)
}

// expelLiar has the last founder sign wrongly in a payout. A member with the proof proposes to
// expel it, and the others check the proof.
func (s *show) expelLiar(ctx context.Context, phase Phase) error {
	liar := s.members[slices.IndexFunc(s.members, func(m *member) bool { return m.puppet != nil })]
	v, err := liar.membership(ctx)
	if err != nil {
		return err
	}
	place, err := s.place(ctx, liar, v.State)
	if err != nil {
		return err
	}
	liar.puppet.SignWrongly()
	witness, evidence, err := s.catch(ctx, phase, liar)
	if err != nil {
		return err
	}
	err = witness.do(ctx, func(now now, core *federation.Core) (federation.Effects, error) {
		return core.Expel(now, evidence.ID.String())
	})
	if err != nil {
		return err
	}
	if err := s.toEpoch(ctx, phase, v.Epoch+1); err != nil {
		return err
	}
	value, err := s.refunded(ctx, place)
	if err != nil {
		return err
	}
	if err := s.drop(liar); err != nil {
		return err
	}
	phase.Done(fmt.Sprintf("%s was convicted of %s; %s of %s came back, the rest is in the pot", liar.name, evidence.Kind, value, place.Value))
	return nil
}

// catch pays until the liar was asked to sign and somebody holds the proof.
func (s *show) catch(ctx context.Context, phase Phase, liar *member) (*member, *federation.EvidenceView, error) {
	for range maxWeeks {
		if err := s.payInEpoch(ctx, quiet{phase}); err != nil {
			return nil, nil, err
		}
		for _, m := range s.members {
			if found, err := m.proof(ctx, liar, sign.FaultBadPartial); err != nil || found != nil && m != liar {
				return m, found, err
			}
		}
	}
	return nil, nil, fmt.Errorf("%d payouts, and the liar was not asked or not found", maxWeeks)
}

// quiet is a phase that goes on when a part of it is done.
type quiet struct{ Phase }

func (quiet) Done(string) {}

// verifyEpochs follows the federation from its files alone.
func (s *show) verifyEpochs(ctx context.Context, phase Phase) error {
	dir := archive.Dir(s.members[0].dir.Epochs())
	id := s.members[0].charter.ID()
	var h *archive.History
	err := s.mineUntil(ctx, phase, func(ctx context.Context) (bool, string, error) {
		files, err := dir.Read()
		if err != nil {
			return false, "", err
		}
		if len(files.Proofs) < 4 {
			return false, fmt.Sprintf("%d proofs", len(files.Proofs)), nil
		}
		h, err = archive.Verify(ctx, id, files, s.chain)
		return err == nil && h.Newest, "", err
	})
	if err != nil {
		return err
	}
	last := h.Last()
	locked := bitcoin.Sat(0)
	for i, m := range last.Members {
		if h.Locked[i] {
			locked += m.Value
		}
	}
	phase.Done(fmt.Sprintf("%d epochs verified, %d members with %s locked, in %s", len(h.Epochs), len(last.Members), locked, dir))
	s.result.Second, s.result.After = last.TxID.String(), fmt.Sprintf("began epoch %d", last.Number)
	s.Report.Note(fmt.Sprintf("list them: frostfed epochs %s", dir))
	return nil
}

// exitAlone stops all daemons. One member takes its bond with its key and its files.
func (s *show) exitAlone(ctx context.Context, phase Phase) error {
	m := s.members[0]
	for _, o := range s.members {
		if err := o.stop(); err != nil {
			return err
		}
	}
	files, err := archive.Dir(m.dir.Epochs()).Read()
	if err != nil {
		return err
	}
	bond := m.keys.Bond.Public()
	find := func() (*archive.Lock, error) {
		return archive.Proved(ctx, s.chain, files.Proofs[len(files.Proofs)-1], [32]byte(bond[1:]))
	}
	lock, err := find()
	if err != nil {
		return err
	}
	if lock.Open() {
		return errors.New("the bond can be taken too early")
	}
	if _, err := s.chain.Mine(int(lock.Opens())-1-int(lock.Tip.Height), burn); err != nil {
		return err
	}
	if lock, err = find(); err != nil || !lock.Open() {
		return errors.Join(err, errors.New("the bond is still locked"))
	}
	x, err := lock.Exit(nil, bitcoin.PerVByte(feeRate))
	if err != nil {
		return err
	}
	tx, err := x.Sign(&m.keys.Bond, [32]byte{})
	if err != nil {
		return err
	}
	if err := s.chain.Submit(ctx, tx); err != nil {
		return err
	}
	if _, err := s.chain.Mine(1, burn); err != nil {
		return err
	}
	if _, err := find(); !errors.Is(err, archive.ErrNothing) {
		return errors.New("no block holds the exit")
	}
	phase.Done(fmt.Sprintf("no daemon runs; %s took its %s in block %d, txid %s", m.name, lock.Value, lock.Opens(), tx.TxHash()))
	return nil
}

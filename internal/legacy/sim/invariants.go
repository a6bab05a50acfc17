package sim

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/test/wiretap"
)

// Stats counts what a world went through, to see that it is not idle.
type Stats struct {
	Keys, Paid, Crashes, Frames, Restores int
	Signed, Faults                        int
	Entries                               int // of logs
	Transitions                           int // to another epoch
	Reorgs                                int
	Rewards, Medians, Paydays             int            // of a mining pool: coins with owners, those settled by the median, transactions to miners
	Records, Bytes                        int            // most that any member held
	Rewinds                               int            // disks that went back
	Lost                                  int            // deferred batches that a crash lost
	KeyTime, SignTime                     int64          // longest: until all had a key, until a payout was signed; virtual ms
	Excuses                               map[string]int // see checker.stuck: why a world need not finish
}

// add sums up, but takes the greater of what is a maximum.
func (s *Stats) add(o *Stats) {
	s.Keys += o.Keys
	s.Paid += o.Paid
	s.Crashes += o.Crashes
	s.Frames += o.Frames
	s.Restores += o.Restores
	s.Signed += o.Signed
	s.Faults += o.Faults
	s.Entries += o.Entries
	s.Transitions += o.Transitions
	s.Reorgs += o.Reorgs
	s.Rewards += o.Rewards
	s.Medians += o.Medians
	s.Paydays += o.Paydays
	s.Rewinds += o.Rewinds
	s.Lost += o.Lost
	s.Records, s.Bytes = max(s.Records, o.Records), max(s.Bytes, o.Bytes)
	s.KeyTime, s.SignTime = max(s.KeyTime, o.KeyTime), max(s.SignTime, o.SignTime)
	for reason, count := range o.Excuses {
		s.Excuses[reason] += count
	}
}

// checker holds the invariants. It is asked after everything that happens, and
// sees what no member sees: all of them, their disks, and the truth.
type checker struct {
	w        *world
	stats    Stats
	keys     map[federation.KeyID]string    // I1: everything of a key
	out      map[string]map[int]bool        // I5: by label, the excluded members
	voted    map[int]bool                   // I6: members that an honest one accused
	wire     *wiretap.Nonces                // I2
	asked    map[chainhash.Hash]bool        // I3: transactions with signatures
	granted  []map[signature]bool           // I3: by member: what it consented to when it was asked
	pending  [][]signature                  // I3: by member, the questions that came before it might sign
	proposed map[federation.RequestID]int64 // when all operators wanted it and the money was there
	scripts  map[string]bool                // of the federation, by the best chain
	hosts    [][]*memberkey.HostKey         // by member
	secrets  [][][]byte                     // I8: by member
	shared   map[string]bool                // I8: members and keys whose share is known
}

func newChecker(w *world) *checker {
	c := &checker{w: w, keys: make(map[federation.KeyID]string), out: make(map[string]map[int]bool), voted: make(map[int]bool), wire: wiretap.NewNonces(),
		asked: make(map[chainhash.Hash]bool), proposed: make(map[federation.RequestID]int64), shared: make(map[string]bool),
		hosts: make([][]*memberkey.HostKey, len(w.members)), secrets: make([][][]byte, len(w.members)), pending: make([][]signature, len(w.members))}
	for range w.members {
		c.granted = append(c.granted, make(map[signature]bool))
	}
	return c
}

// guard takes note of a host key that a member uses.
func (c *checker) guard(member int, host *memberkey.HostKey) {
	c.hosts[member] = append(c.hosts[member], host)
	secret := host.Secret()
	c.secrets[member] = append(c.secrets[member], secret[:], []byte(hex.EncodeToString(secret[:])))
}

// Bounds of I7 on what a member stores: blocks it remembers, and per key, list
// and request the broadcast with its votes, and what became of it. The workload
// makes a few dozen of these.
const (
	maxRecords     = 4_000
	maxRecordBytes = 4 << 20
)

// committed sees every batch that became durable.
func (c *checker) committed(m *member, records []protocols.Record) {
	if m.disk.bytes > maxRecordBytes || len(m.disk.records) > maxRecords {
		c.w.fail("I7", "member %d stores %d bytes in %d records", m.index, m.disk.bytes, len(m.disk.records))
	}
	c.stats.Records, c.stats.Bytes = max(c.stats.Records, len(m.disk.records)), max(c.stats.Bytes, m.disk.bytes)
	if c.w.mining != nil {
		c.w.mining.read(records)
	}
	for _, r := range records {
		c.w.trace.record(c.w.now, m.index, r)
		if !m.faulty {
			c.w.logs.read(m, r)
		}
		if c.leaks(m, []byte(r.Key)) || c.leaks(m, r.Value) {
			c.w.fail("I8", "record %q of member %d holds a secret", r.Key, m.index)
		}
	}
	c.grant(m)
}

// maxFrame is what p2p carries.
const maxFrame = 64 << 10

// sent sees every frame that leaves a member.
func (c *checker) sent(m *member, env protocols.Envelope) {
	c.stats.Frames++
	if len(env.Body) == 0 || len(env.Body) > maxFrame {
		c.w.fail("I7", "member %d sends a frame of %d bytes", m.index, len(env.Body))
	}
	if !m.faulty && c.leaks(m, env.Body) {
		c.w.fail("I8", "a frame of member %d holds a secret", m.index)
	}
	if env.Protocol == protocols.Echo && !m.faulty {
		c.w.tempt(m, env.Protocol)
	}
	if env.Protocol != protocols.Sign {
		return
	}
	for _, l := range c.w.messages(env.Protocol, env.Body) {
		kind := signKind(l)
		if kind == 0 || m.faulty && kind != signSign {
			continue
		}
		if err := c.wire.Hear(m.cfg.Self, m.boot, env.To, l.body); err != nil && !m.faulty && !errors.Is(err, wiretap.ErrUnheard) { // that was sealed, or cut
			c.w.fail("I2", "member %d: %v", m.index, err)
			continue
		}
		if kind == signSign && !m.faulty {
			c.w.tempt(m, env.Protocol)
		}
		if kind == signPSig {
			s := signature{federation.RequestID(l.body[1:]), [32]byte(l.body[signHeader:])}
			if !c.granted[m.index][s] && !c.consents(m, s.request) {
				c.w.fail("I3", "member %d signs request %s without durable consent", m.index, s.request)
			}
			c.granted[m.index][s] = true // the answer may leave again
		}
	}
}

// received sees every frame that reaches a member. A member signs at once when it is asked. Its answer
// may leave later, or again, when the network had lost it: then its operator may have taken the
// consent back, which undoes no signature.
func (c *checker) received(m *member, protocol protocols.Protocol, frame []byte) {
	if protocol != protocols.Sign || m.faulty {
		return
	}
	c.pending[m.index] = append(c.pending[m.index], questionsIn(c.w.messages(protocol, frame))...)
	c.grant(m)
}

// grant notes which of the questions that a member holds it may answer now. Some come while members still vote on the payment.
func (c *checker) grant(m *member) {
	c.pending[m.index] = slices.DeleteFunc(c.pending[m.index], func(s signature) bool {
		if c.consents(m, s.request) {
			c.granted[m.index][s] = true
		}
		return c.granted[m.index][s]
	})
}

// consents reads from the disk whether a member may sign under an ID.
func (c *checker) consents(m *member, id federation.RequestID) bool {
	return c.w.logs.consents(m, id) || approved(m, id) || c.w.mining != nil && (c.w.mining.wills[id] || c.w.mining.certifies(m, id) || c.w.mining.states(m, id))
}

// approved reads from the disk whether a member has approved something that is no payment.
func approved(m *member, id federation.RequestID) bool {
	const allow = 1 + 4 + 1 + 8 + 4 // of a message, after version, era, proposer, order and height
	v := m.disk.records["f/r/"+id.String()]
	return len(v) > allow && v[allow] == 1 || verifies(m, id) || m.w.epochs != nil && m.w.epochs.check.promised(m, id)
}

// verifies reports whether id is the verification of a key that m holds: it is
// approved by rule, as soon as the key is durable.
func verifies(m *member, id federation.RequestID) bool {
	for name := range m.disk.records {
		digits, held := strings.CutPrefix(name, "f/a/")
		key, err := hex.DecodeString(digits)
		if held && err == nil && federation.VerificationRequest(federation.KeyID(key)) == id {
			return true
		}
	}
	return false
}

func (c *checker) leaks(m *member, b []byte) bool {
	for _, s := range c.secrets[m.index] {
		if bytes.Contains(b, s) {
			return true
		}
	}
	return false
}

// fault is I6: no honest member is named by an honest one, and nothing that
// anybody says proves anything about one. Nor does a fault hold a secret.
func (c *checker) fault(m *member, f protocols.Fault) {
	i := c.w.indexOf(f.Culprit)
	c.w.trace.add(c.w.now, "fault %d names %d: %s %s", m.index, i, f.Kind, f.Detail)
	c.stats.Faults++
	honest := i < 0 || !c.w.members[i].faulty && !c.w.members[i].disk.forgets
	if honest && (!m.faulty || f.Proof != nil) {
		c.w.fail("I6", "member %d names honest member %d: %s, %s", m.index, i, f.Kind, f.Detail)
	}
	if c.leaks(m, f.Proof) || c.leaks(m, []byte(f.Detail)) {
		c.w.fail("I8", "fault %s of member %d holds a secret", f.Kind, m.index)
	}
}

// progress notes who is accused and excluded in a ceremony, as honest members say.
func (c *checker) progress(m *member, d federation.KeyProgress) {
	if !m.faulty && d.Phase == federation.PhaseAccused {
		for _, i := range c.w.indices(d.Waiting) {
			c.voted[i] = true
		}
	}
	if d.Phase != federation.PhaseExcluded || m.faulty {
		return
	}
	label := c.label(m, d.Ceremony)
	if c.out[label] == nil {
		c.out[label] = make(map[int]bool)
	}
	for _, i := range c.w.indices(d.Waiting) {
		c.out[label][i] = true
		if !c.w.members[i].faulty && !c.voted[i] {
			c.w.fail("I6", "honest member %d is excluded, and no honest one accused it", i)
		}
	}
}

func (c *checker) label(m *member, ceremony [32]byte) string {
	for _, v := range m.core.Keys() {
		if v.Ceremony == ceremony {
			return v.Label
		}
	}
	return ""
}

func (c *checker) excluded(label string, i int) bool { return c.out[label][i] }

// keyFailed is I6: no honest member is found guilty in a ceremony. It may have been
// excluded, if honest members found it silent.
func (c *checker) keyFailed(m *member, d federation.KeyFailed) {
	votes := d.Reason == string(dkg.ReasonTooFew)
	for _, i := range c.w.indices(d.Culprits) {
		if !m.faulty && !c.w.members[i].faulty && !c.w.members[i].disk.forgets && !(votes && c.voted[i]) {
			c.w.fail("I6", "member %d holds honest member %d guilty: %s", m.index, i, d.Reason)
		}
	}
}

// keyReady is I1: everything about a key is equal everywhere. A ceremony has
// another one only if members were excluded from its first attempt.
func (c *checker) keyReady(m *member, d federation.KeyReady) {
	listed := false
	for _, v := range m.core.Keys() {
		if v.ID != d.Key {
			continue
		}
		listed = true
		all := fmt.Sprintf("%x %s t=%d %x", v.Ceremony, v.Label, v.T, v.PublicKey)
		if v.Xpub != "" || c.w.epochs == nil { // that of an epoch's key follows from the descriptor
			all += " " + v.Xpub + " " + v.Descriptor
		}
		if old, known := c.keys[v.ID]; known && !strings.HasPrefix(old, all) && !strings.HasPrefix(all, old) {
			c.w.fail("I1", "member %d has %s for key %s, another one %s", m.index, all, v.ID, old)
		}
		for id, other := range c.keys {
			if id != v.ID && other[:64] == all[:64] && len(c.out[v.Label]) == 0 {
				c.w.fail("I1", "ceremony %x has two keys and nobody was excluded", v.Ceremony)
			}
		}
		if len(all) > len(c.keys[v.ID]) {
			c.keys[v.ID] = all
		}
	}
	c.stats.Keys = len(c.keys)
	if _, stored := m.disk.records["f/a/"+d.Key.String()]; stored || listed { // else the same batch gave it up
		c.learnShare(m, d.Key)
	}
	c.w.plot.keyReady(m, d)
}

// learnShare makes a key once more, from the disk of a member, as a restart does. So it has the share, for I8.
func (c *checker) learnShare(m *member, key federation.KeyID) {
	name := fmt.Sprintf("%d %s", m.index, key)
	if c.shared[name] {
		return
	}
	c.shared[name] = true
	var out chilldkg.Output
	switch made := c.madeAgain(m, dkg.SessionID(key)).(type) {
	case dkg.KeyActive:
		out = made.Output
	case dkg.SuiteKeyActive:
		return
	default:
		c.w.fail("I1", "member %d cannot recover its key", m.index)
		return
	}
	// I4, as far as it is not for tests of the cryptography: the shares are those of
	// a polynomial of full degree, so fewer than t of them determine nothing.
	group := bip445.ThresholdInfo{T: out.T - 1, ThreshPK: out.ThreshPK}
	for i := range out.PubShares {
		group.PubShares = append(group.PubShares, out.PubShares[i][:])
	}
	if _, err := bip445.NewGroup(group); err == nil {
		c.w.fail("I4", "%d shares of member %d's key determine it, and t is %d", out.T-1, m.index, out.T)
	}
	share := out.SecShare.Bytes()
	c.secrets[m.index] = append(c.secrets[m.index], share, []byte(hex.EncodeToString(share)))
	for key, value := range m.disk.records {
		if bytes.Contains(value, share) {
			c.w.fail("I8", "record %q of member %d holds its share", key, m.index)
		}
	}
}

// madeAgain returns the event with which a key generation ended.
func (c *checker) madeAgain(m *member, id dkg.SessionID) dkg.Event {
	parts := make(map[string][]protocols.Record) // of the disk, by machine
	for name, value := range m.disk.records {
		machine, key, _ := strings.Cut(name, "/")
		parts[machine] = append(parts[machine], protocols.Record{Key: key, Value: value})
	}
	for _, r := range c.w.eras {
		i := r.index(m.index)
		for _, host := range c.hosts[m.index] {
			if i < 0 || host.Public() != r.scope.Members()[i].Host {
				continue
			}
			for part, records := range parts {
				if part[0] != 'd' {
					continue
				}
				machine, err := dkg.Restore(dkg.Config{Self: m.cfg.Self, Members: r.scope.KeyMembers(), HostSecret: host.Secret, Notary: r.scope.Notary()}, records)
				if err != nil || !machine.Knows(id) {
					continue
				}
				_, said, err := echo.Restore(echo.Config{Federation: r.scope.Context(), Self: m.cfg.Self, Verify: r.scope.Verify,
					Members: protocols.Map(r.scope.Members(), func(p evidence.Participant) protocols.NodeID { return p.Peer }),
					Sign:    func([]byte) (sig [64]byte, err error) { return sig, err }}, parts["e"+part[1:]])
				if err != nil {
					continue // they are of another era, from which an exclusion left the same participants
				}
				for _, d := range said.Out {
					machine.Delivered(d.Sender, d.Topic, d.Payload, d.Signature)
				}
				for work := machine.Tick(1).Work; len(work) > 0; work = work[1:] {
					fx := machine.Done(1, work[0].ID, work[0].Run())
					fx.Append(machine.Tick(1))
					work = append(work, fx.Work...)
					for _, event := range fx.Out {
						if k, ok := event.(dkg.KeyActive); ok && k.SessionID == id {
							return k
						}
						if k, ok := event.(dkg.SuiteKeyActive); ok && k.SessionID == id {
							return k
						}
					}
				}
			}
		}
	}
	return nil
}

// submitted is I3: what is signed is what the log decided.
func (c *checker) submitted(m *member, d federation.Submit) {
	if c.asked[d.TxID] {
		return
	}
	c.asked[d.TxID] = true
	c.stats.Signed++
	if at, ok := c.proposed[d.Request]; ok {
		c.stats.SignTime = max(c.stats.SignTime, c.w.now-at)
	}
	if c.w.logs.attempts[d.TxID] == nil {
		c.w.fail("I3", "member %d submits transaction %v, which no log decided", m.index, d.TxID)
	}
}

// chain looks at the best chain after every new block: all that leaves the federation is on a
// list, and no list is paid twice.
func (c *checker) chain() {
	c.scripts = make(map[string]bool)
	for _, k := range c.w.work.keys {
		for _, s := range k.scripts {
			c.scripts[string(s)] = true
		}
	}
	ours := make(map[wire.OutPoint]bool) // except those of a pool, which mining.chain checks
	c.payments(func(tx *wire.MsgTx, pays bool) {
		if slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return ours[in.PreviousOutPoint] }) && !pays {
			c.w.fail("I3", "transaction %v spends coins of the federation and pays no list", tx.TxHash())
		}
		for i, out := range tx.TxOut {
			if pays && out.PkScript[0] == 0x51 { // change
				c.scripts[string(out.PkScript)] = true
			}
			if c.scripts[string(out.PkScript)] {
				ours[wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}] = true
			}
		}
	})
	if c.w.mining != nil {
		c.w.mining.chain()
		maps.Copy(c.scripts, c.w.mining.hubs)
	}
}

// payments finds the payments of bills in the best chain: one for each, by one of its lists and
// nothing else. It shows all transactions to look.
func (c *checker) payments(look func(tx *wire.MsgTx, pays bool)) {
	paid := make(map[*bill]bool)
	for _, block := range c.w.chain.blocks {
		for _, tx := range block.Transactions[1:] {
			b := c.w.billOf(tx)
			if b != nil && b.pays(tx) == none {
				c.w.fail("I3", "transaction %v is not what any list of %s says", tx.TxHash(), b.lists[0].Reference)
			}
			if b != nil && paid[b] {
				c.w.fail("I3", "%s is paid twice", b.lists[0].Reference)
			}
			paid[b] = true
			look(tx, b != nil)
		}
	}
	delete(paid, nil)
	c.stats.Paid = len(paid)
}

// settled runs after each turn of a member. Now and then a second core is made
// from the disk: it must be as the living one.
func (c *checker) settled(m *member) {
	c.w.logs.settled(m)
	if m.jobs > 0 || len(m.inbox) > 0 || c.stats.Restores >= 2 || c.w.rng.IntN(500) != 0 {
		return
	}
	if c.w.knobs.T == 1 {
		return // a copy that hears nobody signs alone, and at once
	}
	c.stats.Restores++
	cfg := m.cfg
	cfg.Rand = c.w.randomness(m.index, -m.boot)
	copied, effects, err := federation.Restore(1, cfg, m.disk.records.Records())
	if err != nil {
		c.w.fail("restore", "member %d: %v", m.index, err)
		return
	}
	effects.Append(copied.ChainReady(1, m.core.Status().ChainReady))
	for len(effects.Work) > 0 {
		job := effects.Work[0]
		effects.Work = effects.Work[1:]
		effects.Append(copied.Done(1, job.ID, job.Run()))
	}
	if live, again := describe(m.core), describe(copied); live != again {
		c.w.fail("restore", "member %d differs from its disk:\n%s", m.index, contrast(live, again))
	}
}

// describe writes out what of a core must survive a restart. The members waited for
// and what the others said of requests need not.
func describe(core *federation.Core) string {
	var b strings.Builder
	for _, k := range core.Keys() {
		k.Waiting = nil
		fmt.Fprintf(&b, "%+v\n", k)
	}
	for _, r := range core.Requests() {
		fmt.Fprintf(&b, "%s %s %s tx=%s height=%d depth=%d sigs=%x\n", r.ID, r.Kind, r.State, r.TxID, r.Height, r.Depth, r.Signatures)
	}
	for _, coin := range core.Coins() {
		fmt.Fprintf(&b, "%+v\n", coin)
	}
	fmt.Fprintf(&b, "%v\n", core.Blocks())
	for _, list := range core.PayoutLists() {
		list.Tx = nil // it is made again when a block comes
		list.Verdicts = slices.DeleteFunc(list.Verdicts, func(v federation.MemberVerdict) bool {
			return !v.Verdict.Allow && v.Verdict.Rule != policy.ListDiffers // a refusal is not in the log
		})
		fmt.Fprintf(&b, "%+v\n", list)
	}
	if v, err := core.Pool(); err == nil && len(v.Coins) > 0 {
		fmt.Fprintf(&b, "%v\n%v\n", core.Balances(), core.Unshared())
		for _, coin := range v.Coins {
			fmt.Fprintf(&b, "%+v\n", coin)
		}
	}
	return b.String()
}

// contrast lists the lines that two texts do not share.
func contrast(live, restored string) string {
	a, b := strings.Split(live, "\n"), strings.Split(restored, "\n")
	var out strings.Builder
	for _, line := range a {
		if !slices.Contains(b, line) {
			fmt.Fprintf(&out, "live:     %s\n", line)
		}
	}
	for _, line := range b {
		if !slices.Contains(a, line) {
			fmt.Fprintf(&out, "restored: %s\n", line)
		}
	}
	return out.String()
}

// final compares what the members believe with the truth, once all is done.
func (c *checker) final() {
	want := make(map[wire.OutPoint]int64)
	for o, out := range c.w.chain.coins {
		if c.scripts[string(out.PkScript)] {
			want[o] = out.Value
		}
	}
	if c.w.mining != nil {
		c.w.mining.final()
	}
	for _, m := range c.w.honest() {
		if !c.w.work.complete(m) {
			continue // it does not watch the coins of some key
		}
		coins := m.core.Coins()
		for _, coin := range coins {
			if want[coin.OutPoint] != int64(coin.Amount) {
				c.w.fail("coins", "member %d believes in coin %v of %v", m.index, coin.OutPoint, coin.Amount)
			}
		}
		if len(coins) != len(want) {
			for _, coin := range coins {
				delete(want, coin.OutPoint)
			}
			c.w.fail("coins", "member %d knows %d coins, and not %v", m.index, len(coins), want)
		}
	}
}

// stuck is I5: what should have happened in the calm did not. There are few
// reasons for which it need not; such worlds are counted by reason.
func (c *checker) stuck(what string) {
	reason := ""
	switch {
	case c.tooFew():
		reason = "fewer than t honest members share the key"
	case c.spent():
		// As many as may go are excluded, an honest one that was cut off among
		// them; so a faulty one that is silent now cannot be. People must repeat it.
		reason = "an honest member was excluded in place of a faulty one"
	default:
		c.w.tellLogs()
		c.w.fail("I5", "%s", what)
		return
	}
	c.w.trace.add(c.w.now, "excused, %s: %s", reason, what)
	c.stats.Excuses = map[string]int{reason: 1}
}

// tooFew says that key generation was so quick to go on without honest members that were away that
// with the faulty ones silent too few are left to sign, or to judge what the log is to pay.
func (c *checker) tooFew() bool {
	for _, key := range c.w.work.ceremonies() {
		honest := 0
		for _, m := range c.w.honest() {
			if !c.excluded(key.label, m.index) {
				honest++
			}
		}
		if honest < max(c.w.knobs.T, protocols.EchoQuorum(c.w.knobs.N)) {
			return true
		}
	}
	return false
}

// spent says that a key is not made, and nobody more may be excluded from it though
// an honest member was.
func (c *checker) spent() bool {
	w := c.w
	floor := max(w.knobs.N-protocols.MaxFaulty(w.knobs.N), w.knobs.T)
	for _, key := range w.work.ceremonies() {
		missing, out, honest := false, 0, false
		for _, m := range w.members {
			if c.excluded(key.label, m.index) {
				out++
				honest = honest || !m.faulty
			} else if !m.faulty && w.work.missingKey(key, m) != "" {
				missing = true
			}
		}
		if missing && honest && out >= w.knobs.N-floor {
			return true
		}
	}
	return false
}

package federation

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// KeyID names a key: the ID of the session that generated it.
type KeyID = treasury.KeyID

const (
	ceremonyVersion = 1
	keyVersion      = 4
	ceremonyTag     = "frostfed/v1/ceremony"

	// MaxKeys bounds the key generations a federation takes part in over its
	// life, and with it what all must store, watch and broadcast. Each member may
	// propose an equal part, at least one, so that none can use up what is left
	// to the others.
	MaxKeys = 128
	// MaxLabel is the length of a key's label in bytes.
	MaxLabel = 32
	// minPrefix is the least number of hex digits with which the operator can name an ID.
	minPrefix = 4
)

// Errors of commands about keys.
var (
	ErrLabel       = errors.New("the label of a key has 1 to 32 characters: letters, digits, '-', '_' and '.'")
	ErrLabelUsed   = hint.New("a key with this label exists, or it is kept for the keys of epochs", "choose another label")
	ErrTooManyKeys = hint.New("this member has proposed as many keys as it may", "let another member propose one")
	ErrKeyUnknown  = hint.New("no such key", "'frostfed key list' shows the keys")
	ErrKeyAmbig    = hint.New("more than one key has this name", "use the first digits of its ID, which 'frostfed key list' shows")
	ErrKeyNotReady = hint.New("the key is not verified yet", "'frostfed key list' shows whom it is waiting for")
)

// wordKey is the kind of a word in the log that proposes a key: the ceremony follows.
const wordKey = membership.WordOther

// ceremony is a proposal to generate a key.
type ceremony struct {
	Label string
	Suite dkg.Suite // Bitcoin, or outside
	T     int
	Birth bitcoin.Height // the proposer's tip
	Nonce [16]byte       // makes two proposals of the same label different

	// How far key generation may go without members that lie or stay away.
	MinMembers, MinSpare int
	NoExclusion          bool

	proposer protocols.NodeID
	era      *era               // in which the key is made
	place    int                // among the words of the log
	accused  []protocols.NodeID // whom this member accuses
	excluded []protocols.NodeID // by the log
	accusers []int              // by participant: how many members accuse it in the log
	// since is the height above which this member looks for coins of the key: its
	// own tip when it heard of the ceremony. The key is made with its help, so
	// nobody can have paid it before. A proposer's word counts only after a restore: 0 would
	// make everybody scan the chain from its beginning.
	since bitcoin.Height
}

func (p *ceremony) form(f *codec.Codec) {
	f.Const(ceremonyVersion)
	codec.Bytes(f, 1, &p.Label)
	codec.Int(f, 1, &p.Suite)
	codec.Int(f, 1, &p.T)
	codec.Int(f, 4, &p.Birth)
	f.Fixed(p.Nonce[:])
	codec.Int(f, 1, &p.MinMembers, &p.MinSpare)
	f.Bool(&p.NoExclusion)
}

func (p *ceremony) encode() []byte { return codec.Write(p.form) }

func (p *ceremony) word() []byte { return append([]byte{wordKey}, p.encode()...) }

func decodeCeremony(raw []byte) (*ceremony, error) {
	p := new(ceremony)
	if !codec.Read(raw, p.form) || !p.valid() {
		return nil, errors.New("malformed proposal of a key")
	}
	return p, nil
}

func (p *ceremony) valid() bool {
	return (p.Suite == dkg.Bitcoin || p.Suite.Valid()) && ValidLabel(p.Label)
}

// ValidLabel reports whether s is 1 to 32 letters, digits, '-', '_' and '.', as labels of keys are.
func ValidLabel(s string) bool {
	return s != "" && len(s) <= MaxLabel && !strings.ContainsFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_.", r))
	})
}

// proposalID binds the era, and with it the federation, proposer and payload, so that
// no two members can propose different things under one ID.
func (e *era) proposalID(tag string, proposer protocols.NodeID, payload []byte) [32]byte {
	return memberkey.Hash(tag, e.context[:], []byte{byte(e.scope.Index(proposer))}, payload)
}

// key is a key of the federation as this member knows it. Its public part is
// restored at once, so that blocks are searched for its coins; its share comes
// back later, as the result of a job.
type key struct {
	id       KeyID
	ceremony [32]byte
	attempt  uint32 // once active
	threshPK [33]byte
	public   *rfc9591.Key // of a key outside Bitcoin: it has no addresses; nil: a Bitcoin key
	label    string
	root     bitcoin.Key
	known    bitcoin.Key // root with a memory of what it derived: payments ask for the same addresses many times. It stays in the core's goroutine
	era      *era        // whose members may ask to use it
	signer   *era        // whose machine signs with it: where it was made
	active   bool        // the signing machine has the share

	participants []protocols.NodeID // once active

	verification verification

	addresses  addresses
	paid       [2]uint32 // by branch: one above the highest index seen in a block
	given      [2]uint32 // one above the highest that the log gave out, or asks to watch; its State has them
	watched    [2]uint32 // one above the highest whose script is looked for in blocks
	derived    [2]uint32 // of these, so many scripts are in keys.scripts
	watchBelow uint32    // index to which this member's operator asks to look; 0: none
}

// watch is the owner of a script that this member watches.
type watch struct {
	key  KeyID
	path bitcoin.Path
}

type keyring struct {
	asked     map[[32]byte]*ceremony // what this member's operator wants and the log does not say yet
	proposals map[[32]byte]*ceremony // by ceremony ID
	keys      map[KeyID]*key         // active ones, and Bitcoin keys that were before a restart
	restored  map[KeyID]bool         // keys outside Bitcoin that were active before a restart
	scripts   map[string]watch
	behind    bool // scripts lacks some that are watched

	verifications map[[32]byte]*key // by the request that has it sign, see verify.go
}

func newKeyring() keyring {
	return keyring{asked: make(map[[32]byte]*ceremony), proposals: make(map[[32]byte]*ceremony), keys: make(map[KeyID]*key),
		restored: make(map[KeyID]bool), scripts: make(map[string]watch), verifications: make(map[[32]byte]*key)}
}

func (k *keyring) sorted() []*key { return inOrder(k.keys) }

// find resolves the name of a Bitcoin key: its label, or the beginning of its ID.
func (k *keyring) find(name string) (*key, error) {
	found, err := k.signer(name, true)
	if other, _ := k.signer(name, false); found == nil && other != nil {
		return nil, ErrOutsideBitcoin
	}
	return found, err
}

// signer resolves the name of a key that can sign.
func (k *keyring) signer(name string, onlyBitcoin bool) (*key, error) {
	var found *key
	for _, v := range k.sorted() {
		if v.label != name && !abbreviates(name, v.id) || onlyBitcoin && v.public != nil {
			continue
		}
		switch {
		case found == nil, found.era.making != nil:
			found = v
		case v.era.making != nil: // of no epoch: to be, or given up for another
		case found.ceremony != v.ceremony:
			return nil, ErrKeyAmbig
		case v.signs() && (!found.signs() || v.attempt < found.attempt):
			// Two attempts may both have made a key. All members prefer the earlier
			// one; coins of the other are spent all the same.
			found = v
		}
	}
	switch {
	case found != nil && found.signs():
		return found, nil
	case found != nil, slices.ContainsFunc(inOrder(k.proposals), func(p *ceremony) bool { return p.Label == name }):
		return nil, ErrKeyNotReady
	}
	return nil, ErrKeyUnknown
}

// NewKey proposes the generation of a Bitcoin key with the charter's threshold.
// It returns the ceremony ID.
func (c *Core) NewKey(now protocols.Time, label string) ([32]byte, Effects, error) {
	return c.NewSuiteKey(now, label, dkg.Bitcoin)
}

// NewSuiteKey is NewKey for a key of any suite.
func (c *Core) NewSuiteKey(now protocols.Time, label string, suite dkg.Suite) (id [32]byte, out Effects, _ error) {
	e := c.acting
	switch {
	case c.bonded != nil && suite == dkg.Bitcoin:
		return id, out, ErrEpochKey
	case e.making != nil || !e.alive():
		return id, out, ErrNotMember
	case !ValidLabel(label):
		return id, out, ErrLabel
	case c.labelUsed(label) || c.epochsOwn(suite, label):
		return id, out, ErrLabelUsed
	case !c.mayPropose(e, c.cfg.Self, len(c.keys.asked)):
		return id, out, ErrTooManyKeys
	case suite != dkg.Bitcoin && e.t < 2:
		return id, out, ErrSuiteThreshold
	}
	p := &ceremony{Label: label, Suite: suite, T: e.t, MinMembers: e.minMembers(), MinSpare: min(c.cfg.MinSpare, e.n()-e.t),
		NoExclusion: c.cfg.NoExclusion, Birth: c.height(), proposer: c.cfg.Self, era: e}
	c.random(p.Nonce[:])
	id = e.proposalID(ceremonyTag, c.cfg.Self, p.encode())
	c.keys.asked[id] = p
	c.save(&out, "k/"+hex.EncodeToString(id[:]), c.ceremonyRecord(p))
	e.log.outdated = true
	return id, out, nil
}

func (c *Core) unask(out *Effects, id [32]byte) {
	delete(c.keys.asked, id)
	c.persist(out, "k/"+hex.EncodeToString(id[:]), nil)
}

// epochsOwn reports whether a key or its label is of the kind that only epochs have. Another such key could be taken for the
// epoch's, and its coins would not move to the next one.
func (c *Core) epochsOwn(suite dkg.Suite, label string) bool {
	return c.bonded != nil && (suite == dkg.Bitcoin || strings.HasPrefix(label, epochPrefix))
}

// labelUsed reports whether a key, or one in the making, has the label. A ceremony
// that failed leaves its label free.
func (c *Core) labelUsed(label string) bool {
	for _, p := range c.keys.asked {
		if p.Label == label {
			return true
		}
	}
	return slices.ContainsFunc(c.sessions(), func(s dkg.SessionView) bool {
		return s.Label == label && (s.Phase != dkg.PhaseFailed || !s.Final)
	})
}

func (c *Core) sessions() (out []dkg.SessionView) {
	for e := range c.live() {
		out = append(out, e.dkg.Sessions()...)
	}
	return out
}

// mayPropose reports whether a member has ceremonies left in an era, after some that it is about to
// propose. In the order of the log all members answer alike.
func (c *Core) mayPropose(e *era, member protocols.NodeID, more int) bool {
	proposed := more
	for _, p := range c.keys.proposals {
		if p.era == e && p.proposer == member {
			proposed++
		}
	}
	return proposed < max(1, MaxKeys/e.n())
}

// ceremonyProposed starts a key generation that some member proposed.
func (c *Core) ceremonyProposed(now protocols.Time, out *Effects, e *era, sender protocols.NodeID, payload []byte) {
	id := e.proposalID(ceremonyTag, sender, payload)
	if c.keys.asked[id] != nil {
		c.unask(out, id)
	}
	p, err := decodeCeremony(payload)
	switch n := e.n(); {
	case err != nil:
	case c.epochsOwn(p.Suite, p.Label):
		err = errors.New("a key or a label that only an epoch may have")
	case p.T != e.t:
		err = errors.New("the threshold is not the federation's")
	case p.Suite != dkg.Bitcoin && p.T < 2:
		err = ErrSuiteThreshold
	case p.MinMembers < e.minMembers() || p.MinMembers > n || p.MinSpare > n-p.T:
		err = errors.New("the minimum number of members is out of range")
	}
	if err != nil {
		out.Faults = append(out.Faults, protocols.Fault{Culprit: sender, Kind: FaultBadProposal, Detail: err.Error()})
		return
	}
	if known := c.keys.proposals[id]; known != nil {
		known.place = e.log.heard
		known.accusers, known.excluded = nil, nil // after a restart: accusations follow the proposal
		return
	}
	if !c.mayPropose(e, sender, 0) {
		return
	}
	p.proposer, p.era, p.place = sender, e, e.log.heard
	p.since = c.unpaid(e, p.Birth)
	c.keys.proposals[id] = p
	out.Out = append(out.Out, KeyProposed{Ceremony: id, Label: p.Label, Proposer: sender})
	c.saveCeremony(out, id, p)
	c.startKey(now, out, id, p)
}

// unpaid returns the height up to which a key that this member hears of now can have no coins, 0 if it
// does not know: birth is what the proposer says. After a restore that counts, for the key may be years old.
func (c *Core) unpaid(e *era, birth bitcoin.Height) bitcoin.Height {
	restored := c.cfg.ScanFrom == 0 && (c.cfg.Restored || e.log != nil && e.log.machine.View().Restored)
	if tip, ok := c.ledger.Tip(); ok && (!restored || tip.Height < birth) {
		birth = tip.Height
	}
	if from := c.cfg.ScanFrom; from != 0 && (birth == 0 || birth >= from) {
		return from - 1
	}
	return birth
}

func (c *Core) startKey(now protocols.Time, out *Effects, id [32]byte, p *ceremony) {
	c.fromDKG(now, out, p.era, p.era.dkg.Start(dkg.Ceremony{ID: id, T: p.T, Label: p.Label, Suite: p.Suite, Least: p.least()}))
	c.takeEarly(now, out, p.era)
	if l := c.logOfKeys(p.era); l != nil && p.era.making != nil { // the log may be ahead of membership
		for _, w := range l.state.Words()[:l.heard] {
			l.takeAccusation(now, out, w, id)
		}
	}
}

// least returns how many members must share the key. Federations of up to three members tolerate no liar,
// so nobody is excluded.
func (p *ceremony) least() int {
	if n := p.era.n(); p.NoExclusion || p.era.making == nil && protocols.MaxFaulty(n) == 0 {
		return n
	}
	return max(p.MinMembers, p.T+p.MinSpare)
}

// keyActive takes a key into use. It comes again after each restart.
func (c *Core) keyActive(now protocols.Time, out *Effects, e *era, event dkg.KeyActive) {
	defer event.SecShare.Wipe()
	id := KeyID(event.SessionID)
	k := c.keys.keys[id]
	fresh, late := k == nil, false
	if fresh {
		k = &key{id: id, ceremony: event.CeremonyID, threshPK: event.ThreshPK, signer: e}
		if err := c.register(k); err != nil {
			panic(fmt.Sprintf("federation: key generation returned an invalid key: %v", err))
		}
		if begun := c.eraWith(func(o *era) bool { return o.state != nil && o.state.Key == k.threshPK }); begun != nil {
			late = c.bonded.linkKey(begun) // the others made it, and began its epoch, while this member was cut off
		}
		c.watchAhead(k)
		c.saveKey(out, k)
		if l := k.era.log; l != nil { // which may have given out addresses while this member had no part of the key
			l.takeAddresses(out, l.state, l.state, c.height())
		}
	}
	if k.active {
		return
	}
	k.active, k.attempt, k.participants = true, event.Attempt, slices.Clone(event.Participants)
	k.verification.message = e.verificationMessage(event)
	e.addKey(sign.Key{ID: id, Participants: event.Participants, Share: sign.BitcoinShare{
		T: event.T, ThreshPK: event.ThreshPK, PubShares: event.PubShares, SecShare: event.SecShare.Bytes()}})
	c.verify(now, out, k)
	if fresh && (e.making == nil || e.making.founding || late) { // a later epoch's addresses are known when it acts
		c.rescan(out, k)
	}
	if c.bonded != nil {
		c.bonded.approveTransitions(now, out)
	}
	c.resumeMessages(now, out)
	c.chainChanged(now, out)
}

// register adds the public part of a key.
func (c *Core) register(k *key) (err error) {
	if k.signer.making == nil { // that of the key of an epoch follows from the descriptor, see link
		if k.root, err = c.cfg.Addresses.NewKey(c.network, k.threshPK, bitcoin.ChainCode(c.id, k.threshPK)); err != nil {
			return err
		}
		k.known = k.root.Remembering()
	}
	if p := c.keys.proposals[k.ceremony]; p != nil {
		k.label = p.Label
	}
	k.era, k.addresses.issued = k.signer, make(map[uint32]string)
	c.keys.keys[k.id], c.keys.verifications[VerificationRequest(k.id)] = k, k
	return nil
}

// rescan rewinds the chain view when a key turns active after blocks that could
// have paid it.
func (c *Core) rescan(out *Effects, k *key) {
	p := c.keys.proposals[k.ceremony]
	if p == nil {
		return
	}
	if k.era.state != nil {
		if began := c.start(c.tip(), k.era); began != 0 && began <= p.since { // a member with an older disk made the key again
			p.since = began - 1
			c.saveCeremony(out, k.ceremony, p)
		}
	}
	c.rewind(out, p.since)
}

// settling is how many blocks before a key or an address is made a payment to it may be confirmed in the end:
// reorganisations move payments down, also while this member is away.
const settling = 12

// unpaidAt returns the height up to which nothing that was made at the height since can have coins.
func (c *Core) unpaidAt(since bitcoin.Height) bitcoin.Height {
	below := since - min(since, settling)
	if from := c.cfg.ScanFrom; from != 0 { // a pruned node has nothing below
		below = max(below, min(since, from-1))
	}
	return below
}

// rewind has the blocks read again that may pay what was made at the height since, if there are any above it.
func (c *Core) rewind(out *Effects, since bitcoin.Height) {
	if top := c.height(); top > since {
		since = c.unpaidAt(since)
		c.disconnect(out, since+1)
		c.reread(out, max(c.rereadTo, top))
		out.Out = append(out.Out, Rescan{From: since})
	}
}

// watchAhead extends the watched scripts beyond every address that the log gave out, that change
// may go to, or that was paid.
func (c *Core) watchAhead(k *key) {
	if k.era.making != nil || k.public != nil {
		return // it has no addresses, or none before its epoch begins
	}
	c.keys.behind = true
	for branch := range k.watched {
		k.watched[branch] = max(k.watched[branch], max(k.paid[branch], k.given[branch])+uint32(c.cfg.Gap))
	}
}

// scripts returns what is watched, by script. They are derived when somebody asks: all those of a year take longer than the
// rest of a start, which does not need them.
func (c *Core) scripts() map[string]watch {
	if !c.keys.behind {
		return c.keys.scripts
	}
	c.keys.behind = false
	for _, k := range c.keys.keys {
		if k.derived == k.watched {
			continue
		}
		derive := func(path bitcoin.Path) {
			if d, err := k.root.Derive(path); err == nil { // an index without a key has no address either
				c.keys.scripts[string(d.Script)] = watch{k.id, path}
			}
		}
		derive(treasury.PoolPath)
		for _, branch := range []bitcoin.Branch{bitcoin.Receive, bitcoin.Change} {
			for ; k.derived[branch] < k.watched[branch]; k.derived[branch]++ {
				derive(bitcoin.Path{Branch: branch, Index: k.derived[branch]})
			}
		}
	}
	return c.keys.scripts
}

// owner is the ledger's question: whose output is this? Outputs without value are
// ignored: anyone can create them, and we cannot spend them.
func (c *Core) owner(o *wire.TxOut) (id [32]byte, path bitcoin.Path, ours bool) {
	w, ok := c.scripts()[string(o.PkScript)]
	return w.key, w.path, ok && o.Value > 0
}

func (c *Core) keyRecord(k *key) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(keyVersion)
		f.Fixed(k.ceremony[:], k.threshPK[:])
		codec.Int(f, 4, &k.paid[bitcoin.Receive], &k.paid[bitcoin.Change], &k.addresses.total, &k.watchBelow)
		f.Bool(&k.verification.done)
		f.Fixed(k.verification.sig[:])
		c.formEra(f, &k.signer)
		codec.Items(f, &k.addresses.free, func(index *uint32) { codec.Int(f, 4, index) })
	}
}

func (c *Core) saveKey(out *Effects, k *key) { c.save(out, "a/"+k.id.String(), c.keyRecord(k)) }

func (c *Core) loadKey(id KeyID, raw []byte) error {
	k := &key{id: id}
	if !codec.Read(raw, c.keyRecord(k)) {
		return errRecord
	}
	if c.cfg.Restored {
		k.addresses.free = nil // this member may have handed them out meanwhile
	}
	k.addresses.wanted = k.addresses.total
	if err := c.register(k); err != nil {
		return err
	}
	c.watchAhead(k)
	return nil
}

func (c *Core) saveCeremony(out *Effects, id [32]byte, p *ceremony) {
	c.save(out, ceremonyKey(id), c.ceremonyRecord(p))
}

func (c *Core) ceremonyRecord(p *ceremony) func(*codec.Codec) {
	return func(f *codec.Codec) {
		f.Const(recordVersion)
		c.formMember(f, &p.era, &p.proposer)
		codec.Int(f, 4, &p.since)
		p.form(f)
	}
}

func ceremonyKey(id [32]byte) string { return "p/" + hex.EncodeToString(id[:]) }

// KeyView describes a key, or a key generation, to the operator.
type KeyView struct {
	ID         KeyID // zero until the key was active
	Ceremony   [32]byte
	Label      string
	Suite      dkg.Suite
	T, N       int
	Phase      string
	Waiting    []protocols.NodeID
	Acks       int
	PublicKey  []byte      // of a Bitcoin key: compressed, untweaked
	Root       bitcoin.Key // of which the addresses of a Bitcoin key are children
	Xpub       string
	Descriptor string
	// Verification is the members' signature of the key's verification message;
	// zero while there is none.
	Verification [64]byte
	Issued       uint32 // addresses this member gave out
	Range        uint32 // one above the highest receive address that any member gave out, or that was paid
	Balance      bitcoin.Sat
	Pending      bitcoin.Sat // part of it that payments under way spend
}

// Keys lists keys and ceremonies, by label, except keys made for an epoch that
// started with a different key.
func (c *Core) Keys() []KeyView {
	var out []KeyView
	for _, s := range c.sessions() {
		if s.Phase == dkg.PhaseFailed && !s.Final {
			continue // the next attempt is listed, or the one that made the key
		}
		v := KeyView{Ceremony: s.CeremonyID, Label: s.Label, T: s.T, N: len(s.Members), Phase: s.Phase.String(), Waiting: s.Waiting}
		if p := c.keys.proposals[s.CeremonyID]; p != nil {
			v.Suite = p.Suite
		}
		if s.Phase >= dkg.PhaseCertifying && s.Phase != dkg.PhaseFailed {
			v.Acks = v.N - len(s.Waiting)
		}
		k := c.keys.keys[KeyID(s.SessionID)]
		if k == nil {
			if s.Phase == dkg.PhaseComplete {
				v.Phase = PhaseVerifying // soon: this member still computes it
			}
			out = append(out, v)
			continue
		}
		v.ID, v.PublicKey = k.id, k.publicKey()
		if k.public != nil {
			out = append(out, v)
			continue
		}
		if k.era.making != nil && c.acting.state != nil && k.era.number <= c.acting.number {
			continue
		}
		if k.active && !k.verification.done {
			v.Phase = PhaseVerifying
		}
		v.Verification, v.Issued = k.verification.sig, uint32(len(k.addresses.issued))
		if k.era.making == nil {
			v.Root, v.Xpub, v.Descriptor = k.root, k.root.Xpub(), k.root.Descriptor()
			v.Range = max(k.paid[bitcoin.Receive], k.given[bitcoin.Receive])
		}
		for _, coin := range c.tip().Coins() {
			if coin.Key != k.id || coin.Path == treasury.PoolPath { // which belongs to miners
				continue
			}
			v.Balance += coin.Amount
			if c.spending(coin.OutPoint) != nil {
				v.Pending += coin.Amount
			}
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b KeyView) int {
		return cmp.Or(cmp.Compare(a.Label, b.Label), slices.Compare(a.Ceremony[:], b.Ceremony[:]))
	})
	return out
}

// OldestBirth is the height up to which no key of this member, finished or in the
// making, can have coins. It is false if there is none.
func (c *Core) OldestBirth() (oldest bitcoin.Height, ok bool) {
	see := func(ceremony [32]byte) {
		if p := c.keys.proposals[ceremony]; p != nil && p.Suite == dkg.Bitcoin && (!ok || c.unpaidAt(p.since) < oldest) {
			oldest, ok = c.unpaidAt(p.since), true
		}
	}
	for _, s := range c.sessions() {
		if s.Phase != dkg.PhaseFailed {
			see(s.CeremonyID)
		}
	}
	for _, k := range c.keys.keys { // after a restart an epoch has no sessions until the chain shows it
		see(k.ceremony)
	}
	return oldest, ok
}

// Founded returns the Unix time of the newest card of the charter, before which nobody paid this
// federation. It returns 0 if the operator names a height instead.
func (c *Core) Founded() (at uint64) {
	if c.cfg.ScanFrom != 0 {
		return 0
	}
	for _, card := range c.cfg.Charter.Cards {
		at = max(at, card.Issued)
	}
	return at
}

// active returns a key with which this member can sign, or nil.
func (k *keyring) active(id KeyID) *key {
	if found := k.keys[id]; found != nil && found.active {
		return found
	}
	return nil
}

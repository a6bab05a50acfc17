package federation

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// Effects of the Core.
type Effects = protocols.Effects[Decision]

// Config of a Core. All fields are required unless they say otherwise.
type Config struct {
	Charter *membership.Charter
	Self    protocols.NodeID
	// HostKey returns this member's host key with that number: 0 is the card's, and
	// each epoch takes the next one. It signs broadcasts, and its secret decrypts key
	// shares. An error means that it was erased.
	HostKey func(number uint32) (*memberkey.HostKey, error)
	Policy  policy.Config // this member's own rules
	Rand    io.Reader     // cryptographically secure
	// Gap is the number of addresses that every member watches beyond those that were given out or paid. 0 means 20,
	// the usual gap limit of wallets.
	Gap int
	// ScanFrom makes a member look for coins from that height on, whenever it
	// hears of a key. It is for one that lost its database, and does not want to take
	// the proposers' word for when its keys were made; 0 otherwise.
	ScanFrom bitcoin.Height
	// Restored is set when the operator restored an older database. Such a member votes in the log only after it has
	// caught up with the others, and consents only as it did there, see restored.go.
	Restored bool
	// Release is the newest release of the log's rules that this member folds; 0 means the
	// newest there is.
	Release uint8
	// Silence is the time that key generation waits for a member before this one accuses it. 0 means
	// dkg.DefaultSilence.
	Silence protocols.Time
	// MinSpare is the number of members beyond the threshold that must share a key which this member proposes.
	// Exclusion stops there: with 0 the federation may end up with a key for which nobody may be lost.
	MinSpare int
	// NoExclusion has the keys this member proposes wait for people instead.
	NoExclusion bool
	// Addresses remembers derived addresses for several Cores of one goroutine,
	// as in a simulator. nil: each derives its own.
	Addresses *bitcoin.Cache
	// Version is this program's version, sent to the other members in HELLO.
	Version string
	// Overlay lets this member reach others over others, and forward for them. nil: it
	// speaks only with those with whom there is a connection.
	Overlay *Overlay

	// The rest matters only if the charter has terms.

	// Refund is the scriptPubKey to which this founder moves its bond when it has left.
	// Applicants gave it in their application.
	Refund []byte
	// Bond is the value of this founder's bond; 0 means the least that terms allow.
	Bond bitcoin.Sat
	// Admit judges applications, and wishes to renew the epoch. nil: people vote.
	Admit func(*membership.Proposal) membership.Verdict
	// Start is the epoch with which a Core without records begins, verified by the
	// driver (epoch.Verify). nil: the founding. A node that is not in it is an applicant, and
	// waits for its members to let it make the next key with them.
	Start *epoch.State
	// Past are the epochs before Start, if the driver knows them. Coins may still come to addresses of the last ones.
	Past []epoch.Confirmed
	// StartHeight is the block with the transaction of Start; 0 makes finding its
	// outputs slow.
	StartHeight bitcoin.Height
}

// ErrConfig reports a Config that cannot work.
var ErrConfig = errors.New("invalid configuration of the federation core")

// ErrRecords reports records that this version cannot read. Another one wrote them, or they are damaged.
var ErrRecords = errors.New("this version of frostfed cannot read the database")

// Core is the whole of a member but its shell. It is not safe for concurrent use.
type Core struct {
	cfg     Config
	id      membership.FederationID
	network bitcoin.Network

	eras     []*era             // those that are open, in order of opening
	acting   *era               // whose members and keys commands mean
	contacts []protocols.NodeID // members of all eras but this one, those of the newest first
	acked    *acked.Machine

	queue []occurrence // what happened and was not taken up yet

	ledger *ledger.Ledger
	keys   keyring
	peers  map[protocols.NodeID]*peerState
	proofs proofBook
	bonded *bonded // nil in a federation without terms

	payloads     map[[32]byte]*payload           // payout lists and transactions, by their ID
	wishes       map[treasury.PayloadID]*wish    // what this member judges
	paid         map[treasury.DebtID]*paidDebt   // for ever
	rewards      map[wire.OutPoint]*reward       // coins of a mining pool whose owners the log does not know
	wills        map[wire.OutPoint]*will         // last wills of the others
	certificates map[RequestID]*pool.Certificate // of the pool's address; Sig is zero until they are signed
	statement    *statement                      // about balances, that this member approves; nil: none
	miners       map[string]MinerPayments        // payments of paydays, by script
	sheet        balanceSheet
	planned      plannedPayday
	unpayable    map[wire.OutPoint]Unpayable    // by coin of the pool
	orphans      map[wire.OutPoint]PoolCoin     // rewards whose block left the chain
	fees         map[chainhash.Hash]bitcoin.Sat // of settled paydays that this member saw
	messages     map[RequestID]*message         // to be signed
	nextWish     uint64
	questions    questions // to the operator's command
	window       policy.Window
	feeRate      bitcoin.SatPerKWU // estimate of this member's node; 0: none

	chainReady bool           // the backend says it is in sync
	inStep     bool           // it was, since this process began
	rereadTo   bitcoin.Height // up to there blocks are read again; 0: none are
	told       ledger.BlockID // tip of the last HELLO to all
	helloAt    protocols.Time // when the next HELLO to all may go out
	measureAt  protocols.Time // when round-trip times of neighbours are looked at next

	checks int // signatures of members that were checked so far, see price.go
}

// Restore starts a member from its records, in order of their keys. The effects
// repeat what may not have been heard. Errors are ErrConfig and ErrRecords.
func Restore(now protocols.Time, cfg Config, records []protocols.Record) (*Core, Effects, error) {
	c, err := newCore(cfg)
	if err != nil {
		return nil, Effects{}, err
	}
	parts := make(map[string][]protocols.Record)
	for _, r := range records {
		prefix, key, ok := strings.Cut(r.Key, "/")
		if !ok {
			return nil, Effects{}, fmt.Errorf("%w: record %q has no owner", ErrRecords, r.Key)
		}
		parts[prefix] = append(parts[prefix], protocols.Record{Key: key, Value: r.Value})
	}
	if err := c.restoreOwn(parts[ownPrefix]); err != nil {
		return nil, Effects{}, fmt.Errorf("%w: %w", ErrRecords, err)
	}
	var out Effects
	if cfg.Restored {
		c.suspendWishes(&out)
	}
	if err := c.startMachines(now, &out, parts); err != nil {
		if !errors.Is(err, ErrConfig) {
			err = fmt.Errorf("%w: %w", ErrRecords, err)
		}
		return nil, Effects{}, err
	}
	return c, out, nil
}

func newCore(cfg Config) (*Core, error) {
	if cfg.Charter == nil || cfg.HostKey == nil || cfg.Rand == nil {
		return nil, fmt.Errorf("%w: charter, host keys and randomness are required", ErrConfig)
	}
	network, err := bitcoin.ParseNetwork(cfg.Charter.Network)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	cfg.Gap = cmp.Or(cfg.Gap, 20)
	c := &Core{
		cfg: cfg, id: cfg.Charter.ID(), network: network,
		keys: newKeyring(), proofs: make(proofBook), peers: make(map[protocols.NodeID]*peerState),
		payloads: make(map[[32]byte]*payload), wishes: make(map[treasury.PayloadID]*wish), paid: make(map[treasury.DebtID]*paidDebt),
		rewards: make(map[wire.OutPoint]*reward), wills: make(map[wire.OutPoint]*will), certificates: make(map[RequestID]*pool.Certificate), unpayable: make(map[wire.OutPoint]Unpayable), orphans: make(map[wire.OutPoint]PoolCoin), miners: make(map[string]MinerPayments), fees: make(map[chainhash.Hash]bitcoin.Sat),
		messages:  make(map[RequestID]*message),
		questions: questions{running: make(map[RequestID]bool), last: make(map[protocols.NodeID]uint64), wake: protocols.Never},
	}
	c.ledger = ledger.New(c.owner, c.needs)
	if cfg.Charter.Terms != nil {
		c.bonded = newBonded(c) // which era there is depends on the records
		return c, nil
	}
	c.acting = newEra(0, evidence.CharterScope(cfg.Charter), cfg.Charter.Threshold, cfg.Self)
	if c.acting.index < 0 {
		return nil, fmt.Errorf("%w: this member is not in the charter", ErrConfig)
	}
	if err := c.findHost(c.acting); err != nil {
		return nil, err
	}
	c.eras = []*era{c.acting}
	c.meet()
	return c, nil
}

// Prefixes of the records of each part.
const (
	echoPrefix = "e"
	dkgPrefix  = "d"
	signPrefix = "s"
	ownPrefix  = "f"
)

func (c *Core) startMachines(now protocols.Time, out *Effects, records map[string][]protocols.Record) error {
	resume := func() {}
	if c.bonded != nil {
		var err error
		if resume, err = c.bonded.startBonded(now, out, records[memberPrefix]); err != nil {
			return err
		}
		c.bonded.link()
		if c.acting == nil {
			c.acting = c.eras[len(c.eras)-1]
		}
		c.meet()
	}
	var err error
	if c.acked, err = acked.New(acked.Config{Self: c.cfg.Self, Peers: c.contacts, Boot: c.boot()}); err != nil {
		return err
	}
	for _, e := range slices.Clone(c.eras) {
		if err := c.begin(now, out, e, records); err != nil {
			return err
		}
	}
	resume()
	c.look() // the chain view is what it was
	c.run(now, out)
	c.tellContacts(out)
	return nil
}

// Step takes a frame that p2p received from a peer on a protocol.
func (c *Core) Step(now protocols.Time, from protocols.NodeID, protocol protocols.Protocol, frame []byte) (out Effects) {
	if c.bonded != nil && c.peers[from] == nil {
		return out // a member of an epoch that is not yet or no longer known here
	}
	if protocol == protocols.Overlay {
		roster := overlay.Roster(frame)
		if e := protocols.Find(c.roads(), func(e *era) bool { return string(e.tag[:]) == string(roster) }); e != nil {
			c.fromOverlay(&out, e, e.road.overlay.Step(now, from, frame))
		}
	} else {
		c.arrived(now, &out, from, protocol, frame)
	}
	c.run(now, &out)
	return out
}

// arrived takes a frame of acked, whichever way it came.
func (c *Core) arrived(now protocols.Time, out *Effects, from protocols.NodeID, protocol protocols.Protocol, frame []byte) {
	p := c.peers[from]
	if p != nil {
		p.lastSeen = now
		p.heardAt = c.height()
		if p.waits(now, protocol) {
			return
		}
	}
	c.fine(now, out, protocol, func() { c.fromAcked(now, out, c.acked.Step(now, from, protocol, frame)) })
}

// Tick runs everything that is due and releases queued messages. The driver calls it after each batch of inputs, and at
// Deadline.
func (c *Core) Tick(now protocols.Time) (out Effects) {
	c.tellTip(now)
	if now >= c.questions.wake {
		c.askCommand(now, &out)
	}
	for e := range c.live() {
		c.fromEcho(now, &out, e, e.echo.Tick(now))
		c.fromDKG(now, &out, e, e.dkg.Tick(now))
		c.fromSign(now, &out, e, e.sign.Tick(now))
		if e.log != nil {
			c.fine(now, &out, protocols.Log, func() { e.log.tick(now, &out) }) // votes are checked when a quorum needs them
		}
	}
	c.tickRoads(now, &out)
	c.run(now, &out)
	c.fromAcked(now, &out, c.acked.Tick(now)) // last: it transmits what the others said
	c.run(now, &out)
	return out
}

// Deadline returns the time at which Tick must be called next.
func (c *Core) Deadline() protocols.Time {
	if len(c.queue) > 0 { // a command of the operator had consequences
		return 0
	}
	next := min(c.acked.Deadline(), c.questions.wake)
	for _, e := range c.roads() {
		next = min(next, e.road.sealed.Deadline(), e.road.overlay.Deadline(), c.measureAt)
	}
	for e := range c.live() {
		next = min(next, e.echo.Deadline(), e.dkg.Deadline(), e.sign.Deadline())
		if e.log != nil {
			next = min(next, e.log.deadline())
		}
	}
	if c.tip().BlockID != c.told {
		next = min(next, c.helloAt)
	}
	return next
}

// Done takes the result of a Job.
func (c *Core) Done(now protocols.Time, job string, result any) (out Effects) {
	prefix, id, _ := strings.Cut(job, "/")
	for e := range c.live() {
		switch prefix {
		case e.prefix(dkgPrefix):
			c.fine(now, &out, protocols.Echo, func() { c.fromDKG(now, &out, e, e.dkg.Done(now, id, result)) })
		case e.prefix(signPrefix):
			c.fine(now, &out, protocols.Sign, func() { c.fromSign(now, &out, e, e.sign.Done(now, id, result)) })
		}
	}
	c.run(now, &out)
	return out
}

// PeerUp is called when a member is connected: from now on frames reach it.
func (c *Core) PeerUp(now protocols.Time, id protocols.NodeID) Effects {
	return c.connected(now, id, true)
}

// PeerDown is called when the connection to a member is lost.
func (c *Core) PeerDown(now protocols.Time, id protocols.NodeID) Effects {
	return c.connected(now, id, false)
}

func (c *Core) connected(now protocols.Time, id protocols.NodeID, up bool) (out Effects) {
	p := c.peers[id]
	if p == nil || p.direct == up {
		return out
	}
	if p.direct = up; up {
		p.lastSeen = now
	}
	for _, e := range c.roads() {
		if e.scope.Index(id) >= 0 {
			c.fromOverlay(&out, e, e.road.overlay.Link(now, id, up, 0))
		}
	}
	c.reachable(now, &out, id, true)
	c.run(now, &out)
	return out
}

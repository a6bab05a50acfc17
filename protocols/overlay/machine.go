package overlay

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Errors of New and Restore: mistakes of the caller, and records that are not ours.
var (
	ErrConfig = errors.New("invalid configuration")
	ErrRecord = errors.New("damaged record")
)

// Faults a member can commit. Those of a neighbour are what an honest one never hands
// over; they are seen here only and convince nobody else.
const (
	FaultNotMember = "not_member"        // a frame from someone who is not in the roster
	FaultMalformed = "malformed_frame"   // the neighbour: a frame that does not decode
	FaultMisrouted = "misrouted_frame"   // the neighbour: a frame that should not be here
	FaultSignature = "overlay_bad_frame" // the neighbour: a frame its source did not sign
	FaultLinkState = "bad_link_state"    // the source: a link state of no form
)

// Member is one of the roster.
type Member struct {
	ID       protocols.NodeID
	Identity [32]byte // Ed25519 public key, from its card: signs frames
}

// Config of a Machine. All fields are required unless they say otherwise.
type Config struct {
	// Context is a hash of federation, epoch and roster; Epoch the number of that.
	// Frames of another context are dropped.
	Context [32]byte
	Epoch   uint32
	// Members in the order of the roster; Self is among them.
	Members []Member
	Self    protocols.NodeID
	// Sign makes an Ed25519 signature by this member's identity key.
	Sign func(preimage []byte) [64]byte
	// Key is told to all members: the overlay key of this one. May be zero.
	Key [32]byte
	// Faulty is the number of malicious members that frames must get past: they take one more disjoint routes than
	// that. 0: the f of package protocols for this many members.
	Faulty int
}

// maxDisjoint bounds the routes taken at once; beyond it, flooding costs no more.
const maxDisjoint = 4

func (c *Config) disjoint() int { return min(max(c.Faulty+1, 2), maxDisjoint) }

// Event is a Delivered, Rebooted, Reach or Announced.
type Event interface{ event() }

// Delivered is a body that From sent to this member; its signature was verified. It
// may come more than once, on several routes. Body belongs to the receiver.
type Delivered struct {
	From protocols.NodeID
	Body []byte
}

// Rebooted reports that this member's records are older than its messages: another member holds a link state of a later
// boot, signed by this one. It continues as Boot, which is later still.
type Rebooted struct{ Boot uint64 }

// Reach reports that a member can be reached over links that both their ends claim, or no longer can. It is reliable if
// honest members connect the two, once their link states have arrived; liars can make it report a member that cannot be
// reached.
type Reach struct {
	Member protocols.NodeID
	Up     bool
}

// Announced is the Config.Key of a member, if it is new. The member signed it with its
// identity key, so nobody on the way could give another.
type Announced struct {
	Member protocols.NodeID
	Key    [32]byte
}

func (Announced) event() {}
func (Delivered) event() {}
func (Rebooted) event()  {}
func (Reach) event()     {}

// Effects of this machine. Work is always empty.
type Effects = protocols.Effects[Event]

// Machine forwards. It is not safe for concurrent use.
type Machine struct {
	cfg     Config
	members []Member
	index   map[protocols.NodeID]uint16
	self    uint16
	roster  [rosterSize]byte

	boot, seq  uint64
	neighbours []neighbour
	sources    []source
	paths      []paths
	version    uint64 // of the graph; grows with each change
	ownVersion uint64 // of our own links

	known        graph
	knownVersion uint64

	linkDue, linkSent, linkWait protocols.Time

	node    protocols.Bucket
	turn    int // whose queue is served next
	waiting int // frames in queues
	now     protocols.Time
	stats   Stats
}

// One record, "boot": version u8=1 | boot u64 of the last run.
const (
	bootKey       = "boot"
	recordVersion = 1
)

func bootRecord(boot uint64) protocols.Record {
	return protocols.Record{Key: bootKey, Value: binary.BigEndian.AppendUint64([]byte{recordVersion}, boot)}
}

// restoreBoot returns the boot of the last run, 0 if there was none.
func restoreBoot(records []protocols.Record) (uint64, error) {
	var boot uint64
	for _, r := range records {
		if r.Key != bootKey || len(r.Value) != 1+8 || r.Value[0] != recordVersion {
			return 0, fmt.Errorf("%w: %q", ErrRecord, r.Key)
		}
		if boot = binary.BigEndian.Uint64(r.Value[1:]); boot == 0 || boot >= maxSeq-1 {
			return 0, fmt.Errorf("%w: boot %d", ErrRecord, boot)
		}
	}
	return boot, nil
}

// CheckRecords returns the error that Restore would return for these records, which wraps ErrRecord.
func CheckRecords(records []protocols.Record) error {
	_, err := restoreBoot(records)
	return err
}

// New starts a member that has no records yet.
func New(cfg Config) (*Machine, Effects, error) { return Restore(cfg, nil) }

// Restore starts a member from its records. The effects hold its new boot, which must
// be durable before the first frame leaves.
func Restore(cfg Config, records []protocols.Record) (*Machine, Effects, error) {
	var e Effects
	n := len(cfg.Members)
	if cfg.Sign == nil || n < 2 || n > protocols.MaxRoster || cfg.Faulty < 0 {
		return nil, e, fmt.Errorf("overlay: %w: a signer and 2 to %d members are required",
			ErrConfig, protocols.MaxRoster)
	}
	cfg.Faulty = cmp.Or(cfg.Faulty, protocols.MaxFaulty(n))
	m := &Machine{cfg: cfg, members: slices.Clone(cfg.Members), index: make(map[protocols.NodeID]uint16, n),
		roster: [rosterSize]byte(cfg.Context[:]), neighbours: make([]neighbour, n), sources: make([]source, n),
		paths: make([]paths, n), known: make(graph, n), knownVersion: 1, version: 1, ownVersion: 1, linkDue: protocols.Never, linkSent: -linkStateMin, linkWait: linkStateMin,
		node: protocols.Bucket{Rate: nodeRate, Burst: nodeBurst}}
	for i, member := range m.members {
		if _, twice := m.index[member.ID]; twice {
			return nil, e, fmt.Errorf("overlay: %w: a member is listed twice", ErrConfig)
		}
		m.index[member.ID] = uint16(i)
		m.neighbours[i].bucket = protocols.Bucket{Rate: neighbourRate * int64(n), Burst: neighbourBurst * int64(n)}
		m.neighbours[i].links = protocols.Bucket{Rate: neighbourLinksRate * int64(n), Burst: neighbourLinksBurst * int64(n)}
		m.sources[i].bucket = protocols.Bucket{Rate: sourceRate, Burst: sourceBurst}
		m.sources[i].linkTokens = protocols.Bucket{Rate: 1000, Burst: linkStateBurst * linkStateEvery}
		m.paths[i] = paths{last: -1, floodedAt: -answerFor, answeredAt: -answerEvery}
	}
	self, ok := m.index[cfg.Self]
	if !ok {
		return nil, e, fmt.Errorf("overlay: %w: this member is not in the roster", ErrConfig)
	}
	m.self = self
	last, err := restoreBoot(records)
	if err != nil {
		return nil, e, fmt.Errorf("overlay: %w", err)
	}
	m.setBoot(last+1, &e)
	return m, e, nil
}

func (m *Machine) setBoot(boot uint64, e *Effects) {
	m.boot, m.seq = boot, 0
	e.Persist = append(e.Persist, bootRecord(boot))
}

// Boot returns the number of this run, by which others can order this member's messages.
func (m *Machine) Boot() uint64 { return m.boot }

// sign completes a frame of ours with the next number.
func (m *Machine) sign(f frame) []byte {
	m.seq++
	f.epoch, f.roster, f.src, f.boot, f.seq = m.cfg.Epoch, m.roster, m.self, m.boot, m.seq
	raw := f.encode()
	signature := m.cfg.Sign(preimage(raw))
	return append(raw, signature[:]...)
}

// Originate sends a body of 1 to MaxBody bytes to a member. try climbs the ladder: 0
// takes the best route, 1 all disjoint ones, 2 and more flood, as does whatever has
// no route, and an answer to a member that floods. Another size or member is a bug of
// the caller: Originate panics.
func (m *Machine) Originate(now protocols.Time, to protocols.NodeID, body []byte, try int) Effects {
	m.now = now
	var e Effects
	at, ok := m.index[to]
	if !ok || at == m.self || len(body) == 0 || len(body) > MaxBody {
		panic(fmt.Sprintf("overlay: body of %d bytes to %q", len(body), to))
	}
	p := m.routesTo(at)
	if try < 2 && now < p.floodedAt+answerFor && now >= p.answeredAt+answerEvery {
		// The member floods, so what we answered by a route did not get there. Nobody
		// acknowledges an answer: without this it would take the same route for ever.
		try, p.answeredAt = 2, now
	}
	if try == 0 {
		p.tried = p.tried[:0]
	}
	switch {
	case try >= 2 || len(p.routes) == 0 && (try > 0 || now >= p.heardAt+heardFor || p.heard == nil):
		m.stats.Floods++
		p.try(m.upBut(at))
		m.enqueue(m.self, m.sign(frame{kind: kindFlood, dst: at, body: body}), m.upBut(m.self)...)
	case try == 1:
		for _, route := range p.routes {
			m.along(at, route, body)
		}
	case len(p.routes) == 0:
		m.along(at, p.heard, body)
	default:
		if best := p.best(); best != p.last {
			p.last, p.since = best, now
		}
		m.along(at, p.routes[p.last], body)
	}
	m.drain(now, &e)
	return e
}

// Unanswered is called when a member did not acknowledge a message in time. The route that was taken alone comes after
// the others for a while. Only the caller that waits for an acknowledgement knows this: a first message of a handshake, say, is not
// an attempt that failed, though it climbs the ladder too.
func (m *Machine) Unanswered(now protocols.Time, id protocols.NodeID) {
	m.now = now
	if at, ok := m.index[id]; ok && at != m.self {
		m.routesTo(at).fail(now)
	}
}

// heardFor is the time during which an answer may take the route of a received frame, if the link states do not give
// one yet.
const heardFor = 10_000

// A member that floods is answered by floods for answerFor, but not more often than
// each answerEvery: else it could have us spend the budget that we share among all.
const (
	answerFor   = 2_000
	answerEvery = 250
)

func (m *Machine) along(to uint16, route []uint16, body []byte) {
	m.stats.Routed++
	m.paths[to].try(route[1 : len(route)-1])
	m.enqueue(m.self, m.sign(frame{kind: kindRouted, dst: to, route: route, body: body}), route[1])
}

// Tick sends link states and what waited for budget.
func (m *Machine) Tick(now protocols.Time) Effects {
	m.now = now
	var e Effects
	m.expire(now)
	for i := range m.neighbours {
		m.introduce(now, uint16(i))
		m.learn(now, uint16(i), &e)
	}
	if now >= m.linkDue {
		m.tellLinks(now)
	}
	m.drain(now, &e)
	m.tellReach(&e)
	return e
}

// Deadline returns the time at which Tick must be called next.
func (m *Machine) Deadline() protocols.Time {
	d := m.linkDue
	for i := range m.sources {
		s := &m.sources[i]
		if s.linkFrame != nil && uint16(i) != m.self {
			d = min(d, s.linkAt+linkStateExpiry)
		}
		if s.linkNews != nil {
			d = min(d, s.linkTokens.When(linkStateEvery))
		}
	}
	for _, n := range m.neighbours {
		if n.up && n.tell {
			d = min(d, n.tellFrom)
		}
	}
	if m.waiting > 0 {
		d = min(d, m.node.When(1))
	}
	return d
}

package overlay

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// Errors from Restore wrap ErrConfig if the Config is invalid, or ErrRecord if a record can't be parsed.
var (
	ErrConfig = errors.New("invalid configuration")
	ErrRecord = errors.New("corrupt record")
)

// Fault kinds reported by the machine. A neighbor is only blamed for frames that an honest member would never forward.
// Since only the receiver observes these faults, they can't be proved to other members.
const (
	FaultNotMember = "not_member"        // the frame came from a peer that isn't in the roster
	FaultMalformed = "malformed_frame"   // the neighbor sent a frame that can't be decoded
	FaultMisrouted = "misrouted_frame"   // the neighbor sent a frame that didn't follow its route
	FaultSignature = "overlay_bad_frame" // the neighbor sent a frame with a bad signature
	FaultLinkState = "bad_link_state"    // the source signed a malformed link state
)

// A Member is a roster entry.
type Member struct {
	ID       protocols.NodeID
	Identity [32]byte // Ed25519 public key from the member's card, used to verify its frames
}

// Config configures a Machine. Fields are required unless marked optional.
type Config struct {
	// Context is a hash of the federation and the roster. Frames with a different context are dropped.
	Context [32]byte
	// Members is the roster, in order. It must contain Self.
	Members []Member
	Self    protocols.NodeID
	// Sign returns an Ed25519 signature made with this member's identity key.
	Sign func(preimage []byte) [64]byte
	// Faulty is the number of Byzantine members that routing must tolerate. A retry uses up to Faulty+1 disjoint
	// routes. Faulty is optional, and defaults to protocols.MaxFaulty for the size of the roster.
	Faulty int
	// MinIncarnation is optional. Passing the date keeps a restored member from reusing an incarnation.
	MinIncarnation uint64
}

// An Event is a Delivered, Salvaged, IncarnationRaised or Reach.
type Event interface{ event() }

// Delivered carries a body that From sent to this member. The signature has been verified. The same body may be
// delivered more than once if it was sent over several routes. The caller owns Body.
type Delivered struct {
	From protocols.NodeID
	Body []byte
}

// IncarnationRaised reports that this member was restored from old records: another member has a frame that we signed
// but don't remember sending. The machine continues with Incarnation, which is later than that frame's.
type IncarnationRaised struct{ Incarnation uint64 }

// Reach reports that a member has become reachable or unreachable, considering only links claimed by both ends. If
// there's a path of honest members to it, it's reported as up once their link states arrive. The converse doesn't hold:
// Byzantine members can make an unreachable member appear to be up.
type Reach struct {
	Member protocols.NodeID
	Up     bool
}

func (Delivered) event()         {}
func (IncarnationRaised) event() {}
func (Reach) event()             {}

// Effects is the output of a Machine. Work is always empty.
type Effects = protocols.Effects[Event]

// A Machine originates, forwards and delivers frames for one member. It is not safe for concurrent use.
type Machine struct {
	cfg     Config
	members []Member
	index   map[protocols.NodeID]uint16 // each member's roster index
	self    uint16                      // our roster index
	roster  [rosterSize]byte            // prefix of Config.Context included in each frame

	incarnation uint64 // our current incarnation; set and persisted by setIncarnation
	seq         uint64 // sequence number of the last frame we signed in that incarnation

	// Per-member state, by roster index.
	neighbors []neighbor
	sources   []source
	paths     []paths

	version    uint64 // incremented whenever the graph changes
	ownVersion uint64 // incremented whenever our own links change

	reached        []bool // reachability of each member, as last reported
	reachedVersion uint64 // version that reached was computed from

	// Schedule for our own link states, maintained by Link and floodLinks.
	linkDue  protocols.Time // when to send the next one
	linkSent protocols.Time // when the last one was sent
	linkWait protocols.Time // interval to wait after the next one

	sourceBudget  fairBudget // keeps us within the budget that forwarders allow us
	copyBudget    fairBudget // limits floods and multi-route sends
	salvageBudget fairBudget // limits salvages

	now   protocols.Time
	stats Stats

	cachedGraph   graph  // last result of buildGraph
	cachedVersion uint64 // version that cachedGraph was built from
}

// The machine persists a single record under the key "boot". It contains the incarnation of the latest run:
//
//	version u8=1 | incarnation u64
const (
	incarnationKey = "boot"
	recordVersion  = 1
)

func incarnationRecord(incarnation uint64) protocols.Record {
	return protocols.Record{
		Key:   incarnationKey,
		Value: binary.BigEndian.AppendUint64([]byte{recordVersion}, incarnation),
	}
}

// restoreIncarnation returns the previous run's incarnation, or 0 if this is the first run.
func restoreIncarnation(records []protocols.Record) (uint64, error) {
	var incarnation uint64
	for _, r := range records {
		if r.Key != incarnationKey || len(r.Value) != 1+8 || r.Value[0] != recordVersion {
			return 0, fmt.Errorf("%w: %q", ErrRecord, r.Key)
		}
		incarnation = binary.BigEndian.Uint64(r.Value[1:])
		if incarnation == 0 || incarnation >= maxSeq-1 {
			return 0, fmt.Errorf("%w: incarnation %d", ErrRecord, incarnation)
		}
	}
	return incarnation, nil
}

// CheckRecords validates records the same way Restore does. Errors wrap [ErrRecord].
func CheckRecords(records []protocols.Record) error {
	_, err := restoreIncarnation(records)
	return err
}

// Restore creates a Machine from a member's records. The returned effects include its new incarnation, which must be
// durable before the first frame is sent. Errors wrap [ErrConfig] or [ErrRecord].
func Restore(cfg Config, records []protocols.Record) (*Machine, Effects, error) {
	var e Effects
	n := len(cfg.Members)
	if cfg.Sign == nil || n < 2 || n > protocols.MaxRoster || cfg.Faulty < 0 {
		return nil, e, fmt.Errorf("overlay: %w: need Sign and 2 to %d members",
			ErrConfig, protocols.MaxRoster)
	}

	cfg.Faulty = cmp.Or(cfg.Faulty, protocols.MaxFaulty(n))
	m := &Machine{
		cfg:            cfg,
		members:        slices.Clone(cfg.Members),
		index:          make(map[protocols.NodeID]uint16, n),
		roster:         [rosterSize]byte(cfg.Context[:]),
		neighbors:      make([]neighbor, n),
		sources:        make([]source, n),
		paths:          make([]paths, n),
		version:        1,
		ownVersion:     1,
		reached:        make([]bool, n),
		reachedVersion: 1,
		linkDue:        protocols.Never,
		linkSent:       -linkStateMin,
		linkWait:       linkStateMin,

		// Other members also count our copies against our source budget, so sourceBudget leaves room for them. Any one
		// forwarder or destination sees at most half of the bytes that we charge to copyBudget.
		sourceBudget:  newFairBudget(sourceRate-fastCopyRate/2, sourceBurst-copyBurst, n),
		copyBudget:    newFairBudget(copyRate, copyBurst, n),
		salvageBudget: newFairBudget(salvageRate, salvageBurst, n),
	}

	for i, member := range m.members {
		if _, twice := m.index[member.ID]; twice {
			return nil, e, fmt.Errorf("overlay: %w: duplicate member", ErrConfig)
		}
		m.index[member.ID] = uint16(i)
		m.neighbors[i] = neighbor{
			bucket:   protocols.Bucket{Rate: neighborRate * int64(n), Burst: neighborBurst * int64(n)},
			links:    protocols.Bucket{Rate: neighborLinksRate * int64(n), Burst: neighborLinksBurst * int64(n)},
			remindAt: make(map[uint16]protocols.Time),
		}
		m.sources[i] = source{
			bucket:     protocols.Bucket{Rate: sourceRate, Burst: sourceBurst},
			linkTokens: protocols.Bucket{Rate: 1000, Burst: linkStateBurst * linkStateEvery},
		}
		// These negative times are far enough in the past that no flood looks recent, even if the clock is at 0.
		m.paths[i] = paths{
			last:         noRoute,
			floodedAt:    -floodRepliesFor,
			fullFloodAt:  -floodRepliesFor,
			floodReplyAt: -floodReplyEvery,

			routedSalvages: protocols.Bucket{Rate: 1000, Burst: salvageFrameBurst * routedSalvageEvery},
			floodSalvages:  protocols.Bucket{Rate: 1000, Burst: salvageFrameBurst * floodSalvageEvery},
		}
	}

	self, ok := m.index[cfg.Self]
	if !ok {
		return nil, e, fmt.Errorf("overlay: %w: this member is not in the roster", ErrConfig)
	}
	m.self = self
	m.reached[self] = true

	last, err := restoreIncarnation(records)
	if err != nil {
		return nil, e, fmt.Errorf("overlay: %w", err)
	}
	m.setIncarnation(max(last+1, cfg.MinIncarnation), &e)
	return m, e, nil
}

func (m *Machine) setIncarnation(incarnation uint64, e *Effects) {
	m.incarnation, m.seq = incarnation, 0
	e.Persist = append(e.Persist, incarnationRecord(incarnation))
}

// Incarnation returns the number of the current run, which increases with every start. Peers use it to order this
// member's messages across restarts.
func (m *Machine) Incarnation() uint64 { return m.incarnation }

// sign fills in the header of an outgoing frame, assigns the next sequence number, and returns the signed encoding.
func (m *Machine) sign(f frame) []byte {
	m.seq++
	f.roster = m.roster
	f.src = m.self
	f.incarnation = m.incarnation
	f.seq = m.seq

	raw := f.encode()
	signature := m.cfg.Sign(preimage(raw))
	return append(raw, signature[:]...)
}

// Attempt counts at which Originate escalates. FullFloodAfter is the final step.
const (
	tryBestRoute  = 0
	tryAllRoutes  = 1
	tryShortFlood = 2
)

// FullFloodAfter is the number of attempts before resorting to a full flood, which costs n² frames. It's high enough
// that a crashed member doesn't make everyone else flood: routes to it disappear after linkStateMin (5 s), whereas a
// handshake takes 7 s to reach this attempt.
const FullFloodAfter = 4

// Originate sends body, which must be 1 to MaxBody bytes long, to another member. try is the number of previous
// attempts: 0 uses the best route, 1 uses all disjoint routes, 2 and 3 use a short flood, and anything higher uses a
// full flood. Originate also floods if no route is known, or if the member just sent us a flood. If there isn't enough
// budget for the extra copies, it uses only the next route.
//
// Originate panics if the size is out of range, or if to isn't another member.
func (m *Machine) Originate(now protocols.Time, to protocols.NodeID, body []byte, try int) Effects {
	m.now = now
	var e Effects
	at, ok := m.index[to]
	if !ok || at == m.self || len(body) == 0 || len(body) > MaxBody {
		panic(fmt.Sprintf("overlay: cannot send body of %d bytes to %q", len(body), to))
	}

	p := m.routesTo(at)
	short, full := byte(kindShortFlood), byte(kindFlood)
	isFree := false
	if now < p.floodedAt+floodRepliesFor && now >= p.floodReplyAt+floodReplyEvery {
		// The member is flooding, which means our routed replies didn't get through. Replies aren't acknowledged, so
		// without this rule they'd keep using the same route forever.
		//
		// One small reply per flood is exempt from copyBudget. Otherwise an exchange could only succeed if both members
		// could afford a flood at the same time.
		isFree = p.floodedAt > p.floodReplyAt && len(body) <= maxFreeReply
		if try < tryShortFlood || isFree {
			// Mark the flood as a reply, or the two members would keep answering each other's floods.
			short, full = kindShortReply, kindReply
			try = tryShortFlood
		}
		p.fail(now)
		p.floodReplyAt = now
		if now < p.fullFloodAt+floodRepliesFor {
			try = FullFloodAfter
		}
	}

	// If we don't have a route, a first attempt can reverse the route of a recently received frame. Everything else is
	// flooded. If we can't afford the flood, any attempt falls back on the reversed route below, however old it is.
	mayReverse := try <= tryBestRoute && p.reverse != nil && now < p.reverseAt+reverseFor
	if len(p.routes) == 0 && !mayReverse {
		try = max(try, tryShortFlood)
	}

	size := int64(maxHeader + len(body))
	if try > tryBestRoute && !isFree {
		if !m.chargeCopies(now, at, size, try) {
			p.fail(now) // cycle through the routes one at a time instead
			try = tryBestRoute
		}
	}
	if try == tryBestRoute && len(p.routes) == 0 && p.reverse == nil {
		return e
	}
	if !m.sourceBudget.take(now, at, size, framesPerMessage*size) {
		return e
	}

	switch {
	case try >= tryShortFlood:
		m.stats.Floods++
		f := frame{kind: short, dst: at, body: body}
		if try >= FullFloodAfter {
			f.kind = full // a link to the member may be up but carry nothing, for example if its relay is faulty
		}
		raw := m.sign(f)
		m.send(&e, raw, m.upExcept(m.self)...)
	case try == tryAllRoutes:
		for _, route := range p.routes {
			m.sendAlong(at, route, body, &e)
		}
	default:
		route := p.pickRoute(now)
		m.sendAlong(at, route, body, &e)
	}
	return e
}

// Unanswered must be called when a member fails to acknowledge a message in time. The route last used for a
// single-route send is then demoted for a while. The machine can't infer this from Originate's try parameter, because
// the first message of a handshake also has try > 0 even though nothing has failed.
func (m *Machine) Unanswered(now protocols.Time, id protocols.NodeID) {
	m.now = now
	if at, ok := m.index[id]; ok && at != m.self {
		m.routesTo(at).fail(now)
	}
}

// reverseFor is how long a reply may use the reversed route of a received frame, in milliseconds. This only applies
// while the link states don't provide a route.
const reverseFor = 10_000

// For floodRepliesFor milliseconds after receiving a flood from a member, we flood our replies to it, but at most once
// per floodReplyEvery. This limits how many floods a faulty member can provoke.
const (
	floodRepliesFor = 2_000
	floodReplyEvery = 250
)

// sendAlong signs a routed frame and sends it to the first hop.
func (m *Machine) sendAlong(to uint16, route []uint16, body []byte, e *Effects) {
	m.stats.Routed++
	raw := m.sign(frame{kind: kindRouted, dst: to, route: route, body: body})
	m.send(e, raw, route[1])
}

// send passes a frame to each of the given hops, skipping any that are down.
func (m *Machine) send(e *Effects, raw []byte, hops ...uint16) {
	for _, to := range hops {
		if m.neighbors[to].up {
			e.Send = append(e.Send, protocols.Envelope{To: m.members[to].ID, Protocol: protocols.Overlay, Body: raw})
		}
	}
}

// Tick sends the link states that are due.
func (m *Machine) Tick(now protocols.Time) Effects {
	m.now = now
	var e Effects
	m.expire(now)
	for i := range m.neighbors {
		m.syncLinkStates(now, uint16(i), &e)
		m.applyLinkState(now, uint16(i), &e)
	}
	if now >= m.linkDue {
		m.floodLinks(now, &e)
	}
	m.reportReach(&e)
	return e
}

// Deadline returns the time by which Tick must next be called.
func (m *Machine) Deadline() protocols.Time {
	d := m.linkDue
	for i := range m.sources {
		s := &m.sources[i]
		if s.linkFrame != nil && uint16(i) != m.self {
			d = min(d, s.linkAt+linkStateExpiry)
		}
		if s.pendingLinks != nil {
			d = min(d, s.linkTokens.When(linkStateEvery))
		}
	}
	for _, n := range m.neighbors {
		if n.up && n.syncDue {
			d = min(d, n.syncAt)
		}
	}
	return d
}

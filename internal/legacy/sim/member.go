package sim

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// member is one process after another with one disk: a driver of a core with
// the same duties as the daemon's loop.
type member struct {
	w      *world
	index  int
	cfg    federation.Config // without randomness, which is new for each process
	disk   *disk
	card   *membership.Card
	refund []byte // where a transition pays it back; nil: not computed yet

	secret byte                          // the seed is of these bytes, and one more
	hosts  map[uint32]*memberkey.HostKey // by number; nil: destroyed

	restored bool // its operator put back an older database, and says so at the next start
	decided  bool // its log may have another State than when somebody looked last

	shareless uint32 // it lost its disk, and cannot get its shares of epochs before this one again

	core   *federation.Core           // nil while down
	view   *federation.MembershipView // of core as it is; nil: not asked yet
	boot   int                        // counts processes; events of an older one do nothing
	bootAt int64
	seen   []int // by member: the connection it knows of

	inbox   []input
	waking  bool // an event to handle the inbox is planned
	timer   uint64
	polling bool
	jobs    int // computing

	boundaries int // between effects that it has passed

	faulty bool     // from some time on
	kind   string   // of fault
	kept   [][]byte // frames that it may repeat
	puppet *puppet  // the adversary between the core and the network, if it is faulty and runs
}

// keysOf derives keys from a seed of equal bytes.
func keysOf(secret byte, number uint32) *memberkey.Keys {
	type seed struct {
		secret byte
		number uint32
	}
	if keys, known := derived.Load(seed{secret, number}); known {
		again := *keys.(*memberkey.Keys)
		return &again
	}
	keys, err := memberkey.Derive(bytes.Repeat([]byte{secret + 1}, memberkey.SeedSize), number)
	if err != nil {
		panic(err) // the seed is well-formed
	}
	again := *keys
	derived.Store(seed{secret, number}, &again)
	return keys
}

// derived are the keys that any world has used: all have the same people.
var derived sync.Map

var errErased = errors.New("erased")

func (m *member) hostKey(number uint32) (*memberkey.HostKey, error) {
	key, known := m.hosts[number]
	if !known {
		key = &keysOf(m.secret, number).Host
		m.hosts[number] = key
		m.w.check.guard(m.index, key)
	}
	if key == nil {
		return nil, errErased
	}
	return key, nil
}

type input func(now protocols.Time) federation.Effects

// now is the clock of the process: it begins anew with each.
func (m *member) now() protocols.Time { return protocols.Time(m.w.now-m.bootAt) + 1 }

// start begins a process from the disk.
func (m *member) start() {
	w := m.w
	if m.core != nil || m.kind == "crash" {
		return
	}
	m.boot++
	m.bootAt = w.now
	cfg := m.cfg
	cfg.Rand, cfg.Restored, m.restored = w.randomness(m.index, m.boot), m.restored, false
	if w.epochs != nil && m.disk.forgets {
		w.epochs.begin(m)
		cfg.Start, cfg.StartHeight = m.cfg.Start, m.cfg.StartHeight
	}
	core, effects, err := federation.Restore(m.now(), cfg, m.disk.records.Records())
	if err != nil {
		w.fail("restore", "member %d does not start: %v", m.index, err)
		return
	}
	w.trace.add(w.now, "start %d, process %d, %d records", m.index, m.boot, len(m.disk.records))
	m.core, m.view, m.seen = core, nil, make([]int, len(w.members))
	m.inbox, m.waking, m.polling, m.jobs, m.puppet, m.decided = nil, false, false, 0, nil, true
	if w.epochs != nil {
		w.epochs.finding[m.index] = 0
		w.epochs.check.started(m)
	}
	if m.faulty && !m.forwards() {
		m.puppet = newPuppet(m)
	}
	m.give(func(protocols.Time) federation.Effects { return effects })
	if w.mining != nil {
		for _, block := range core.Unshared() {
			w.mining.ask(m, block.Hash)
		}
	}
	boot := m.boot
	w.after(w.rng.Int64N(w.knobs.NodeLag), func() {
		if m.boot == boot {
			m.give(func(now protocols.Time) federation.Effects { return m.core.ChainReady(now, true) })
			m.poll()
		}
	})
	w.net.refresh()
	w.remind(m)
}

// randomness is the stream of one process. A process that begins again must not
// draw again what the one before drew, nor does it know what that was.
func (w *world) randomness(member, boot int) io.Reader {
	b := binary.BigEndian.AppendUint64([]byte("frostfed/sim/process"), w.seed)
	b = binary.BigEndian.AppendUint32(b, uint32(member))
	return rand.NewChaCha8(sha256.Sum256(binary.BigEndian.AppendUint32(b, uint32(boot))))
}

// stop kills the process; the world may start another one.
func (m *member) stop() {
	if m.core == nil {
		return
	}
	m.w.trace.add(m.w.now, "stop %d", m.index)
	m.core = nil
	m.boot++
	m.inbox = nil
	m.w.net.drop(m.index)
	m.w.net.refresh()
}

// give hands an input to the process. It shares a commit with those that come
// until the process wakes.
func (m *member) give(in input) {
	if m.core == nil {
		return
	}
	m.inbox = append(m.inbox, in)
	if m.waking {
		return
	}
	m.waking = true
	boot := m.boot
	m.w.after(m.w.rng.Int64N(m.w.knobs.Batch+1), func() {
		if m.boot == boot {
			m.wake()
		}
	})
}

// wake is one turn of the loop: inputs, tick, commit, effects.
func (m *member) wake() {
	m.waking = false
	inbox := m.inbox
	m.inbox = nil
	var effects federation.Effects
	for _, in := range inbox {
		effects.Append(in(m.now()))
		m.view = nil
	}
	effects.Append(m.core.Tick(m.now()))
	m.view = nil
	m.settle(effects)
	if m.core != nil {
		m.sleep()
	}
}

// sleep plans the next turn for the deadline of the core.
func (m *member) sleep() {
	m.timer++
	deadline := m.core.Deadline()
	if deadline == protocols.Never {
		return
	}
	boot, timer := m.boot, m.timer
	m.w.after(max(1, int64(deadline-m.now())), func() {
		if m.boot == boot && m.timer == timer && !m.waking {
			m.wake()
		}
	})
}

// settle carries out a batch, or as much of it as the process lives to see.
func (m *member) settle(e federation.Effects) {
	w := m.w
	steps := len(e.Send) + 2 // the commit, each message, and the rest
	death := steps           // after so many
	if w.mayCrash() {
		death = w.rng.IntN(steps + 1)
	}
	die := m.crash
	if c := w.options.Crash; c != nil && c.Member == m.index && m.boundaries <= c.Boundary && c.Boundary < m.boundaries+steps {
		death, die = c.Boundary-m.boundaries, func() { m.crashAs(c) }
	}
	m.boundaries += steps
	if death < steps {
		e = drive.Torn(e, death)
	}
	driver := drive.Driver[federation.Decision]{
		Commit: func(records []protocols.Record) error {
			m.disk.commit(records)
			w.watch.committed(m, records)
			return nil
		},
		Send:  m.send,
		Fault: func(f protocols.Fault) { w.watch.fault(m, f) },
		Work:  m.work,
		Out:   m.act,
	}
	if err := driver.Do(e); err != nil {
		w.fail("disk", "%v", err)
	}
	if death < steps {
		w.trace.add(w.now, "crash %d after step %d of %d", m.index, death, steps)
		die()
		return
	}
	w.watch.settled(m)
}

// crashAs dies as a test wants it.
func (m *member) crashAs(c *Crash) {
	if c.LoseDeferred {
		m.w.check.stats.Lost += len(m.disk.unsynced)
		m.disk.lose(len(m.disk.unsynced))
	}
	if c.Image >= 0 {
		m.disk.rewind(c.Image)
		m.restored = true
	}
	m.stop()
	m.w.after(1_000, m.start)
}

func (m *member) crash() {
	w := m.w
	m.stop()
	// The daemon also commits on a timer, so any number of the oldest deferred batches may be on disk.
	if unsynced := len(m.disk.unsynced); unsynced > 0 && w.rng.IntN(2) == 0 {
		lost := 1 + w.rng.IntN(unsynced)
		w.trace.add(w.now, "%d deferred batches are lost", lost)
		w.check.stats.Lost += lost
		m.disk.lose(lost)
	}
	if back, known := m.disk.fail(w); known {
		m.restored = true
	} else if back {
		m.cfg.ScanFrom, m.restored = 1, false // else it would miss coins of a key that it forgot
	}
	w.after(1+w.rng.Int64N(w.knobs.Downtime), m.start)
}

// send lets a frame of the core out.
func (m *member) send(env protocols.Envelope) {
	switch {
	case m.puppet != nil:
		m.puppet.fromCore(env)
	case m.forwards() && env.Protocol == protocols.Overlay:
		m.forward(env)
	default:
		m.transmit(env)
	}
}

// transmit gives a frame to the network.
func (m *member) transmit(env protocols.Envelope) {
	w := m.w
	w.trace.frame(w.now, "send", m.index, w.indexOf(env.To), env.Protocol, env.Body)
	w.watch.sent(m, env)
	if w.reached(w.indexOf(env.To), m.index) == m { // else the other one talks to a clone of this process
		w.net.send(m.index, env)
	}
}

func (m *member) receive(from int, protocol protocols.Protocol, body []byte) {
	if m.core == nil {
		return
	}
	m.w.trace.frame(m.w.now, "recv", from, m.index, protocol, body)
	m.w.check.received(m, protocol, body)
	if m.puppet != nil {
		m.puppet.fromNetwork(from, protocol, body)
		return
	}
	m.hear(from, protocol, body)
}

// hear gives a frame to the core.
func (m *member) hear(from int, protocol protocols.Protocol, body []byte) {
	id := m.w.ids[from]
	m.give(func(now protocols.Time) federation.Effects { return m.core.Step(now, id, protocol, body) })
}

// look notices that a connection came or went. One that was replaced meanwhile
// may go unnoticed: then only acknowledged messaging finds out.
func (m *member) look(peer int) {
	conn := m.w.net.conn[m.index][peer]
	if m.core == nil || m.seen[peer] == conn {
		return
	}
	was := m.seen[peer]
	m.seen[peer] = conn
	id := m.w.ids[peer]
	if was != 0 && (conn == 0 || m.w.rng.IntN(2) == 0) {
		m.w.trace.add(m.w.now, "down %d-%d", m.index, peer)
		m.give(func(now protocols.Time) federation.Effects { return m.core.PeerDown(now, id) })
		if m.puppet != nil {
			m.puppet.down(peer)
		}
		was = 0
	}
	if was == 0 && conn != 0 {
		m.w.trace.add(m.w.now, "up %d-%d", m.index, peer)
		m.give(func(now protocols.Time) federation.Effects { return m.core.PeerUp(now, id) })
		if m.puppet != nil {
			m.puppet.up(peer)
		}
	}
}

// work computes beside the loop.
func (m *member) work(job protocols.Job) {
	boot := m.boot
	m.jobs++
	m.w.after(m.w.rng.Int64N(m.w.knobs.JobTime+1), func() {
		if m.boot != boot {
			return
		}
		m.jobs--
		result := job.Run()
		m.w.trace.add(m.w.now, "done %d %s", m.index, job.ID)
		m.give(func(now protocols.Time) federation.Effects { return m.core.Done(now, job.ID, result) })
	})
}

// act does what the core asks of its driver, and watches the rest.
func (m *member) act(d federation.Decision) {
	w := m.w
	switch d := d.(type) {
	case federation.Submit:
		w.watch.submitted(m, d)
		tx := d.Tx.Copy()
		w.after(1+w.rng.Int64N(1_000), func() {
			err := w.chain.submit(tx)
			w.trace.add(w.now, "submit %d %s: %v", m.index, tx.TxID()[:8], err)
		})
	case federation.SubmitTx:
		w.epochs.transition(m, d.Tx)
	case federation.FindOutputs:
		w.epochs.find(m, d)
	case federation.MembersChanged:
		w.epochs.contacts(m, d)
	case federation.EraseHostKey:
		w.epochs.erase(m, d)
	case federation.EpochActive:
		w.trace.add(w.now, "epoch %d acts at %d, %d of %d", d.Epoch, m.index, d.T, d.N)
	case federation.EpochUndone:
		w.trace.add(w.now, "epoch %d undone at %d", d.Epoch, m.index)
	case federation.EpochClosed:
		w.trace.add(w.now, "epoch %d closed at %d", d.Epoch, m.index)
	case federation.EpochUnknown:
		w.trace.add(w.now, "epoch after %d unknown at %d", d.Epoch, m.index) // the decision may still come: E6 tells
	case federation.Rescan:
		w.trace.add(w.now, "rescan %d from %d", m.index, d.From)
		m.poll()
	case federation.KeyProgress:
		w.trace.add(w.now, "progress %d %x %s %d/%d", m.index, d.Ceremony[:4], d.Phase, d.Have, d.Need)
		w.watch.progress(m, d)
	case federation.KeyFailed:
		w.trace.add(w.now, "ceremony %x failed at %d: %s %v", d.Ceremony[:4], m.index, d.Reason, w.indices(d.Culprits))
		w.watch.keyFailed(m, d)
	case federation.KeyReady:
		w.trace.add(w.now, "key %d %s %s", m.index, d.Label, d.Key.String()[:8])
		w.watch.keyReady(m, d)
	case federation.LogOlder:
		w.trace.add(w.now, "older log %d: position %d, copied %v", m.index, d.Position, d.Copied)
		if d.Copied && w.clone == nil { // its operator finds no second process
			w.after(1+w.rng.Int64N(20_000), func() {
				m.give(func(now protocols.Time) federation.Effects { return m.core.Vouch(now) })
			})
		} else if !d.Copied { // if the others cannot go on without this member, its operator decides
			w.after(w.knobs.CalmTime/2, func() {
				if m.core != nil && (m.core.Log().Silent != nil || m.core.Abstentions() != nil) {
					m.give(func(now protocols.Time) federation.Effects { return m.core.Vouch(now) })
				}
			})
		}
	case federation.LogBroken:
		w.trace.add(w.now, "broken log %d: %v", m.index, d.Err)
		if !m.faulty {
			w.fail("I9", "member %d takes no part in the log any longer: %v", m.index, d.Err)
		}
	case federation.RequestJudged:
		if d.Member == m.cfg.Self {
			w.trace.add(w.now, "judged %d %s %v", m.index, d.Request.String()[:8], d.Verdict)
			if d.Verdict.Rule == federation.WithdrawnRule && !m.faulty {
				w.remind(m) // a restore did that, and doctor tells the operator
			}
		}
	case federation.RequestSigned:
		w.trace.add(w.now, "signed %d %s", m.index, d.Request.String()[:8])
		if w.knobs.Messages > 0 && !m.faulty && w.epochs == nil {
			w.check.messageSigned(m, d.Request)
		}
	case federation.RewardFound:
		if w.mining != nil {
			w.mining.ask(m, d.Block.Hash)
		}
	case federation.WillSigned:
		w.trace.add(w.now, "will %d of %v", m.index, d.Coin)
	case federation.AskExternal:
		m.answerExternal(d.Request)
	case federation.RequestConfirmed:
		w.trace.add(w.now, "confirmed %d %s at %d", m.index, d.Request.String()[:8], d.Height)
	case federation.TipChanged:
		w.trace.add(w.now, "tip %d %d", m.index, d.Block.Height)
		if w.epochs != nil {
			w.epochs.check.read(m, d.Block.Height)
		}
	case federation.SigningFailed:
		w.trace.add(w.now, "failed %d %s: %s", m.index, d.Request.String()[:8], d.Reason)
	}
}

// poll follows the best chain, as the daemon does: from the newest block that
// both know, or from a little below the tip if the member knows none.
func (m *member) poll() {
	if m.core == nil || m.polling {
		return
	}
	m.polling = true
	m.give(func(now protocols.Time) federation.Effects {
		m.polling = false
		effects, err := m.follow(now)
		if err != nil {
			m.w.fail("chain", "member %d does not follow the chain: %v", m.index, err)
		}
		effects.Append(m.core.FeeRate(now, bitcoin.PerVByte(m.w.chain.price)))
		if m.w.epochs != nil {
			m.w.epochs.read(m)
		}
		return effects
	})
}

// startDepth is the daemon's: how far below the tip a new member begins.
const startDepth = 12

func (m *member) follow(now protocols.Time) (federation.Effects, error) {
	var out federation.Effects
	c := m.w.chain
	for {
		known := m.core.Blocks()
		if len(known) == 0 {
			break
		}
		tip := known[len(known)-1]
		if int(tip.Height) <= c.height() && c.blocks[tip.Height].BlockHash() == tip.Hash {
			break
		}
		e, err := m.core.BlockDisconnected(now, tip.Height, tip.Hash)
		if err != nil {
			return out, err
		}
		out.Append(e)
	}
	next := max(0, c.height()-startDepth) + 1
	if known := m.core.Blocks(); len(known) > 0 {
		next = int(known[len(known)-1].Height) + 1
	} else if oldest, ok := m.core.OldestBirth(); ok {
		next = min(next, int(oldest)+1)
	}
	for h := next; h <= c.height(); h++ {
		e, err := m.core.BlockConnected(now, bitcoin.Height(h), c.blocks[h])
		if err != nil {
			return out, fmt.Errorf("block %d: %w", h, err)
		}
		out.Append(e)
		if slices.ContainsFunc(e.Out, func(d federation.Decision) bool { _, again := d.(federation.Rescan); return again }) {
			break // polled again
		}
	}
	return out, nil
}

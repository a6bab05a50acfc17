//go:build legacy

package dkg

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/big"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/drivetest"
)

// network runs the machines of all members over an ideal reliable broadcast and an ideal log. All that is on its
// way may overtake all else, as if each time one of it were drawn.
type network struct {
	*drivetest.World[machine, Event]
	nodes   []*node
	sent    map[string][]byte // what reliable broadcast delivers, by sender and topic
	crashes []int             // how often a member will die at random
	honest  []int             // in a network with faulty members

	tamper func(from int, topic string, payload []byte) []byte // what a faulty member broadcasts instead; nil: nothing

	accusers map[[32]byte]map[protocols.NodeID][]int // the log: who accuses whom in a ceremony
}

// machine is one that could take messages of other members. This one takes none.
type machine struct{ *Machine }

func (machine) Step(protocols.Time, protocols.NodeID, []byte) effects { panic("a message") }

type node struct {
	*drivetest.Node[machine]
	cfg    Config
	inbox  []input // what broadcast and log have for it
	torn   bool    // it died before it committed the last batch
	events []Event
	faults []protocols.Fault
	said   map[string][]byte // what it asked to broadcast, by topic
	heard  []delivery        // what broadcast delivered to it, and delivers again after a restart
}

type delivery struct {
	from    int
	topic   string
	payload []byte
}

// input gives a machine something that broadcast or the log keeps until the member has committed what follows from it.
// It reports whether the machine wants it yet.
type input func(m machine) (e effects, wanted bool)

const minute protocols.Time = 60_000

func nodeID(i int) protocols.NodeID { return protocols.NodeID(fmt.Sprintf("member-%d", i)) }

func hostSecret(i int) [32]byte { return sha256.Sum256(fmt.Appendf(nil, "host secret %d", i)) }

func configs(t testing.TB, n int) []Config {
	members := make([]Member, n)
	for i := range members {
		secret := hostSecret(i)
		public, err := chilldkg.HostPubkeyGen(secret[:])
		if err != nil {
			t.Fatal(err)
		}
		members[i] = Member{ID: nodeID(i), HostKey: public}
	}
	cfgs := make([]Config, n)
	for i := range cfgs {
		cfgs[i] = Config{Self: nodeID(i), Members: members, HostSecret: func() [32]byte { return hostSecret(i) },
			Silence: 1 << 40, // tests of silence set their own
			Notary:  testNotary,
		}
	}
	return cfgs
}

func signBroadcast(sender protocols.NodeID, topic string, payload []byte) [64]byte {
	hash := sha256.Sum256(payload)
	return [64]byte(drivetest.Sign(sender, append([]byte(topic), hash[:]...)))
}

var testNotary = Notary{
	Hash: func(payload []byte) [32]byte { return sha256.Sum256(payload) },
	Verify: func(sender protocols.NodeID, topic string, hash [32]byte, sig []byte) bool {
		return drivetest.Verify(sender, append([]byte(topic), hash[:]...), sig)
	},
}

// delivered hands a machine a broadcast as its sender signed it.
func (d delivery) to(m machine) effects {
	return m.Delivered(nodeID(d.from), d.topic, d.payload, signBroadcast(nodeID(d.from), d.topic, d.payload))
}

// delivered is that for node i.
func (w *network) delivered(i, from int, topic string, payload []byte) effects {
	d := delivery{from, topic, payload}
	w.nodes[i].heard = append(w.nodes[i].heard, d)
	return d.to(w.nodes[i].M)
}

// restored is a machine that begins with what the disk has, and what broadcast delivered.
func (nd *node) restored(records []protocols.Record) (m machine, e effects, err error) {
	if m.Machine, err = Restore(nd.cfg, records); err == nil {
		for _, d := range nd.heard {
			e.Append(d.to(m))
		}
	}
	return m, e, err
}

func newNetwork(t testing.TB, n int, seed uint64) *network {
	cfgs := configs(t, n)
	w := &network{World: drivetest.New[machine, Event](t, seed, protocols.Map(cfgs, func(c Config) protocols.NodeID { return c.Self })...),
		sent: make(map[string][]byte), crashes: make([]int, n), accusers: make(map[[32]byte]map[protocols.NodeID][]int)}
	w.Swap = true
	w.Delay = func(int, int) protocols.Time { return protocols.Time(20 * w.Rand.ExpFloat64()) }
	w.Restore = func(i int, records []protocols.Record) (machine, effects) {
		m, e, err := w.nodes[i].restored(records)
		if err != nil {
			w.Fatalf("node %d: %v", i, err)
		}
		return m, e
	}
	w.Crash = func(i int, _ effects) int {
		if w.crashes[i] == 0 || w.Rand.IntN(6) > 0 {
			return -1
		}
		w.crashes[i]--
		return w.kill(i, w.Rand.IntN(3))
	}
	w.Out, w.Fault = w.event, w.blame
	for i, nd := range w.Nodes {
		w.nodes = append(w.nodes, &node{Node: nd, cfg: cfgs[i], said: make(map[string][]byte)})
	}
	for i := range n {
		w.Start(i)
	}
	return w
}

func threeOfFour(t testing.TB, seed uint64) (*network, Ceremony) {
	return newNetwork(t, 4, seed), testCeremony("main", 3)
}

func testCeremony(name string, t int) Ceremony {
	return Ceremony{ID: sha256.Sum256([]byte(name)), T: t, Label: name}
}

func (w *network) start(c Ceremony) {
	for i := range w.nodes {
		w.begin(i, c)
	}
}

func (w *network) begin(i int, c Ceremony) {
	w.tell(i, func(m machine) (effects, bool) { return m.Start(c), true })
}

// generate starts a ceremony, and ends when nothing is on its way.
func (w *network) generate(c Ceremony) {
	w.Helper()
	w.start(c)
	w.settle()
}

func (w *network) settle() {
	w.Helper()
	if w.Until(1e9, w.idle); !w.idle() {
		w.Fatal("network does not settle")
	}
}

// idle reports whether nothing is on its way, and nobody has anything to do but wait.
func (w *network) idle() bool {
	return len(w.Queue) == 0 && !slices.ContainsFunc(w.nodes, func(nd *node) bool { return nd.M.Machine != nil && nd.M.next == 0 })
}

func (w *network) tell(i int, in input) {
	w.nodes[i].inbox = append(w.nodes[i].inbox, in)
	w.After(w.Delay(i, i), i, func() { w.take(i) })
}

// take has a member take any of its inputs, and another one later.
func (w *network) take(i int) {
	nd := w.nodes[i]
	if !w.Up(i) {
		return
	}
	for _, k := range w.Rand.Perm(len(nd.inbox)) {
		if e, wanted := nd.inbox[k](nd.M); wanted {
			nd.torn = false
			if w.Do(i, e); !nd.torn {
				nd.inbox = slices.Delete(nd.inbox, k, k+1)
			}
			w.After(w.Delay(i, i), i, func() { w.take(i) })
			return
		}
	}
}

// kill has a member die after so many steps of a batch, and start again.
func (w *network) kill(i, steps int) int {
	w.nodes[i].torn = steps == 0
	w.After(0, -1, func() { w.restart(i) })
	return steps
}

// killAt has a member die at one batch, after so many steps of it. The result tells whether it came to that.
func (w *network) killAt(i, batch, steps int) *bool {
	died := new(bool)
	w.Crash = func(to int, _ effects) int {
		if to == i {
			batch--
		}
		if to != i || batch != -1 {
			return -1
		}
		*died = true
		return w.kill(i, steps)
	}
	return died
}

// restart is kill -9 and a start.
func (w *network) restart(i int) {
	w.Stop(i)
	w.Start(i)
	w.After(0, i, func() { w.take(i) })
}

func (w *network) event(i int, event Event) {
	nd := w.nodes[i]
	nd.events = append(nd.events, event)
	switch event := event.(type) {
	case Broadcast:
		if before, ok := nd.said[event.Topic]; ok && !bytes.Equal(before, event.Payload) {
			w.Fatalf("node %d broadcasts two payloads under %s", i, event.Topic)
		}
		nd.said[event.Topic] = event.Payload
		payload := event.Payload
		if w.tamper != nil {
			payload = w.tamper(i, event.Topic, payload)
		}
		if payload != nil {
			w.broadcast(i, event.Topic, payload)
		}
	case Accused:
		w.accuse(i, event.CeremonyID, slices.Concat(event.Guilty, event.Silent))
	}
}

func (w *network) blame(i int, f protocols.Fault) {
	w.nodes[i].faults = append(w.nodes[i].faults, f)
	if f.Proof == nil {
		return
	}
	if got, err := VerifyProof(w.nodes[i].cfg.Members, testNotary, f.Proof); err != nil || got.Culprit != f.Culprit || got.Kind != f.Kind {
		w.Fatalf("node %d: %+v is proved by %+v, %v", i, f, got, err)
	}
}

// broadcast delivers one payload to all for each sender and topic. They keep those about sessions that do not run yet.
func (w *network) broadcast(from int, topic string, payload []byte) {
	key := fmt.Sprint(from, topic)
	if _, again := w.sent[key]; again {
		return
	}
	w.sent[key] = payload
	id, _, ok := ParseTopic(topic)
	for to := range w.nodes {
		w.tell(to, func(m machine) (e effects, wanted bool) {
			if ok && !m.Knows(id) {
				return e, false
			}
			return w.delivered(to, from, topic, payload), true
		})
	}
}

// accuse is what the log does: a member that enough others accuse is out for all, once they know the ceremony.
func (w *network) accuse(i int, ceremony [32]byte, culprits []protocols.NodeID) {
	if w.accusers[ceremony] == nil {
		w.accusers[ceremony] = make(map[protocols.NodeID][]int)
	}
	for _, id := range culprits {
		by := w.accusers[ceremony][id]
		if slices.Contains(by, i) {
			continue
		}
		if by = append(by, i); len(by) == len(w.nodes)-protocols.MaxFaulty(len(w.nodes)) {
			for to := range w.nodes {
				w.tell(to, func(m machine) (e effects, wanted bool) {
					if m.runs[ceremony] == nil {
						return e, false
					}
					return m.Exclude(ceremony, id), true
				})
			}
		}
		w.accusers[ceremony][id] = by
	}
}

// all returns the events of type E that node i emitted, in order.
func all[E Event](nd *node) (events []E) {
	for _, event := range nd.events {
		if e, ok := event.(E); ok {
			events = append(events, e)
		}
	}
	return events
}

func (w *network) hostKeys() (keys [][]byte) {
	for i := range w.nodes {
		keys = append(keys, w.nodes[0].cfg.Members[i].HostKey[:])
	}
	return keys
}

func (w *network) sessionID(c Ceremony) SessionID {
	params, err := newScheme(c.Suite, w.hostKeys(), c.T)
	if err != nil {
		w.Fatal(err)
	}
	return SessionID(params.SessionID(c.ID, 0))
}

// view is a SessionView with more than operators see.
type view struct {
	SessionView
	Have               int
	Culprits, Excluded []protocols.NodeID
}

func (nd *node) sessions() (out []view) {
	for _, v := range nd.M.Sessions() {
		s := nd.M.sessions[v.SessionID]
		w := view{SessionView: v, Have: len(s.ids) - len(v.Waiting), Culprits: s.names(s.convicts), Excluded: protocols.Map(s.out, nodeID)}
		out = append(out, w)
	}
	return out
}

// keys are the sessions that made a key.
func (nd *node) keys() (out []*session) {
	return slices.DeleteFunc(nd.M.sorted(), func(s *session) bool { return !s.made() })
}

// signed reports whether the node asked to broadcast its signature in a session.
func (nd *node) signed(id SessionID) bool { return nd.said[Topic(id, PartSignature)] != nil }

// view returns what node i shows of the first session of c.
func (w *network) view(i int, c Ceremony) view {
	id := w.sessionID(c)
	for _, v := range w.nodes[i].sessions() {
		if v.SessionID == id {
			return v
		}
	}
	w.Fatalf("node %d does not know session %s", i, id)
	return view{}
}

// key returns the last KeyActive of node i for c, of the earliest attempt: that
// is the one all prefer, should two attempts have made a key.
func (w *network) key(i int, c Ceremony) KeyActive {
	if k, ok := w.preferred(i, c); ok {
		return k
	}
	w.Fatalf("node %d has no key of %q; it is %+v", i, c.Label, w.view(i, c))
	return KeyActive{}
}

func (w *network) preferred(i int, c Ceremony) (found KeyActive, ok bool) {
	for _, k := range append(all[KeyActive](w.nodes[i]), suiteKeys(w.nodes[i])...) {
		if k.CeremonyID == c.ID && (!ok || cmp.Or(cmp.Compare(k.Attempt, found.Attempt), bytes.Compare(k.SessionID[:], found.SessionID[:])) <= 0) {
			found, ok = k, true
		}
	}
	return found, ok
}

// requireKey checks that all nodes agree on the key of c, and that it is one:
// each share fits its public share, and any t shares (here the last t) are
// shares of the secret key of ThreshPK.
func (w *network) requireKey(c Ceremony) {
	w.Helper()
	all := make([]int, len(w.nodes))
	for i := range all {
		all[i] = i
	}
	w.requireKeyOf(c, all)
}

// requireKeyOf checks that the given nodes, all participants, agree on the key of
// c. Those of the participants that are not given may have none.
func (w *network) requireKeyOf(c Ceremony, nodes []int) {
	w.Helper()
	first := w.key(nodes[0], c)
	shares := make([][]byte, len(first.Participants))
	for _, node := range nodes {
		k := w.key(node, c)
		i := slices.Index(first.Participants, nodeID(node))
		if i < 0 {
			w.Fatalf("node %d has a share but is no participant of %v", node, first.Participants)
		}
		if k.ThreshPK != first.ThreshPK || !slices.Equal(k.PubShares, first.PubShares) || !slices.Equal(k.Participants, first.Participants) || k.T != c.T {
			w.Fatalf("nodes %d and %d disagree on the key", nodes[0], node)
		}
		if c.Suite != Bitcoin {
			continue
		}
		share := k.SecShare.Bytes()
		public, err := chilldkg.HostPubkeyGen(share)
		if err != nil || public != k.PubShares[i] {
			w.Fatalf("share of node %d does not fit its public share", node)
		}
		shares[i] = share
	}
	if c.Suite != Bitcoin {
		w.requireSigns(c, first, nodes)
		return
	}
	secret := interpolate(shares, c.T)
	public, err := chilldkg.HostPubkeyGen(secret)
	if err != nil || public != first.ThreshPK {
		w.Fatal("shares do not interpolate to the threshold key")
	}
}

var groupOrder, _ = new(big.Int).SetString("fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141", 16)

// interpolate computes f(0) from the shares f(i+1), of which it takes the last t
// that are there.
func interpolate(shares [][]byte, t int) []byte {
	var ids []int
	for i := len(shares) - 1; i >= 0 && len(ids) < t; i-- {
		if shares[i] != nil {
			ids = append(ids, i)
		}
	}
	sum := new(big.Int)
	for _, i := range ids {
		num, den := big.NewInt(1), big.NewInt(1)
		for _, k := range ids {
			if k != i {
				num.Mul(num, big.NewInt(int64(k+1)))
				den.Mul(den, big.NewInt(int64(k-i)))
			}
		}
		den.Mod(den, groupOrder)
		term := new(big.Int).SetBytes(shares[i])
		term.Mul(term, num).Mul(term, den.ModInverse(den, groupOrder))
		sum.Add(sum, term)
	}
	return sum.Mod(sum, groupOrder).FillBytes(make([]byte, 32))
}

func (w *network) requireComplete(c Ceremony) {
	w.Helper()
	for i := range w.nodes {
		if v := w.view(i, c); v.Phase != PhaseComplete {
			w.Fatalf("node %d: %+v", i, v)
		}
	}
}

func (w *network) requireNoFaults() {
	w.Helper()
	for i, nd := range w.nodes {
		if len(nd.faults) > 0 {
			w.Fatalf("node %d blames %+v", i, nd.faults[0])
		}
	}
}

package echo

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A world simulates n members, of which some are Byzantine. Links reorder and duplicate messages. They also break and
// lose messages, and Resync then follows, as with package acked. Processes crash at any point of a step, and restart
// from their disks. The random seed determines the whole run.
type world struct {
	*cluster
	honest, byzantine []int

	plan      []planned          // the honest broadcasts
	began     map[planned]bool   // those that have begun
	votes     map[string]Hash    // the votes of honest members, by member, kind and instance
	result    map[key][]delivery // what honest members delivered, by instance
	adversary *adversary
}

// A delivery records that an honest member has delivered a payload.
type delivery struct {
	member  protocols.NodeID
	payload string
}

// planned is a broadcast that an honest member makes at a random time.
type planned struct {
	member int
	topic  string
}

// A cast is the number of nodes in each role. The guests are included in the other numbers.
type cast struct{ honest, byzantine, honestGuests, byzantineGuests int }

// newWorld gives the nodes their roles in random order.
func newWorld(t *testing.T, seed uint64, c cast) *world {
	random := rand.New(rand.NewPCG(seed, 1))
	order := random.Perm(c.honest + c.byzantine)
	honest, byzantine := order[:c.honest], order[c.honest:]

	var guests []protocols.NodeID
	for _, i := range slices.Concat(honest[:c.honestGuests], byzantine[:c.byzantineGuests]) {
		guests = append(guests, names[i])
	}
	slices.Sort(guests)

	w := &world{
		cluster:   newCluster(t, len(order), guests...),
		honest:    honest,
		byzantine: byzantine,
		began:     map[planned]bool{},
		votes:     map[string]Hash{},
		result:    map[key][]delivery{},
	}
	w.Rand = random
	w.adversary = &adversary{w: w, known: map[key][]signed{}}
	for _, i := range w.honest {
		w.plan = append(w.plan, planned{i, "topic"})
	}
	w.plan = append(w.plan, planned{honest[0], "second"})

	w.Delay = func(int, int) protocols.Time { return protocols.Time(1 + w.Rand.IntN(200)) }
	w.Swap = true
	w.Repeat = 1.0 / 8
	w.Crash = func(_ int, e Effects) int {
		if w.Rand.IntN(60) > 0 {
			return -1 // no crash
		}
		return w.Rand.IntN(len(e.Send) + 2)
	}

	w.Send = w.transmit
	w.Out = func(i int, d Delivered) {
		k := key{d.Sender, d.Topic}
		w.result[k] = append(w.result[k], delivery{names[i], string(d.Payload)})
	}
	w.Fault = func(i int, f protocols.Fault) {
		if slices.Contains(w.honest, slices.Index(names, f.Culprit)) {
			w.Fatalf("%s blames %s: %+v", names[i], f.Culprit, f)
		}
		if f.Kind == FaultEquivocation {
			if eq, err := VerifyEquivocation(ceremony, f.Proof, verify); err != nil || eq.Sender != f.Culprit {
				w.Fatalf("proof of %s: %v", f.Culprit, err)
			}
		}
	}
	return w
}

func (w *world) pick(nodes []int) int { return nodes[w.Rand.IntN(len(nodes))] }

// transmit sends a message. It checks that an honest member's vote is on its disk and matches its earlier votes.
func (w *world) transmit(i, to int, e protocols.Envelope) {
	m, err := decode(e.Body)
	must.Do(w, err)

	if m.kind == kindSend {
		m.sender = names[i]
		m.hash = HashPayload(m.payload)
	}
	if m.kind == kindBundle {
		w.checkBundle(i, m)
	}
	if m.hasSig() {
		k := key{m.sender, m.topic}
		_, own, err := decodeVotes(w.Nodes[i].Disk[recordVotes+k.id()])
		slot := storedEcho
		if m.kind == kindReady {
			slot = storedReady
		}
		if err != nil || own[slot] == nil || own[slot].hash != m.hash {
			w.Fatalf("%s sent a message of kind %d before its vote was durable", names[i], m.kind)
		}
		vote := fmt.Sprintf("%d %d %v", i, m.kind, k)
		if before, ok := w.votes[vote]; ok && before != m.hash {
			w.Fatalf("%s voted twice: %s", names[i], vote)
		}
		w.votes[vote] = m.hash
	}

	if slices.Contains(w.byzantine, to) {
		w.adversary.learn(e.Body)
	} else {
		w.Carry(i, to, e.Body)
	}
}

// checkBundle checks that a bundle stands for votes that are on its author's disk.
func (w *world) checkBundle(i int, b message) {
	var hashes []byte
	for j := range w.machines {
		// A missing record fails to decode and yields no votes. If the bundle names one, the hashes differ below.
		_, own, _ := decodeVotes(w.Nodes[i].Disk[recordVotes+key{names[j], b.topic}.id()])
		if vote := own[b.vote-kindEcho]; vote != nil && b.senders.has(j) {
			hashes = append(hashes, vote.hash[:]...)
		}
	}
	if memberkey.Hash(tagBundle, hashes) != b.hash {
		w.Fatalf("%s sent a bundle that differs from its durable votes", names[i])
	}
}

// checkVotesArrived checks what Bracha's proof needs: each honest member has exactly the votes that the others cast.
func (w *world) checkVotesArrived() {
	vote := func(at, of int, k key, kind byte) Hash {
		in := w.machines[at].instances[k]
		if in == nil || in.votes(kind)[of] == none {
			return Hash{}
		}
		return in.values[in.votes(kind)[of]].hash
	}

	for _, i := range w.honest {
		for k := range w.machines[i].instances {
			for _, j := range w.honest {
				for _, kind := range voteKinds {
					if got, want := vote(j, i, k, kind), vote(i, i, k, kind); got != want {
						w.Fatalf("%s has %x as vote %d of %s on %v, want %x", names[j], got, kind, names[i], k, want)
					}
				}
			}
		}
	}
}

// restart starts a process that crashed. Its connections are new.
func (w *world) restart(i int) {
	if w.Rand.IntN(2) == 0 {
		w.Lose(func(from, _ int) bool { return from == i })
	}
	w.Start(i)
	for _, j := range w.honest {
		if j != i && w.Up(j) {
			w.Do(j, w.machines[j].Resync(w.Now, names[i]))
		}
	}

	for _, b := range w.plan {
		if b.member == i && w.began[b] {
			w.begin(b)
		}
	}
}

// begin makes the application call Broadcast, again after each restart.
func (w *world) begin(b planned) {
	if w.Up(b.member) {
		w.began[b] = true
		w.broadcast(b.member, b.topic, fmt.Sprintf("payload of %d%s", b.member, b.topic))
	}
}

// step lets some time pass, and then causes one random event.
func (w *world) step() {
	w.Run(protocols.Time(w.Rand.IntN(100)))
	i, j := w.pick(w.honest), w.pick(w.honest)
	r := w.Rand.IntN(20)

	switch {
	case !w.Up(i):
		w.restart(i)
	case r < 4:
		w.begin(w.plan[w.Rand.IntN(len(w.plan))])
	case r < 14:
		w.adversary.act()
	case r < 16:
		w.compareRestored(i)
	case r < 19 && i != j:
		// A link breaks, and its in-flight messages are lost.
		w.Lose(func(from, to int) bool { return from == i && to == j })
		w.Do(i, w.machines[i].Resync(w.Now, names[j]))
	}
}

// settle ends the crashes, lets all broadcasts finish, and checks the outcome.
func (w *world) settle() {
	w.Crash = nil
	for _, i := range w.honest {
		if !w.Up(i) {
			w.restart(i)
		}
	}
	for _, b := range w.plan {
		w.begin(b)
	}

	w.Until(1000*minPullTimeout, w.Quiet)
	if !w.Quiet() {
		w.Fatal("the traffic didn't stop")
	}
	w.checkDeliveries()
	w.checkVotesArrived()
}

// checkDeliveries checks that each honest broadcast is delivered (validity), that honest members deliver the same
// payload (agreement), and that all of them deliver if one does (totality).
func (w *world) checkDeliveries() {
	for _, b := range w.plan {
		if len(w.result[key{names[b.member], b.topic}]) == 0 {
			w.Fatalf("validity: nobody delivered %v", b)
		}
	}

	for k, got := range w.result {
		payload := got[0].payload
		who := map[protocols.NodeID]bool{}
		for _, g := range got {
			who[g.member] = true
			if g.payload != payload {
				w.Fatalf("agreement: %s: %q", k, got)
			}
		}
		if len(who) != len(w.honest) {
			w.Fatalf("totality: %s: %q", k, got)
		}
	}

	for _, i := range w.honest {
		checkValues(w.TB.(*testing.T), w.machines[i])
		w.compareRestored(i)
	}
}

// durable returns the state of each instance that must survive a restart.
func durable(m *Machine) map[key]string {
	out := map[key]string{}
	for k, in := range m.instances {
		var s string
		for _, v := range []int16{in.echoes[m.self], in.readies[m.self], in.delivered} {
			if v >= 0 {
				s += fmt.Sprintf("%x ", in.values[v].signed)
			} else {
				s += "- "
			}
		}
		if s != "- - - " {
			out[k] = s + string(in.payload)
		}
	}
	return out
}

// compareRestored checks that Restore reproduces the durable state of the running machine.
func (w *world) compareRestored(i int) {
	m, _, err := Restore(w.machines[i].cfg, w.Nodes[i].Disk.Records())
	must.Do(w, err)
	live, back := durable(w.machines[i]), durable(m)
	if fmt.Sprint(live) != fmt.Sprint(back) {
		w.Fatalf("live     %v\nrestored %v", live, back)
	}
}

// An adversary controls all Byzantine members. They share their knowledge, and send any message that their own or
// observed signatures allow, to any member and in any order.
type adversary struct {
	w     *world
	known map[key][]signed
	keys  []key
}

var forgeries = []string{"forged", "also forged", "payload of 0topic"}

// learn remembers the signed hash in an honest member's vote, so that the adversary can replay it.
func (a *adversary) learn(body []byte) {
	m, err := decode(body)
	if err != nil || (m.kind != kindEcho && m.kind != kindReady) {
		return
	}
	a.add(key{m.sender, m.topic}, signed{m.hash, m.sig})
}

func (a *adversary) add(k key, s signed) {
	if len(a.known[k]) == 0 {
		a.keys = append(a.keys, k)
	}
	if !slices.Contains(a.known[k], s) {
		a.known[k] = append(a.known[k], s)
	}
}

// act sends one random message from a Byzantine member to an honest member.
func (a *adversary) act() {
	w := a.w
	rng := a.w.Rand
	from := w.pick(w.byzantine)
	to := w.pick(w.honest)
	me := names[from]

	forged := forgeries[rng.IntN(len(forgeries))]
	topic := []string{"topic", "other"}[rng.IntN(2)]
	own := signedBy(me, topic, forged)
	a.add(key{me, topic}, own)

	k := a.keys[rng.IntN(len(a.keys))]
	s := a.known[k][rng.IntN(len(a.known[k]))]

	var body []byte
	switch rng.IntN(11) {
	case 0, 1:
		body = message{kind: kindSend, topic: topic, sig: own.sig, payload: []byte(forged)}.encode()
	case 2, 3:
		body = message{kind: kindEcho, sender: k.sender, topic: k.topic, hash: s.hash, sig: s.sig}.encode()
	case 4, 5:
		body = message{kind: kindReady, sender: k.sender, topic: k.topic, hash: s.hash, sig: s.sig}.encode()
	case 6:
		body = message{kind: kindPull, sender: k.sender, topic: k.topic, hash: s.hash}.encode()
	case 7:
		body = message{kind: kindPayload, sender: k.sender, topic: k.topic, payload: []byte(forged)}.encode()
		if rng.IntN(4) == 0 {
			body[rng.IntN(len(body))] ^= byte(1 + rng.IntN(255))
		}
	case 8, 9:
		// A bundle for what some honest member has seen, which the receiver may or may not know.
		payloads := make([]string, len(w.machines))
		source := w.machines[w.pick(w.honest)]
		for i := range payloads {
			if in := source.instances[key{names[i], "topic"}]; in != nil && rng.IntN(4) > 0 {
				payloads[i] = string(in.payload)
			}
		}
		body = bundleOf(voteKinds[rng.IntN(2)], payloads...).encode()
	case 10:
		body = message{kind: kindUnbundle, topic: topic}.encode()
	}
	w.Carry(from, to, body)
}

func TestSimulation(t *testing.T) {
	seeds := level.Seeds(level.Pick(4, 60, 600))
	casts := []cast{
		{honest: 3, byzantine: 1},
		{honest: 4, byzantine: 1},
		{honest: 5, byzantine: 2},
		{honest: 4, byzantine: 3, honestGuests: 1, byzantineGuests: 2},
	}

	for _, c := range casts {
		for seed := range seeds {
			name := fmt.Sprintf("n=%d,guests=%d/%d", c.honest+c.byzantine, c.honestGuests+c.byzantineGuests, seed)
			t.Run(name, func(t *testing.T) {
				w := newWorld(t, seed, c)
				if seed%2 == 1 {
					w.reconfigure(bundled)
				}
				for range 100 {
					w.step()
				}
				w.settle()
			})
		}
	}
}

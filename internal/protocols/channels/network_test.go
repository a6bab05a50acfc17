package channels

import (
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/protocols"
)

const (
	second  protocols.Time = 1000
	latency protocols.Time = 20
)

// A network runs nodes in virtual time. Each node runs a toy log, whose entries are rosters. Like the real log it
// announces its position when a peer comes up, and fetches entries from a peer that is ahead.
type network struct {
	testing.TB
	now      protocols.Time
	random   *rand.ChaCha8
	nodes    []*node
	links    map[[2]int]bool // both directions
	inFlight []frame         // in order of arrival
	history  [][]int         // the roster at each position of the log

	// tamper returns what arrives instead of a frame. It may be nil.
	tamper func(f frame) []frame
}

type frame struct {
	at       protocols.Time
	from, to int
	protocol protocols.Protocol
	body     []byte
}

type node struct {
	*Machine // nil while the node is dead
	config   Config
	card     Peer
	disk     []protocols.Record
	position int
	resyncs  int // number of Up events that were not Intact

	up     map[int]bool
	ups    map[int]int      // number of Up events for each peer
	downs  map[int]int      // number of Down events for each peer
	inbox  map[int][]string // messages on protocols.Module, by sender
	faults []protocols.Fault
}

// newNetwork starts n nodes without links, all at the first of the given rosters.
func newNetwork(tb testing.TB, n int, history ...[]int) *network {
	w := &network{TB: tb, random: rand.NewChaCha8([32]byte{}), links: map[[2]int]bool{}, history: history}
	for i := range n {
		secret := sha256.Sum256(fmt.Append(nil, "node ", i))
		identity := ed25519.NewKeyFromSeed(secret[:])
		card := Peer{ID: protocols.IDOf(identity.Public().(ed25519.PublicKey)), Overlay: sealed.PublicKey(&secret)}
		config := Config{Self: card.ID, Identity: identity, Rand: w.random}
		config.OverlaySecret = func() [32]byte { return secret }
		w.nodes = append(w.nodes, &node{config: config, card: card})
	}
	for i := range n {
		w.start(i)
	}
	return w
}

// upTo returns the numbers from 0 to n-1.
func upTo(n int) []int {
	numbers := make([]int, n)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}

func (w *network) id(i int) protocols.NodeID { return w.nodes[i].card.ID }

func (w *network) index(id protocols.NodeID) int {
	return slices.IndexFunc(w.nodes, func(nd *node) bool { return nd.card.ID == id })
}

// start starts a node from its disk.
func (w *network) start(i int) {
	nd := w.nodes[i]
	m, e, err := New(w.now, nd.config, nd.disk)
	if err != nil {
		w.Fatalf("starting node %d: %v", i, err)
	}
	nd.Machine = m
	nd.up = map[int]bool{}
	nd.ups = map[int]int{}
	nd.downs = map[int]int{}
	nd.inbox = map[int][]string{}
	w.handle(i, e)
	w.advance(i, nd.position)
}

// kill stops a node. Its neighbors notice that their links are gone.
func (w *network) kill(i int) {
	w.nodes[i].Machine = nil
	for j := range w.nodes {
		if w.links[[2]int{i, j}] {
			w.setLink(i, j, false)
		}
	}
}

// advance moves a node to a position in the log.
func (w *network) advance(i, position int) {
	w.nodes[i].position = position
	roster := xslices.Map(w.history[position], func(j int) Peer { return w.nodes[j].card })
	w.handle(i, w.nodes[i].SetRoster(w.now, roster))
}

// link links each node in the list to the next.
func (w *network) link(nodes ...int) *network {
	for k := 1; k < len(nodes); k++ {
		w.setLink(nodes[k-1], nodes[k], true)
	}
	return w
}

func (w *network) setLink(a, b int, up bool) {
	for _, end := range [][2]int{{a, b}, {b, a}} {
		w.links[end] = up
		nd := w.nodes[end[0]]
		if nd.Machine == nil {
			continue
		}
		if up {
			w.handle(end[0], nd.LinkUp(w.now, w.id(end[1])))
		} else {
			w.handle(end[0], nd.LinkDown(w.now, w.id(end[1])))
		}
	}
}

func (w *network) send(from, to int, protocol protocols.Protocol, body string) {
	w.handle(from, w.nodes[from].Send(w.now, protocols.Envelope{To: w.id(to), Protocol: protocol, Body: []byte(body)}))
}

func (w *network) handle(i int, e Effects) {
	nd := w.nodes[i]
	if len(e.Persist) > 0 {
		nd.disk = e.Persist[len(e.Persist)-1:]
	}
	nd.faults = append(nd.faults, e.Faults...)

	for _, envelope := range e.Send {
		sent := frame{
			at:       w.now + latency,
			from:     i,
			to:       w.index(envelope.To),
			protocol: envelope.Protocol,
			body:     slices.Clone(envelope.Body),
		}
		if !w.links[[2]int{i, sent.to}] {
			w.Fatalf("node %d sent a frame to node %d, to which it has no link", i, sent.to)
		}

		frames := []frame{sent}
		if w.tamper != nil {
			frames = w.tamper(sent)
		}
		for _, f := range frames {
			at := sort.Search(len(w.inFlight), func(k int) bool { return w.inFlight[k].at > f.at })
			w.inFlight = slices.Insert(w.inFlight, at, f)
		}
	}

	for _, event := range e.Out {
		switch event := event.(type) {
		case Up:
			j := w.index(event.Peer)
			nd.up[j] = true
			nd.ups[j]++
			if !event.Intact {
				nd.resyncs++
			}
			w.send(i, j, protocols.Log, fmt.Sprint("at ", nd.position))
		case Down:
			j := w.index(event.Peer)
			if !nd.up[j] {
				w.Fatalf("node %d reported Down for node %d, which was not up", i, j)
			}
			nd.up[j] = false
			nd.downs[j]++
		case Received:
			w.receive(i, w.index(event.From), event)
		}
	}
}

func (w *network) receive(i, from int, message Received) {
	nd := w.nodes[i]
	if message.Protocol != protocols.Log {
		nd.inbox[from] = append(nd.inbox[from], string(message.Body))
		return
	}
	var verb string
	var position int
	if _, err := fmt.Sscan(string(message.Body), &verb, &position); err != nil {
		return
	}
	switch {
	case verb == "at" && position > nd.position:
		w.send(i, from, protocols.Log, fmt.Sprint("get ", nd.position+1))
	case verb == "get" && position <= nd.position:
		w.send(i, from, protocols.Log, fmt.Sprint("entry ", position))
		w.send(i, from, protocols.Log, fmt.Sprint("at ", nd.position))
	case verb == "entry" && position == nd.position+1 && position < len(w.history):
		w.advance(i, position)
	}
}

// run lets time pass. Nodes tick only at their deadlines.
func (w *network) run(duration protocols.Time) *network {
	end := w.now + duration
	for rounds := 0; ; rounds++ {
		next := protocols.Never
		if len(w.inFlight) > 0 {
			next = w.inFlight[0].at
		}
		for _, nd := range w.nodes {
			if nd.Machine != nil {
				next = min(next, nd.Deadline())
			}
		}

		switch {
		case next > end:
			w.now = end
			return w
		case next > w.now:
			w.now = next
			rounds = 0
		case rounds > 100:
			w.Fatalf("at %d ms a deadline is stuck in the past", w.now)
		}

		for len(w.inFlight) > 0 && w.inFlight[0].at <= w.now {
			f := w.inFlight[0]
			w.inFlight = w.inFlight[1:]
			if w.links[[2]int{f.from, f.to}] {
				w.handle(f.to, w.nodes[f.to].Step(w.now, w.id(f.from), f.protocol, f.body))
			}
		}
		for i, nd := range w.nodes {
			if nd.Machine != nil && nd.Deadline() <= w.now {
				w.handle(i, nd.Tick(w.now))
			}
		}
	}
}

func (w *network) status(i, of int) Status {
	return xslices.Find(w.nodes[i].Status(), func(s Status) bool { return s.Peer == w.id(of) })
}

// wantConnected checks that the nodes see each other as up, and that a message between any two arrives in time.
func (w *network) wantConnected(within protocols.Time, nodes ...int) {
	w.Helper()
	message := fmt.Sprint("sent at ", w.now)
	eachPair(nodes, func(i, j int) { w.send(i, j, protocols.Module, message) })
	w.run(within)
	eachPair(nodes, func(i, j int) {
		w.Helper()
		if inbox := w.nodes[j].inbox[i]; !w.nodes[i].up[j] || len(inbox) == 0 || inbox[len(inbox)-1] != message {
			w.Fatalf("node %d: node %d is up: %t, and has received %q; want up and %q",
				i, j, w.nodes[i].up[j], inbox, message)
		}
	})
}

func eachPair(nodes []int, f func(i, j int)) {
	for _, i := range nodes {
		for _, j := range nodes {
			if i != j {
				f(i, j)
			}
		}
	}
}

// wantFaultsOnlyOf checks that only the given nodes were blamed.
func (w *network) wantFaultsOnlyOf(faulty ...int) {
	w.Helper()
	for i, nd := range w.nodes {
		for _, fault := range nd.faults {
			if culprit := w.index(fault.Culprit); !slices.Contains(faulty, culprit) {
				w.Fatalf("node %d blamed the honest node %d for %s: %s", i, culprit, fault.Kind, fault.Detail)
			}
		}
	}
}

package sim

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// With the knob Graph only some members have connections; the others are reached over
// them. Its values:
//
//	mesh    all have connections, and could do without
//	line, ring, star
//	random  as many random connections as it takes to have one more route than there
//	        are faulty members between any two (Menger), and some
//
// The faulty members of such a world forward wrongly and are correct otherwise: they
// are not to be noticed at all.
var graphs = []string{"mesh", "line", "ring", "star", "random"}

// forwarders are the kinds of faulty members of a world with a graph.
var forwarders = []string{"dropper", "grayhole", "delayer", "tamperer", "repeater", "reorderer", "linkliar"}

// forwarding turns what a seed drew into a world with a graph.
func (k *Knobs) forwarding(seed uint64) {
	f := k.faulty()
	switch k.Graph {
	case "line", "star":
		f = 0 // anybody in between would cut it
	case "ring":
		f = min(f, 1)
	}
	given := k.kinds()
	var kinds []string
	for i := range f {
		if slices.Contains(forwarders, given[i]) {
			kinds = append(kinds, given[i])
		} else {
			kinds = append(kinds, forwarders[(seed+uint64(i)*3)%uint64(len(forwarders))])
		}
	}
	k.Adversaries = strings.Join(kinds, "+")
}

// graph says who has a connection with whom; nil: all.
func (w *world) graph() [][]bool {
	n := w.knobs.N
	g := square[bool](n)
	link := func(i, j int) { g[i][j], g[j][i] = i != j, i != j }
	rng := rand.New(rand.NewPCG(w.seed, 0x6772617068))
	order := rng.Perm(n) // so that the first in the charter is not always at an end
	switch w.knobs.Graph {
	case "":
		return nil
	case "mesh":
		for i := range n {
			for j := range i {
				link(i, j)
			}
		}
	case "line", "ring", "random":
		for i := 1; i < n; i++ {
			link(order[i-1], order[i])
		}
		if w.knobs.Graph != "line" {
			link(order[0], order[n-1])
		}
	case "star":
		for _, i := range order[1:] {
			link(order[0], i)
		}
	default:
		panic("sim: unknown graph " + w.knobs.Graph)
	}
	if w.knobs.Graph == "random" {
		for !survives(g, w.knobs.faulty()) {
			link(rng.IntN(n), rng.IntN(n))
		}
		link(rng.IntN(n), rng.IntN(n))
	}
	return g
}

// survives reports whether the graph stays connected without any f of its members.
func survives(g [][]bool, f int) bool {
	n := len(g)
	for gone := uint(0); gone < 1<<n; gone++ {
		if bits.OnesCount(gone) > f {
			continue
		}
		seen := gone
		for i := range n {
			if gone&(1<<i) == 0 {
				seen |= reach(g, i, gone)
				break
			}
		}
		if seen != 1<<n-1 {
			return false
		}
	}
	return true
}

func reach(g [][]bool, from int, gone uint) uint {
	seen := uint(1) << from
	for work := []int{from}; len(work) > 0; work = work[1:] {
		for j, linked := range g[work[0]] {
			if linked && (seen|gone)&(1<<j) == 0 {
				seen |= 1 << j
				work = append(work, j)
			}
		}
	}
	return seen
}

// overlayOf lets a member forward; only in worlds with a graph.
func (w *world) overlayOf(keys *memberkey.Keys) *federation.Overlay {
	if w.knobs.Graph == "" {
		return nil
	}
	return &federation.Overlay{Secret: keys.OverlaySecret,
		Sign: func(b []byte) [64]byte { return overlay.Sign(keys.Identity, b) }}
}

// forwards reports whether the member is one that forwards wrongly, and nothing else.
func (m *member) forwards() bool { return m.faulty && slices.Contains(forwarders, m.kind) }

// Where what stands in a frame of the overlay, by docs/trust/protocol.md.
const (
	frameKind = 1
	frameSrc  = 14
	frameHead = 35

	kindLinkState = 2
)

// forward lets out a frame of the overlay as a faulty member does.
func (m *member) forward(env protocols.Envelope) {
	w := m.w
	again := func(delay int64, body []byte) {
		w.after(delay, func() {
			if m.core != nil {
				m.transmit(protocols.Envelope{To: env.To, Protocol: env.Protocol, Body: body})
			}
		})
	}
	body := slices.Clone(env.Body)
	// Link states pass, so that others go on to choose this member.
	linkState := body[frameKind] == kindLinkState
	switch kind := m.kind; {
	case kind == "dropper" && !linkState, kind == "grayhole" && !linkState && w.rng.IntN(2) == 0:
		return
	case kind == "delayer":
		again(3_000+w.rng.Int64N(2_000), body)
		return
	case kind == "reorderer":
		again(w.rng.Int64N(2_000), body)
		return
	case kind == "tamperer" && !linkState && w.rng.IntN(2) == 0:
		body[w.rng.IntN(len(body))] ^= 1 << w.rng.IntN(8)
	case kind == "repeater":
		m.kept = append(m.kept, body)
		if len(m.kept) > 50 {
			m.kept = m.kept[1:]
		}
		again(w.rng.Int64N(5_000), m.kept[w.rng.IntN(len(m.kept))])
	case kind == "linkliar" && linkState && int(binary.BigEndian.Uint16(body[frameSrc:])) == m.index:
		body = m.lie(body)
	}
	m.transmit(protocols.Envelope{To: env.To, Protocol: env.Protocol, Body: body})
}

// lie is the member's own link state, but with links to everybody.
func (m *member) lie(frame []byte) []byte {
	const body = frameHead + 2 // where the member's own overlay key comes first
	links := append(slices.Clone(frame[body:body+32]), byte(m.w.knobs.N-1))
	for i := range m.w.knobs.N {
		if i != m.index {
			links = binary.BigEndian.AppendUint16(links, uint16(i))
			links = append(links, 1)
		}
	}
	b := slices.Clone(frame[:frameHead])
	b = binary.BigEndian.AppendUint16(b, uint16(len(links)))
	b = append(b, links...)
	signature := m.cfg.Overlay.Sign(append([]byte("frostfed/overlay-frame/1"), b...))
	return append(b, signature[:]...)
}

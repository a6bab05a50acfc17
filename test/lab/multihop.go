package lab

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// Cell is the outcome of one attack on one pattern.
type Cell struct {
	Pattern string
	Attack  string
	// Outcome is "ok" (everything delivered, no breach), "none" (nothing delivered), a fraction such as "3/12", or
	// mallory's successes joined by "+": READ, FORGE, TWICE, WRONG.
	Outcome   string
	Delivered int // messages between alice and bob that arrived
	Sent      int
}

// Breach reports whether mallory achieved more than blocking messages. Only those outcomes are in capital letters.
func (c Cell) Breach() bool { return strings.ToUpper(c.Outcome) == c.Outcome && c.Outcome[0] >= 'A' }

// Matrix is the result of Multihop.
type Matrix struct {
	Seed     uint64
	Patterns []Pattern
	Attacks  []Attack
	Cells    []Cell // row by row
}

// Table has a row for each attack.
func (m Matrix) Table() Table {
	t := Table{Head: []string{"attack"}}
	for _, p := range m.Patterns {
		t.Head = append(t.Head, p.Name)
	}
	for i, a := range m.Attacks {
		row := []string{a.Name}
		for j := range m.Patterns {
			row = append(row, m.Cells[i*len(m.Patterns)+j].Outcome)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// Multihop runs every attack on every pattern.
func Multihop(seed uint64) Matrix {
	m := Matrix{Seed: seed, Patterns: Patterns(), Attacks: Attacks()}
	for _, a := range m.Attacks {
		for _, p := range m.Patterns {
			m.Cells = append(m.Cells, runCell(seed, p, a))
		}
	}
	return m
}

// seeded returns a separate random source for each purpose.
func seeded(seed uint64, purpose ...any) *rand.ChaCha8 {
	h := fnv.New128a()
	fmt.Fprint(h, seed, "/", fmt.Sprint(purpose...))
	var key [32]byte
	h.Sum(key[:0])
	binary.BigEndian.PutUint64(key[16:], seed)
	return rand.NewChaCha8(key)
}

// The numbers of messages that alice and bob send to each other in every run.
const (
	fromAlice = 8
	fromBob   = 4
)

// within50 returns a random time within 50 ms.
func within50(r *rand.Rand) protocols.Time { return protocols.Time(r.IntN(50)) }

// runCell runs one attack on one pattern.
func runCell(seed uint64, p Pattern, a Attack) Cell {
	random := seeded(seed, p.Name, a.Name)
	t := &trial{
		chain: &chain{
			rng:     rand.New(seeded(seed, "network", p.Name, a.Name)),
			members: map[string]*member{},
			last:    map[string]protocols.Time{},
			names:   []string{"alice", "bob", "carol"},
		},
		pattern:      p,
		random:       random,
		people:       map[string]person{},
		roster:       map[string]card{},
		incarnations: map[string]uint64{},
	}
	t.middle = t.forward
	t.routes = func(packet) (viaHonest, viaMallory bool) { return false, true }

	for _, name := range []string{"alice", "bob", "carol", "mallory"} {
		who := newPerson(name, random)
		t.people[name] = who
		t.roster[name] = who.card
	}
	t.mask = newPerson("mask", random)
	for _, name := range t.names {
		t.members[name] = &member{name: name, claimed: p.claimed}
		t.restart(name)
	}

	a.rig(t)
	for i := range fromAlice {
		t.after(within50(t.rng), func() { t.post("alice", "bob", fmt.Sprintf("alice %d", i+1)) })
	}
	for i := range fromBob {
		// Bob sends nothing at first, so that alice is the initiator.
		t.after(3_000+within50(t.rng), func() { t.post("bob", "alice", fmt.Sprintf("bob %d", i+1)) })
	}

	t.run()
	if a.Name == keysStolenLater {
		t.learned = append(t.learned, t.openRecorded()...)
	}
	return t.evaluate(p, a)
}

// partner maps each end of the attacked channel to the other end.
var partner = map[string]string{"alice": "bob", "bob": "alice"}

// view returns a member's view of the other members' keys. If the keys come from mallory, alice and bob each have
// her mask in place of the other's card.
func (t *trial) view(name string) map[string]card {
	view := maps.Clone(t.roster)
	if other, ok := partner[name]; ok && t.pattern.untrustedKeys {
		view[other] = t.mask.card
	}
	return view
}

// restart simulates a restart of a member. The member loses the state of its encrypted channels, but keeps its sent and
// received messages.
func (t *trial) restart(name string) {
	t.incarnations[name]++
	t.members[name].node = t.pattern.make(t.people[name], t.view(name), t.incarnations[name], t.random)
}

func (t *trial) post(from, to, text string) {
	m := t.members[from]
	t.do(m.post(t.Now, to, text), m)
}

// evaluate determines what mallory achieved.
func (t *trial) evaluate(p Pattern, a Attack) Cell {
	cell := Cell{Pattern: p.Name, Attack: a.Name}
	type message struct{ author, text string }
	sent := map[message]string{} // intended recipient of each message
	for _, name := range t.names {
		for _, q := range t.members[name].outbox {
			sent[message{name, q.note.text}] = q.to
		}
	}

	var read, forge, twice, wrong bool
	for _, raw := range append(t.tapped, t.learned...) {
		for what := range sent {
			read = read || bytes.Contains(raw, []byte(what.text))
		}
	}

	for _, name := range t.names {
		type once struct {
			author string
			number uint64
			copy   uint16
		}
		seen := map[once]bool{}
		got := map[message]bool{}
		for _, h := range t.members[name].handed {
			what := message{h.author, h.note.text}
			to, wasSent := sent[what]
			switch {
			case h.author == "mallory": // she may send anything in her own name
			case !wasSent:
				forge = true
			case to != name:
				wrong = true
			default:
				key := once{author: h.author, number: h.note.number, copy: h.note.copy}
				twice = twice || seen[key]
				seen[key] = true
				got[what] = true
			}
		}

		for what, to := range sent {
			if to == name && what.author != "carol" {
				cell.Sent++
				if got[what] {
					cell.Delivered++
				}
			}
		}
	}

	var achieved []string
	if read {
		achieved = append(achieved, "READ")
	}
	if forge {
		achieved = append(achieved, "FORGE")
	}
	if twice {
		achieved = append(achieved, "TWICE")
	}
	if wrong {
		achieved = append(achieved, "WRONG")
	}

	switch {
	case len(achieved) > 0:
		cell.Outcome = strings.Join(achieved, "+")
	case cell.Delivered == cell.Sent:
		cell.Outcome = "ok"
	case cell.Delivered == 0:
		cell.Outcome = "none"
	default:
		cell.Outcome = fmt.Sprintf("%d/%d", cell.Delivered, cell.Sent)
	}
	return cell
}

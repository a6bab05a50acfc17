package moduletest

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
)

// An Op is an operation for [Cluster.Fuzz].
type Op struct {
	Kind OpKind
	From int // committee index; wraps around
	Body []byte
}

// An OpKind specifies how an [Op] reaches its module.
type OpKind uint8

// Operation kinds.
const (
	DirectOp    OpKind = iota // a member's direct operation
	Opening                   // a proposal that's opened and left to the members' policies
	Observation               // an observation that has reached the threshold
	Decision                  // a proposal that's opened with every member's vote
	opKinds
)

// opHeaderSize is the size of an encoded operation without its body: one byte for kind and sender, two for the length.
const opHeaderSize = 3

// EncodeOps encodes operations as input for [Cluster.Fuzz], for building a seed corpus. Each body must be shorter than
// 64 KiB.
func EncodeOps(ops ...Op) []byte {
	var data []byte
	for _, o := range ops {
		data = append(data, byte(o.From)*byte(opKinds)+byte(o.Kind))
		data = binary.BigEndian.AppendUint16(data, uint16(len(o.Body)))
		data = append(data, o.Body...)
	}
	return data
}

// Fuzz interprets arbitrary bytes as a sequence of operations for a module, and applies each in its own entry. The test
// fails if a module or reactor panics, or if one of the cluster's checks fails. In particular, an operation that
// returns an error must not change anything.
func (c *Cluster[T]) Fuzz(name string, data []byte) {
	c.t.Helper()
	const maxOps = 32
	for count := 0; len(data) >= opHeaderSize && count < maxOps; count++ {
		kind := OpKind(data[0]) % opKinds
		from := int(data[0] / byte(opKinds))
		end := min(len(data), opHeaderSize+int(binary.BigEndian.Uint16(data[1:])))
		c.apply(name, Op{Kind: kind, From: from, Body: bytes.Clone(data[opHeaderSize:end])})
		data = data[end:]
	}
}

func (c *Cluster[T]) apply(name string, o Op) {
	c.t.Helper()
	members := c.Committee().Members
	c.do(op{kind: opKind(o.Kind), from: members[o.From%len(members)], module: name, body: o.Body})
}

// History returns the operations that a module has accepted so far. They make good seeds for [Cluster.Fuzz].
func (c *Cluster[T]) History(name string) []Op {
	var ops []Op
	for _, o := range c.history {
		if o.module == name {
			from := max(0, slices.Index(c.Committee().Members, o.from)) // 0 if the sender is not in the committee
			ops = append(ops, Op{Kind: OpKind(o.kind), From: from, Body: o.body})
		}
	}
	return ops
}

// Mutate is like [Cluster.Fuzz], but derives count operations from the module's [Cluster.History]. They're replayed,
// sent by other members or as a different kind, and given changed, extreme, missing or spliced bytes. Most are nearly
// well formed, so they reach deeper than random bytes. The seed determines all of them.
func (c *Cluster[T]) Mutate(name string, seed uint64, count int) {
	c.t.Helper()
	history := c.History(name)
	random := rand.New(rand.NewPCG(seed, 0))
	if len(history) == 0 {
		c.t.Fatalf("module %q has accepted no operation that could be mutated", name)
	}

	for range count {
		o := history[random.IntN(len(history))]
		o.From = random.IntN(len(c.Committee().Members))
		other := history[random.IntN(len(history))]
		o.Body = Mutation(random, o.Body, other.Body)
		if o.Kind == Opening && random.IntN(2) == 0 {
			o.Kind = Decision
		}
		if random.IntN(8) == 0 {
			o.Kind = OpKind(random.IntN(int(opKinds)))
		}
		c.apply(name, o)
	}
}

// Mutation returns a copy of body with at most one random change. It may splice in a part of other.
func Mutation(random *rand.Rand, body, other []byte) []byte {
	body = bytes.Clone(body)
	if len(body) == 0 {
		return body
	}

	at := random.IntN(len(body))
	width := 1 << random.IntN(4) // integer width: 1, 2, 4 or 8 bytes
	field := body[at:min(len(body), at+width)]
	switch random.IntN(8) {
	case 0, 1: // a flipped bit
		body[at] ^= 1 << random.IntN(8)
	case 2: // a nearby value
		body[at] += byte(random.IntN(5) - 2)
	case 3:
		clear(field)
	case 4: // the largest unsigned or signed integer
		copy(field, bytes.Repeat([]byte{0xff}, len(field)))
		field[0] >>= random.IntN(2)
	case 5:
		return body[:at]
	case 6:
		return append(body[:at], other[min(at, len(other)):]...)
	}
	return body
}

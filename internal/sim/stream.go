package sim

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

// A stream is a source of random choices. The scenario, the network, each node and each of the adversary's agents have
// their own, so that a fix that sends one more frame doesn't reshuffle the run that showed the bug.
type stream struct{ random *rand.Rand }

// newStream returns the stream that a seed gives to one party, such as node 3.
func newStream(seed uint64, party string, number int) stream {
	return stream{rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendf(nil, "%d %s %d", seed, party, number))))}
}

// restartStream gives the scenario its next stream. A random scenario calls it before each step, so that the step's
// choices don't depend on how much was drawn while time passed, for example by a client that retries.
func (w *World) restartStream() { w.stream = w.nextStream("scenario") }

// nextStream returns a party's first stream, then its second, and so on.
func (w *World) nextStream(party string) stream {
	number := w.streams[party]
	w.streams[party]++
	return newStream(w.cfg.Seed, party, number)
}

// withStream calls f with another stream in place of the scenario's.
func (w *World) withStream(other stream, f func()) {
	own := w.stream
	w.stream = other
	f()
	w.stream = own
}

func (s stream) intN(n int) int { return s.random.IntN(n) }

func (s stream) draw(r Range) Time { return r.Min + Time(s.random.Int64N(int64(r.Max-r.Min)+1)) }

// chance returns true with a probability of 1/n.
func (s stream) chance(n int) bool { return s.intN(n) == 0 }

func (s stream) randomBytes(n int) []byte {
	var data []byte
	for len(data) < n {
		data = binary.BigEndian.AppendUint64(data, s.random.Uint64())
	}
	return data[:n]
}

// pick returns a random element of values. It draws from a stream, or from the party that embeds one.
func pick[T any](from interface{ intN(int) int }, values []T) T {
	return values[from.intN(len(values))]
}

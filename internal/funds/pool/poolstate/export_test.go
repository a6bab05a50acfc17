package poolstate

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// ShrinkChunks limits the chunks of balance tables to one or two accounts. It changes a global, so the test must not be
// parallel.
func ShrinkChunks(t testing.TB) {
	recording.Discard(t)
	normal := maxChunkSize
	maxChunkSize = 120
	t.Cleanup(func() { maxChunkSize = normal })
}

// Credits returns the observations of a table in order.
func Credits(reward wire.OutPoint, revision int, table pool.BalanceTable) (observations [][]byte) {
	var chunks [][]byte
	id := splitIntoChunks(table, func(_ module.Hash, _ chunk, encoded []byte) { chunks = append(chunks, encoded) })
	for _, encoded := range slices.Backward(chunks) {
		observation := credit{reward: reward, revision: revision, table: id, chunk: encoded}
		observations = append(observations, encode(&observation))
	}
	return observations
}

// Splice returns a credit with the chunk of another credit.
func Splice(head, body []byte) []byte {
	f := decode(head).(*credit)
	f.chunk = decode(body).(*credit).chunk
	return encode(f)
}

// CreditsTwice returns the observations of a table whose two chunks have the same rows.
func CreditsTwice(reward wire.OutPoint, rows pool.BalanceTable) (first, second []byte) {
	tail := (&chunk{rows: rows}).encode()
	head := (&chunk{next: chunkID(tail), rows: rows}).encode()
	first = encode(&credit{reward: reward, table: chunkID(head), chunk: head})
	second = encode(&credit{reward: reward, table: chunkID(head), chunk: tail})
	return first, second
}

// ForgeEndorsement applies a forged endorsement to a copy of the module that has none yet.
func (m *Module) ForgeEndorsement() error {
	early := *m
	early.endorsements = nil
	return early.Apply(nil, m.founders.Members[0], encode(new(endorsement)))
}

// UseUpRevisions makes one member believe that a reward has used up its table revisions. The test must not apply any
// more entries afterward.
func (m *Module) UseUpRevisions(op wire.OutPoint) {
	w, _ := m.reward(op)
	w.revision = MaxRevisions
	m.putReward(w)
}

// CorruptValue changes the recorded value of a UTXO, so that its table no longer adds up.
func (m *Module) CorruptValue(t testing.TB, op wire.OutPoint) {
	recording.Discard(t)
	r, _ := m.record(op)
	r.value++
	m.putRecord(r)
}

func RenewalObservation(utxo wire.OutPoint) []byte { return encode(&renewal{utxo}) }

func CertificateOp(generation int) []byte {
	return encode(&certificate{generation, [64]byte{1}})
}

func ReportOp(reward wire.OutPoint, table module.Hash) []byte {
	return encode(&reportOp{reward: reward, table: table})
}

// Items returns the number of items in all of the state's maps.
func (m *Module) Items() int {
	return m.records.Len() + m.rewards.Len() + m.paydays.Len() + m.tables.Len()
}

// Encodings returns the encoding of each item in the state's maps.
func (m *Module) Encodings() (all [][]byte) {
	for _, r := range m.records.All() {
		all = append(all, codec.Write(r.layout))
	}
	for _, w := range m.rewards.All() {
		all = append(all, codec.Write(w.layout))
	}
	for _, p := range m.paydays.All() {
		all = append(all, codec.Write(p.layout))
	}
	for _, c := range m.tables.All() {
		all = append(all, c.encode())
	}
	return all
}

// IsCanonical reports whether every decoder that accepts data re-encodes its result to the same bytes.
func IsCanonical(data []byte) bool {
	for _, value := range []message{new(record), new(reward), new(payday), new(note)} {
		if codec.Read(data, value.layout) && !bytes.Equal(encode(value), data) {
			return false
		}
	}
	if c, err := decodeChunk(data); err == nil && !bytes.Equal(c.encode(), data) {
		return false
	}
	m := decode(data)
	return m == nil || bytes.Equal(encode(m), data)
}

// NextPayday returns the height before which the module won't propose a payday, whatever the pool holds.
func (m *Module) NextPayday() bitcoin.Height { return m.nextPayday }

// ChunkedCredits returns the observations of a table with the given chunks, whether or not they're valid.
func ChunkedCredits(reward wire.OutPoint, revision int, chunks ...pool.BalanceTable) (observations [][]byte) {
	var id module.Hash
	var encoded [][]byte
	for _, rows := range slices.Backward(chunks) {
		encoded = append(encoded, chunk{next: id, rows: rows}.encode())
		id = chunkID(encoded[len(encoded)-1])
	}
	for _, data := range slices.Backward(encoded) {
		observations = append(observations, BareCredit(reward, revision, id, data))
	}
	return observations
}

var ChunkID = chunkID

func BareCredit(reward wire.OutPoint, revision int, table module.Hash, chunk []byte) []byte {
	return encode(&credit{reward: reward, revision: revision, table: table, chunk: chunk})
}

func ProblemOp(reward wire.OutPoint, revision int, table module.Hash, problem Problem) []byte {
	return encode(&reportOp{reward: reward, revision: revision, table: table, problem: problem})
}

func LimitOp(limit pool.Limit) []byte { return encode((*limitOp)(&limit)) }

// KeyChainOp returns a member's endorsement for generation 0, and otherwise that generation's certificate. certify
// signs with the previous generation's key.
func (m *Module) KeyChainOp(generation int, id ed25519.PrivateKey, certify func(module.SigningItem) []byte) []byte {
	message := pool.KeyMessage(m.federation(), uint32(generation), m.keys[generation].output)
	if generation == 0 {
		return encode(&endorsement{[64]byte(ed25519.Sign(id, message[:]))})
	}
	previous, _ := m.chain.Key(m.keys[generation-1].treasury) // Treasury keys are never removed from the state.
	task := must(newTasks(previous, message))[0]
	return encode(&certificate{generation, [64]byte(certify(task.Items[0]))})
}

// TableRequest returns the message that asks for a chunk.
func TableRequest(id module.Hash) []byte { return codec.Write((&tableMessage{data: id[:]}).layout) }

// TableAnswers returns the ID of a table with the given chunks, which may be invalid, and the messages that send it.
func TableAnswers(chunks ...pool.BalanceTable) (id module.Hash, answers [][]byte) {
	for _, rows := range slices.Backward(chunks) {
		answer := tableMessage{isAnswer: true, data: chunk{next: id, rows: rows}.encode()}
		id = chunkID(answer.data)
		answers = slices.Insert(answers, 0, codec.Write(answer.layout))
	}
	return id, answers
}

// Support makes a member report a table that it doesn't have, as the replacement for a reward's first one.
func (r *Reactor) Support(reward wire.OutPoint, table module.Hash) {
	r.setCandidate(&candidate{reward: reward, revision: 1, answer: &answer{table: table}})
}

package poolstate

import (
	"fmt"
	"iter"
	"slices"

	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	tagChunk = "frostfed/v1/pool/chunk"

	// rowOverhead is the encoded size of an account in bytes, excluding its ID.
	rowOverhead = 1 + 8 + 4
)

// maxChunkSize is the maximum size of an encoded chunk in bytes, enough for about 10,000 accounts. Only tests change
// it.
var maxChunkSize = 384 << 10

// noTable is the ID of the empty balance table.
var noTable module.Hash

// A chunk contains consecutive rows of a balance table and the ID of the next chunk. A chunk's ID is the hash of both,
// and a table's ID is that of its first chunk. The first chunk therefore commits to the entire table, and later chunks
// can be verified as they arrive (spec pool-4).
type chunk struct {
	next module.Hash // noTable in the last chunk
	rows pool.BalanceTable
}

func (c chunk) encode() []byte { return slices.Concat(c.next[:], c.rows.Encode()) }

func decodeChunk(raw []byte) (chunk, error) {
	const idSize = len(module.Hash{})
	if len(raw) <= idSize {
		return chunk{}, fmt.Errorf("%w: empty chunk", pool.ErrBalanceTable)
	}
	rows, err := pool.DecodeBalanceTable(raw[idSize:])
	if err != nil {
		return chunk{}, err
	}
	return chunk{next: module.Hash(raw[:idSize]), rows: rows}, nil
}

func chunkID(encoded []byte) module.Hash { return module.Sum(tagChunk, encoded) }

// splitIntoChunks calls use for each chunk of table and returns the table's ID. It works backward from the last chunk,
// because each chunk contains the ID of the next.
func splitIntoChunks(table pool.BalanceTable, use func(id module.Hash, c chunk, encoded []byte)) module.Hash {
	id := noTable
	for len(table) > 0 {
		first := len(table)
		size := len(id)
		for first > 0 && size+rowOverhead+len(table[first-1].ID) <= maxChunkSize {
			first--
			size += rowOverhead + len(table[first].ID)
		}

		c := chunk{next: id, rows: table[first:]}
		encoded := c.encode()
		id = chunkID(encoded)
		use(id, c, encoded)
		table = table[:first]
	}
	return id
}

// A tableStore stores the chunks of all balance tables by ID. Rows are immutable, so jobs can safely read them.
type tableStore struct{ *blobmap.Map[chunk] }

func (s tableStore) putChunk(id module.Hash, c chunk) {
	if _, known := s.Get(string(id[:])); !known {
		s.Set(string(id[:]), c)
	}
}

// put stores a table and returns its ID.
func (s tableStore) put(table pool.BalanceTable) module.Hash {
	return splitIntoChunks(table, func(id module.Hash, c chunk, _ []byte) { s.putChunk(id, c) })
}

// chunks yields a table's chunks and their IDs, stopping at the first one that's missing from the store.
func (s tableStore) chunks(table module.Hash) iter.Seq2[module.Hash, chunk] {
	return func(yield func(module.Hash, chunk) bool) {
		for id := table; ; {
			c, ok := s.Get(string(id[:]))
			if !ok || !yield(id, c) {
				return
			}
			id = c.next
		}
	}
}

// rowsByChunk returns a table's rows as one slice per chunk, without copying them.
func (s tableStore) rowsByChunk(table module.Hash) []pool.BalanceTable {
	var rowsByChunk []pool.BalanceTable
	for _, c := range s.chunks(table) {
		rowsByChunk = append(rowsByChunk, c.rows)
	}
	return rowsByChunk
}

// get returns a copy of a table.
func (s tableStore) get(table module.Hash) pool.BalanceTable {
	return slices.Concat(s.rowsByChunk(table)...)
}

// retain deletes every chunk that isn't part of one of the given tables.
func (s tableStore) retain(tables []module.Hash) {
	needed := make(map[module.Hash]bool)
	for _, table := range tables {
		for id := range s.chunks(table) {
			needed[id] = true
		}
	}

	for key := range s.All() {
		if !needed[module.Hash([]byte(key))] {
			s.Delete(key)
		}
	}
}

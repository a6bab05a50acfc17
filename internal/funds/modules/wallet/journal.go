package wallet

import (
	"encoding/binary"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// The ledger grows without bound, so it's kept outside the replicated state in a hash chain called the journal. Each
// row contains the hash of the previous row, and the state stores the hash of the last one. Any copy of the journal can
// be verified by reading it backward.

const (
	tagRow = "frostfed/v1/wallet/ledger row"

	// lengthSize is the size in bytes of the length suffix on each row, which lets us read a journal backward.
	lengthSize = 4
)

// A Head identifies a journal, which is the concatenation of the ledger's encoded rows (spec wallet-22). The state only
// stores the head. The zero value represents an empty journal.
type Head struct {
	Rows uint64
	Size uint64      // in bytes
	Hash module.Hash // hash of the last row, which includes the previous head
}

// Layout describes the binary encoding; see package codec.
func (h *Head) Layout(c *codec.Codec) {
	codec.Int(c, 8, &h.Rows, &h.Size)
	c.Fixed(h.Hash[:])
}

// A Row is one line of the ledger. It either posts an entry or reverts it after a reorg.
type Row struct {
	Entry
	IsReversal bool

	// Names contains the names of Entry.Approvers, because the state forgets former members' names. A name is empty if
	// it had already been forgotten when the row was added.
	Names []string
}

// Net returns the row's net effect on its account's balance.
func (r Row) Net() bitcoin.Sat {
	if r.IsReversal {
		return -r.Entry.Net()
	}
	return r.Entry.Net()
}

func (r *Row) layout(c *codec.Codec) {
	r.Entry.layout(c)
	c.Bool(&r.IsReversal)
	codec.Repeat(c, len(r.Approvers), &r.Names, func(name *string) { codec.Bytes(c, 1, name) })
}

// Push advances the head by one row and returns the bytes to append to the journal.
func (h *Head) Push(row Row) []byte {
	body := codec.Append(codec.Write(h.Layout), row.layout)
	*h = Head{Rows: h.Rows + 1, Size: h.Size + uint64(len(body)) + lengthSize, Hash: module.Sum(tagRow, body)}
	return binary.BigEndian.AppendUint32(body, uint32(len(body)))
}

// Pop undoes Push. If data ends with the head's last row, Pop moves the head back and returns that row and the bytes
// before it. Otherwise it returns false and leaves the head unchanged.
func (h *Head) Pop(data []byte) (row Row, rest []byte, ok bool) {
	end := len(data) - lengthSize
	if end < 0 || uint64(binary.BigEndian.Uint32(data[end:])) > uint64(end) {
		return Row{}, data, false
	}

	start := end - int(binary.BigEndian.Uint32(data[end:]))
	var before Head
	layout := func(c *codec.Codec) {
		before.Layout(c)
		row.layout(c)
	}
	if body := data[start:end]; module.Sum(tagRow, body) != h.Hash || !codec.Read(body, layout) {
		return Row{}, data, false
	}
	*h = before
	return row, data[:start], true
}

// Head returns the head of the ledger's journal.
func (m *Module) Head() Head { return m.head }

// SetNames sets the function used to look up approvers' names for the ledger. Its results must depend only on
// replicated state. All members must call SetNames before the log starts.
func (m *Module) SetNames(name func(module.MemberID) string) { m.name = name }

// addRow appends a row to the ledger.
func (m *Module) addRow(env module.Env, row Row) {
	row.Names = xslices.Map(row.Approvers, m.name)
	encoded := m.head.Push(row)
	if row.IsReversal {
		env.Emit(LedgerReverted{row.Entry, encoded})
	} else {
		env.Emit(LedgerPosted{row.Entry, encoded})
	}
}

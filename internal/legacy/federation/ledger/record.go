package ledger

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Records of a ledger:
//
//	b/<height>        hash of a remembered block
//	c/<txid>:<index>  struct { uint8 version; uint8 coinbase; uint64 amount; uint32 height, spentAt;
//	                  opaque spentBy[32]; uint32 changed; opaque script<0..34>; }, without length
//	i/<txid>          struct { uint8 version; uint32 height, lost; opaque inputs<36*n>; }, without length
const recordVersion = 1

var errRecord = errors.New("malformed record")

func blockKey(h bitcoin.Height) string { return fmt.Sprintf("b/%010d", h) }

func outputKey(o wire.OutPoint) string { return "c/" + o.String() }

func originKey(txid chainhash.Hash) string { return "i/" + txid.String() }

// record deletes what is not known: it is asked for again after a restart.
func (e *entry) record() protocols.Record {
	if !e.known {
		return protocols.Record{Key: outputKey(e.OutPoint)}
	}
	return protocols.Record{Key: outputKey(e.OutPoint), Value: codec.Write(e.form)}
}

func (e *entry) form(c *codec.Codec) {
	c.Const(recordVersion)
	c.Bool(&e.Coinbase)
	codec.Int(c, 8, &e.Amount)
	codec.Int(c, 4, &e.Height, &e.SpentAt)
	c.Fixed(e.SpentBy[:])
	codec.Int(c, 4, &e.changed)
	c.Rest(&e.Script)
	c.Check(len(e.Script) <= maxScript)
}

func (t *origin) record(txid chainhash.Hash) protocols.Record {
	return protocols.Record{Key: originKey(txid), Value: codec.Write(t.form)}
}

func (t *origin) form(c *codec.Codec) {
	c.Const(recordVersion)
	codec.Int(c, 4, &t.height, &t.lost)
	codec.Items(c, &t.inputs, func(o *wire.OutPoint) { bitcoin.FormOutPoint(c, o) })
}

// Load reads back one record. They come in order of their keys.
func (l *Ledger) Load(r protocols.Record) error {
	switch kind, name, _ := strings.Cut(r.Key, "/"); kind {
	case "b":
		return l.loadBlock(name, r.Value)
	case "c":
		return l.loadOutput(name, r.Value)
	case "i":
		return l.loadOrigin(name, r.Value)
	}
	return errRecord
}

func (l *Ledger) loadBlock(name string, value []byte) error {
	var b BlockID
	height, err := strconv.ParseUint(name, 10, 32)
	if b.Height = bitcoin.Height(height); err != nil || blockKey(b.Height) != "b/"+name || !codec.Read(value, func(c *codec.Codec) { c.Fixed(b.Hash[:]) }) {
		return errRecord
	}
	if tip, ok := l.Tip(); ok && b.Height != tip.Height+1 {
		return fmt.Errorf("%w: block %d after %d", errRecord, b.Height, tip.Height)
	}
	l.blocks = append(l.blocks, b)
	return nil
}

func (l *Ledger) loadOutput(name string, value []byte) error {
	e := &entry{known: true}
	op, err := wire.NewOutPointFromString(name)
	if err != nil || op.String() != name || !codec.Read(value, e.form) {
		return errRecord
	}
	e.OutPoint, e.Script = *op, clip(e.Script)
	l.outputs[*op] = e
	return nil
}

func (l *Ledger) loadOrigin(name string, value []byte) error {
	t := new(origin)
	id, err := chainhash.NewHashFromStr(name)
	if err != nil || id.String() != name || !codec.Read(value, t.form) {
		return errRecord
	}
	l.origins[*id] = t
	return nil
}

package archive

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

const (
	// MaxRequestID is the size in bytes of the longest request ID.
	MaxRequestID = 128

	// MaxReceipts bounds the receipts. A full archive refuses new calls, and forgets no receipt early.
	MaxReceipts = 16384
)

const (
	tagKey     = "frostfed/v1/archive/request ID"
	tagContent = "frostfed/v1/archive/content"
)

// Errors of [Archive.Receipt].
var (
	ErrReused = errors.New("the request ID belongs to a different proposal")
	ErrFull   = errors.New("too many request IDs of proposals are remembered")
)

// A Receipt ties a caller's request ID to the proposal that the call has opened. It is on disk before the command with
// the proposal leaves, so a request ID without a receipt has opened nothing.
type Receipt struct {
	RequestID string

	// Proposal is 0 until the log shows the proposal.
	Proposal module.ProposalID

	// Ticket is the act of this process that will open the proposal, or 0. It is not stored.
	Ticket replica.Ticket

	// IsLost is true if a snapshot has skipped entries while Proposal was 0. The proposal may have been in them.
	IsLost bool

	content        module.Hash // of the module's name and the body
	wasSent        bool        // true for every stored receipt
	retentionStart int64       // the first confirmed date since the last attempt, or 0
}

// Key returns the key that the proposal carries in the log, by which the archive recognizes it.
func (r Receipt) Key() string {
	sum := module.Sum(tagKey, []byte(r.RequestID))
	return string(sum[:])
}

// WasSent reports whether any process has tried to open the proposal.
func (r Receipt) WasSent() bool { return r.wasSent }

// Receipt returns the receipt for a request ID of 1 to MaxRequestID bytes. For an unknown ID it returns a new receipt,
// which [Archive.Send] stores.
func (a *Archive) Receipt(requestID, moduleName string, body []byte) (Receipt, error) {
	content := module.Sum(tagContent, codec.Write(func(c *codec.Codec) {
		codec.Bytes(c, 4, &moduleName)
		c.Rest(&body)
	}))
	fresh := Receipt{RequestID: requestID, content: content}

	if known := a.receipts[fresh.Key()]; known != nil {
		if known.content != content {
			return Receipt{}, ErrReused
		}
		return *known, nil
	}
	if len(a.receipts) >= MaxReceipts {
		return Receipt{}, fmt.Errorf("%w: the limit is %d", ErrFull, MaxReceipts)
	}
	return fresh, nil
}

// Receipts returns the number of receipts.
func (a *Archive) Receipts() int { return len(a.receipts) }

// Send notes that the replica has accepted the act that opens a receipt's proposal. The record must be written before
// the replica's next messages leave.
func (a *Archive) Send(r Receipt, ticket replica.Ticket) protocols.Record {
	r.Ticket = ticket
	r.wasSent = true
	r.retentionStart = a.cfg.ConfirmedDate()

	a.receipts[r.Key()] = &r
	a.sending[ticket] = &r
	return protocols.Record{Key: r.recordKey(), Value: codec.Write(r.layout)}
}

// confirm notes the end of an act. If the log has skipped the act, the request ID becomes free again.
func (a *Archive) confirm(e replica.Confirmed) {
	r := a.sending[e.Ticket]
	if r == nil {
		return
	}
	delete(a.sending, e.Ticket)
	r.Ticket = 0
	if r.Proposal == 0 && !errors.Is(e.Err, replica.ErrResultUnknown) {
		a.dropReceipt(r)
	}
}

func (a *Archive) saveReceipt(r *Receipt) { a.write(r.recordKey(), codec.Write(r.layout)) }

func (a *Archive) dropReceipt(r *Receipt) {
	delete(a.receipts, r.Key())
	a.write(r.recordKey(), nil)
}

func (a *Archive) sortedReceipts() []*Receipt {
	return xslices.Map(slices.Sorted(maps.Keys(a.receipts)), func(key string) *Receipt { return a.receipts[key] })
}

func (r Receipt) recordKey() string { return receiptPrefix + hex.EncodeToString([]byte(r.Key())) }

func (r *Receipt) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &r.RequestID)
	codec.Int(c, 8, &r.Proposal)
	c.Bool(&r.IsLost)
	c.Fixed(r.content[:])
	codec.Int(c, 8, &r.retentionStart)
}

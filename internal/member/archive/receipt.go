package archive

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// MaxRequestID is the maximum length of a request ID, in bytes.
	MaxRequestID = 128

	// MaxReceipts limits the number of receipts. A full archive refuses new calls instead of evicting receipts early.
	MaxReceipts = 16384
)

const (
	tagKey     = "frostfed/v1/archive/request ID"
	tagContent = "frostfed/v1/archive/content"
)

// Errors returned by [Archive.Receipt].
var (
	ErrReused = errors.New("the request ID belongs to a different proposal")
	ErrFull   = errors.New("too many stored proposal request IDs")
)

// A Receipt links a caller's request ID to the proposal that the call opened. It's written to disk before the command
// containing the proposal is sent, so a request ID without a receipt hasn't opened anything.
type Receipt struct {
	RequestID string

	// Credential identifies the API caller that last tried to open the proposal, or is empty. The member sets it before
	// calling [Archive.Send].
	Credential string

	// Proposal is 0 until the proposal appears in the log.
	Proposal module.ProposalID

	// Ticket identifies this process's pending operation to open the proposal, or is 0. It isn't persisted.
	Ticket replica.Ticket

	// IsLost is true if a snapshot skipped entries while Proposal was 0. The proposal may have been in one of them.
	IsLost bool

	content        module.Hash         // hash of the module name and body
	wasSent        bool                // true for every stored receipt
	retentionStart protocols.UnixMilli // first confirmed date since the last attempt, or 0
}

// Key returns the key attached to the proposal in the log, which lets the archive recognize it.
func (r Receipt) Key() string {
	sum := module.Sum(tagKey, []byte(r.RequestID))
	return string(sum[:])
}

// WasSent reports whether any process has tried to open the proposal.
func (r Receipt) WasSent() bool { return r.wasSent }

// Receipt returns the receipt for a request ID, which must be 1 to MaxRequestID bytes long. For an unknown ID, it
// returns a new receipt that can be stored with [Archive.Send].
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

// ReceiptsOf returns the receipts with the given credential, sorted by request ID.
func (a *Archive) ReceiptsOf(credential string) []Receipt {
	var found []Receipt
	for _, r := range a.receipts {
		if r.Credential == credential {
			found = append(found, *r)
		}
	}
	slices.SortFunc(found, func(x, y Receipt) int { return strings.Compare(x.RequestID, y.RequestID) })
	return found
}

// Send notes that the replica accepted the operation that opens a receipt's proposal. The returned record must be
// written before the replica's next messages are sent.
func (a *Archive) Send(r Receipt, ticket replica.Ticket) protocols.Record {
	r.Ticket = ticket
	r.wasSent = true
	r.retentionStart = a.cfg.ConfirmedDate()

	a.receipts[r.Key()] = &r
	a.sending[ticket] = &r
	return protocols.Record{Key: r.recordKey(), Value: codec.Write(r.layout)}
}

// confirm notes that a pending operation has finished. If the log skipped it, the request ID is freed.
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

	if c.More(r.Credential != "") {
		codec.Bytes(c, 1, &r.Credential)
		c.Check(r.Credential != "")
	}
}

package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file contains a toy module with proposals: it pays lists of recipients, at most once per reference.

// payoutName identifies the module in the log.
const payoutName = "payout"

// maxAmount is the number of satoshis that can ever exist. Bounding each total by it rules out overflow.
const maxAmount = 21_000_000 * 100_000_000

// Errors for direct operations and proposals that the module refuses.
var (
	errPayoutMalformed = errors.New("payout: malformed operation or proposal")
	errReferenceUsed   = errors.New("payout: reference is already used")
)

// A payoutList is a proposal to pay one or more recipients.
type payoutList struct {
	Reference string // chosen by the application, 1 to 255 bytes; of all lists with one reference, at most one is paid
	Outputs   []payoutOutput
}

// A payoutOutput is a payment to one recipient.
type payoutOutput struct {
	Address string // at most 255 bytes
	Amount  uint64 // in satoshis
}

// Total returns the sum of the amounts in satoshis. It saturates just above 21 million bitcoins.
func (l *payoutList) Total() uint64 {
	var total uint64
	for _, o := range l.Outputs {
		if o.Amount > maxAmount-total {
			return maxAmount + 1
		}
		total += o.Amount
	}
	return total
}

// Encode returns the list as the body of a proposal, or errPayoutMalformed if it is invalid.
func (l *payoutList) Encode() ([]byte, error) {
	if !l.isValid() {
		return nil, errPayoutMalformed
	}
	return codec.Write(l.layout), nil
}

func (l *payoutList) isValid() bool {
	for _, o := range l.Outputs {
		if len(o.Address) > 255 {
			return false
		}
	}
	return len(l.Reference) > 0 && len(l.Reference) <= 255 && l.Total() > 0 && l.Total() <= maxAmount
}

func (l *payoutList) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &l.Reference)
	codec.Items(c, &l.Outputs, func(o *payoutOutput) {
		codec.Bytes(c, 1, &o.Address)
		codec.Int(c, 8, &o.Amount)
	})
}

// paid is the event for a list that has been paid.
type paid struct{ List payoutList }

// funds is what the module needs from the module below it. It must depend only on replicated state.
type funds interface {
	// Received returns the satoshis that the federation has received in total.
	Received() uint64
}

// toyPayouts is the replicated state of the payouts. It implements [module.Module].
type toyPayouts struct {
	funds funds

	used  []string     // references of all decided lists, sorted; never shrinks
	queue []payoutList // decided lists that are not yet paid, oldest first
	spent uint64       // total of all paid lists, in satoshis; never decreases
}

// newToyPayouts returns a module without payouts.
func newToyPayouts(funds funds) *toyPayouts { return &toyPayouts{funds: funds} }

// Name returns "payout".
func (m *toyPayouts) Name() string { return payoutName }

// Apply returns errPayoutMalformed, because the module has no direct operations.
func (m *toyPayouts) Apply(module.Env, module.MemberID, []byte) error { return errPayoutMalformed }

// Check returns errPayoutMalformed or errReferenceUsed if a list cannot be queued.
func (m *toyPayouts) Check(_ module.View, p module.Motion) error {
	_, err := m.parse(p)
	return err
}

// Decide queues a list.
func (m *toyPayouts) Decide(_ module.Env, p module.Motion) error {
	list, err := m.parse(p)
	if err != nil {
		return err
	}
	i, _ := slices.BinarySearch(m.used, list.Reference)
	m.used = slices.Insert(m.used, i, list.Reference)
	m.queue = append(m.queue, list)
	return nil
}

// parse decodes a proposal and checks it against the state.
func (m *toyPayouts) parse(p module.Motion) (payoutList, error) {
	var list payoutList
	if p.Kind != module.Proposal || !codec.Read(p.Body, list.layout) || !list.isValid() {
		return payoutList{}, errPayoutMalformed
	}
	if _, found := slices.BinarySearch(m.used, list.Reference); found {
		return payoutList{}, errReferenceUsed
	}
	return list, nil
}

// EndEntry pays queued lists in order, for as long as the funds cover them.
func (m *toyPayouts) EndEntry(env module.Env) {
	for len(m.queue) > 0 && m.spent+m.queue[0].Total() <= m.funds.Received() {
		list := m.queue[0]
		m.queue = m.queue[1:]
		m.spent += list.Total()
		env.Emit(paid{List: list})
	}
}

// Snapshot returns the used references, the queue and the total paid.
func (m *toyPayouts) Snapshot() []byte { return codec.Write(m.layout) }

// Restore replaces the state by a snapshot.
func (m *toyPayouts) Restore(snapshot []byte) error {
	restored := toyPayouts{funds: m.funds}
	if err := codec.Parse(snapshot, restored.layout); err != nil {
		return err
	}
	*m = restored
	return nil
}

func (m *toyPayouts) layout(c *codec.Codec) {
	codec.List(c, 4, &m.used, func(reference *string) { codec.Bytes(c, 1, reference) })
	codec.List(c, 4, &m.queue, func(l *payoutList) {
		// A list extends to the end of its input, so it needs a length prefix here.
		raw := codec.Write(l.layout)
		codec.Bytes(c, 3, &raw)
		if c.Reading() {
			c.Check(codec.Read(raw, l.layout))
		}
	})
	codec.Int(c, 8, &m.spent)
}

// payoutReactor is a member's policy for payouts. It implements [module.Reactor].
type payoutReactor struct {
	module.Passive

	state *toyPayouts
	limit uint64 // largest total that's approved automatically, in satoshis
}

// newPayoutReactor returns a reactor that approves any list totaling at most limit satoshis, and leaves larger ones to
// the operator.
func newPayoutReactor(state *toyPayouts, limit uint64) *payoutReactor {
	return &payoutReactor{state: state, limit: limit}
}

// Review approves a list that is within the limit.
func (r *payoutReactor) Review(_ module.Local, proposal module.Motion) error {
	list, err := r.state.parse(proposal)
	if err != nil {
		return err
	}
	if list.Total() > r.limit {
		return fmt.Errorf("payout: total exceeds %d satoshis: %w", r.limit, module.ErrUndecided)
	}
	return nil
}

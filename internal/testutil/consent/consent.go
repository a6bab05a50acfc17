// Package consent models what an operator believes their node may sign (signer-17, signer-18 and signer-20 in
// docs/spec/signer.md). A test takes random steps, reports each successful one to a [Model], and compares the node with
// the model.
package consent

import "slices"

// A Request is a signing request. Requests are equivalent if they have the same content.
type Request struct {
	ID, Content string
	Deadline    int64
}

// An Approval is a single approval from the operator or the validator.
type Approval struct {
	Request
	Credential string
}

// A Model records the operator's decisions. The zero value has none.
type Model struct {
	approvals []Approval
	rejected  []string // contents
	isPaused  bool
}

// Approve adds an approval, replacing any earlier one of the same request.
func (m *Model) Approve(a Approval) {
	m.End(a.Request)
	m.approvals = append(m.approvals, a)
}

// TakeBack withdraws the matching approvals.
func (m *Model) TakeBack(matches func(Approval) bool) {
	m.approvals = slices.DeleteFunc(m.approvals, matches)
}

// End records that a request ended without the operator stopping it.
func (m *Model) End(r Request) {
	m.TakeBack(func(a Approval) bool { return a.ID == r.ID })
}

// Cancel withdraws all approvals of a request's content.
func (m *Model) Cancel(r Request) {
	m.TakeBack(func(a Approval) bool { return a.Content == r.Content })
}

// Reject is like Cancel, but also blocks the content until Override is called.
func (m *Model) Reject(r Request) {
	m.Cancel(r)
	m.rejected = append(m.rejected, r.Content)
}

// Override lifts a rejection without approving anything.
func (m *Model) Override(r Request) {
	m.rejected = slices.DeleteFunc(m.rejected, func(content string) bool { return content == r.Content })
}

// SetPaused pauses or resumes. Either one voids all approvals.
func (m *Model) SetPaused(isPaused bool) { m.isPaused, m.approvals = isPaused, nil }

// IsPaused reports whether the member is paused.
func (m *Model) IsPaused() bool { return m.isPaused }

// IsRejected reports whether the operator has rejected a request's content without overriding the rejection.
func (m *Model) IsRejected(r Request) bool { return slices.Contains(m.rejected, r.Content) }

// IsBarred reports whether a pause or a rejection prevents a request from being approved.
func (m *Model) IsBarred(r Request) bool { return m.isPaused || m.IsRejected(r) }

// Allows reports whether the member may sign a request.
func (m *Model) Allows(r Request) bool {
	return !m.IsBarred(r) && slices.ContainsFunc(m.approvals, func(a Approval) bool { return a.ID == r.ID })
}

// IDs returns the sorted, distinct IDs of the requests whose approvals still count.
func (m *Model) IDs() (ids []string) {
	for _, a := range m.approvals {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

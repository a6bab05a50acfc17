package frostfed

import "context"

// Pause stops this member from signing with any key, also for requests that it has approved, and from voting for
// spends. Only the signatures that protect the keys and the funds continue, such as the renewal of bonds. The other
// members can still sign if enough of them are not paused.
//
// Pause needs no other member. It returns when the pause is on disk, where it lasts until [Member.Resume]. All members
// can read the reason, which has up to 200 bytes of printable text.
func (m *Member) Pause(ctx context.Context, reason string) error { return m.inner.Pause(ctx, reason) }

// Resume ends this member's pause. The member then signs the requests and payments that are still open.
func (m *Member) Resume(ctx context.Context) error { return m.inner.Resume(ctx) }

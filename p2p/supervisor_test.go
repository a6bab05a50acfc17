package p2p

import (
	"context"
	"testing"
)

// A dial that hangs, at a dead address or in the DHT, ends when the member dials
// us: a keeper that waited for it would not say that the member is up.
func TestDialEndsWhenDialed(t *testing.T) {
	virtually(t, func(t *testing.T) {
		alice := start(t, config(t, "alice", nil))
		bob := nonMember(t, "bob")
		l := newLink(bob.ID(), nil) // has no keeper but us
		dialing, done := make(chan struct{}), make(chan error, 1)
		go func() {
			done <- alice.unlessDialed(deadline(t), l, func(ctx context.Context, _ *link) error {
				close(dialing)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		<-dialing
		l.wakeSupervisor() // for nothing
		if err := bob.Connect(deadline(t), info(t, alice)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "bob is connected", func() bool { return alice.paths.Direct(bob.ID()) != nil })
		select {
		case err := <-done:
			t.Fatalf("it ended before it was told: %v", err)
		default:
		}
		l.wakeSupervisor()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-deadline(t).Done():
			t.Fatal("the dial goes on")
		}
	})
}

package p2p

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A dial that hangs, at a dead address or in the DHT, is canceled when the member dials this node. A supervisor that
// waited for the dial would not report the member as up.
func TestDialEndsWhenDialed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		alice := start(t, config(t, "alice", nil))
		bob := nonMember(t, "bob")
		l := newLink(bob.ID(), nil) // the test acts as this link's supervisor
		dialing := make(chan struct{})
		done := make(chan error, 1)
		go func() {
			done <- alice.newSupervisor(l).runDial(deadline(t), func(ctx context.Context) error {
				close(dialing)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		<-dialing

		l.wakeSupervisor() // a spurious wake-up
		must.Do(t, bob.Connect(deadline(t), info(t, alice)))
		eventually(t, "bob is connected", func() bool { return alice.paths.Direct(bob.ID()) != nil })
		select {
		case err := <-done:
			t.Fatalf("the dial ended before the supervisor was woken: %v", err)
		default:
		}

		l.wakeSupervisor()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-deadline(t).Done():
			t.Fatal("the dial continued after the member connected")
		}
	})
}

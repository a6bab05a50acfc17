package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestKeyIsCreatedWithoutAKilledMember checks rules keys-12 and keys-13 with the real delay.
func TestKeyIsCreatedWithoutAKilledMember(t *testing.T) {
	level.Need(t, level.CI)
	f := &federation{&daemons.Federation{T: t}, must.Get(os.MkdirTemp(scratch, ""))}
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		m := f.process(name)
		m.Run("init", "--name", name, "--work-factor", "10", "--listen", freeMultiaddr(t))
		f.Members = append(f.Members, m)
	}
	alice, bob, carol, dave := f.Members[0], f.Members[1], f.Members[2], f.Members[3]
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	dave.Kill()
	vote := []string{"key", "create", "orders", "--suite", "ed25519"}
	bob.Run(vote...)
	carol.Run(vote...)
	create := kit.Start(t, alice.Dir+".create", alice.Command(append(vote, "--wait")...), nil)

	const promise = `key "orders" is waiting for dave: no action needed; the others will start creating it without dave`
	alice.Await(promise, "status")

	// The delay runs while this test is paused, so it rarely holds up another one.
	t.Parallel()
	select {
	case <-create.Done:
	case <-time.After(time.Minute + kit.WaitTimeout):
		t.Fatal("'key create --wait' is still running")
	}
	output := string(must.Get(os.ReadFile(create.Log)))
	if !create.Cmd.ProcessState.Success() || !strings.Contains(output, promise) {
		t.Fatalf("'key create --wait' ended with %v and printed:\n%swant %q", create.Cmd.ProcessState, output, promise)
	}

	dave.Start()
	f.Await("the key is usable", func(ctx context.Context, m *daemons.Member) error {
		key, err := m.API.GetKey(ctx, &pb.GetKeyRequest{Name: "keys/orders"})
		if err == nil && key.State != pb.Key_STATE_USABLE {
			return fmt.Errorf("its state is %v", key.State)
		}
		return err
	})

	// Without Carol, a signature takes Dave's share.
	carol.Kill()
	var request struct{ Name string }
	opened := alice.Run("sign", "message", "hello", "--key", "orders", "--no-wait", "--json")
	must.Do(t, json.Unmarshal([]byte(opened), &request))
	for _, m := range []*daemons.Member{bob, dave} {
		m.Await("hello", "proposal", "list")
		m.Run("proposal", "approve", request.Name, "--yes")
	}
	alice.Await(`^state +signed`, "sign", "show", request.Name)
}

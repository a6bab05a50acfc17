package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/test/kit"
)

// TestLightMember: a member that sees the chain as a peer of a node, and not
// through the node's RPC, is funded, pays, and sees its payment confirmed.
func TestLightMember(t *testing.T) {
	dir := folder(t)
	f := &federation{T: t, node: kit.NewBitcoin(t, filepath.Join(dir, "bitcoin"))}
	f.node.Peer = kit.FreeAddress(t)
	f.alice = &member{t: t, name: "alice", dir: filepath.Join(dir, "alice"), phrase: filepath.Join(dir, "alice.pass"), listen: kit.FreeAddress(t)}
	f.members = []*member{f.alice}
	card := f.alice.init(f.node)

	path := filepath.Join(f.alice.dir, "config.toml")
	config, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	light := strings.NewReplacer("backend = 'rpc'", "backend = 'neutrino'", "peers = []", "peers = ['"+f.node.Peer+"']").Replace(string(config))
	f.alice.file("config.toml", light)
	file := filepath.Join(f.alice.dir, "federation.toml")
	f.alice.ok(new(struct{ FederationID string }), "charter", "new", "--name", "pool", "-o", file, card)
	f.alice.ok(new(struct{ FederationID string }), "charter", "adopt", file)
	f.alice.start()
	f.alice.await("it says that it has no peer", func(s *v1.GetStatusResponse) bool {
		return !s.ChainReady && strings.Contains(s.ChainReason, "0 peers, 1 needed")
	})
	f.alice.ok(new(v1.Key), "key", "new", label, "--wait")
	var address v1.NewAddressResponse
	f.alice.ok(&address, "address", "new", label)
	f.address = address.Address
	f.fund()
	f.pay(f.alice, 1)
	f.pay(f.alice, 2)
	f.stop()
}

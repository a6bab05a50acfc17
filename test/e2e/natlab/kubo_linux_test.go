package natlab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// circuitLifetime is how long a stock relay keeps a circuit open. It also closes a circuit after 128 KiB.
const circuitLifetime = 2 * time.Minute

// A kubo is a stock IPFS node at a public site.
type kubo struct {
	id      string // its peer ID
	tcp, ws string // multiaddrs with the peer ID; the WebSocket is on port 443
	process *kit.Process
}

// needKubo skips the test on a machine without kubo.
func needKubo(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("ipfs"); err != nil {
		t.Skip("needs kubo's program ipfs on PATH")
	}
}

// startKubo starts a node with an rsa or ed25519 key. The node joins the DHT through the bootstrap nodes.
func (f *federation) startKubo(site, keyType string, bootstrap ...*kubo) *kubo {
	f.T.Helper()
	return f.startKuboWith(nil, site, keyType, bootstrap...)
}

// startKuboWith is like startKubo, but also changes some settings to the given JSON values.
func (f *federation) startKuboWith(settings map[string]string, site, keyType string, bootstrap ...*kubo) *kubo {
	f.T.Helper()
	dir := filepath.Join(f.scratch, site)
	host := f.lab.Host(site)
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command("ipfs", args...)
		cmd.Env = []string{"IPFS_PATH=" + dir, "IPFS_TELEMETRY=off"}
		return cmd
	}
	must.Do(f.T, host.Run(command("init", "--empty-repo", "--algorithm", keyType)))
	id, err := configureKubo(filepath.Join(dir, "config"), bootstrap)
	must.Do(f.T, err)
	for name, value := range settings {
		must.Do(f.T, host.Run(command("config", "--json", name, value)))
	}
	k := &kubo{
		id:      id,
		tcp:     fmt.Sprintf("/ip4/%s/tcp/4001/p2p/%s", host.V4, id),
		ws:      fmt.Sprintf("/ip4/%s/tcp/443/ws/p2p/%s", host.V4, id),
		process: kit.Start(f.T, dir+".log", command("daemon"), host.Start),
	}
	kit.Eventually(f.T, site+" is ready", func(context.Context) error {
		if log, _ := os.ReadFile(k.process.Log); !bytes.Contains(log, []byte("Daemon is ready")) {
			return fmt.Errorf("it prints:\n%s", log)
		}
		return nil
	})
	return k
}

// configureKubo replaces the real network with the bootstrap nodes and returns the node's peer ID. All limits keep
// their defaults. The node is told that it's public, because AutoNAT takes minutes to work that out with so few nodes.
func configureKubo(path string, bootstrap []*kubo) (id string, _ error) {
	type object = map[string]any
	var config object
	text, err := os.ReadFile(path)
	if err := errors.Join(err, json.Unmarshal(text, &config)); err != nil {
		return "", err
	}
	peers := []string{}
	for _, k := range bootstrap {
		peers = append(peers, k.tcp)
	}
	maps.Copy(config, object{
		"Bootstrap": peers,
		"AutoConf":  object{"Enabled": false},
		"AutoTLS":   object{"Enabled": false},
		"DNS":       object{},
		"Ipns":      object{},
		"Routing":   object{"Type": "dht"},
		"Internal":  object{"Libp2pForceReachability": "public"},
	})
	addresses := config["Addresses"].(object)
	addresses["Swarm"] = append(addresses["Swarm"].([]any), "/ip4/0.0.0.0/tcp/443/ws")
	if text, err = json.Marshal(config); err != nil {
		return "", err
	}
	return config["Identity"].(object)["PeerID"].(string), os.WriteFile(path, text, 0o600)
}

// initAtHome creates a member that uses the public network and the given seed nodes, with otherwise default settings.
func (f *federation) initAtHome(m *daemons.Member, seeds ...string) {
	f.T.Helper()
	args := []string{"--public-network"}
	for _, seed := range seeds {
		args = append(args, "--seed", seed)
	}
	f.initInside(m, args...)
}

// relayOf returns the node among relays that carries the connection from one member to another.
func (f *federation) relayOf(from, to string, relays []*kubo) (relay *kubo) {
	f.T.Helper()
	f.await("a kubo node relays from "+from+" to "+to, func(l link) bool {
		if l.from != from || l.to != to {
			return true
		}
		i := slices.IndexFunc(relays, func(k *kubo) bool { return strings.Contains(l.GetAddress(), k.id) })
		if i >= 0 {
			relay = relays[i]
		}
		return i >= 0
	})
	return relay
}

// payMany is like Pay, for a list of 500 payees. All members propose the list concurrently.
func (f *federation) payMany(payoutID string) {
	f.T.Helper()
	order := &pb.PayoutOrder{Payees: []*pb.Payee{{Address: daemons.Payee(payoutID), AmountSat: daemons.PayeeAmount}}}
	for i := range 500 {
		order.Payees = append(order.Payees, &pb.Payee{Address: daemons.Payee(fmt.Sprint(i)), AmountSat: 10_000})
	}
	ctx, cancel := context.WithTimeout(f.T.Context(), kit.WaitTimeout)
	defer cancel()
	request := daemons.PayoutApproval(payoutID, order)
	errs := make([]error, len(f.Members))
	var approvals sync.WaitGroup
	for i, m := range f.Members {
		approvals.Go(func() { _, errs[i] = m.API.Approve(ctx, request) })
	}
	approvals.Wait()
	must.Do(f.T, errors.Join(errs...))
	f.Confirm(payoutID)
}

// None of the members can be dialed, and hole punching can't reach carol, dave or erin, so every quorum needs the
// relays. Erin's firewall only allows port 443. The first seed has an RSA key, like most IPFS bootstrap peers.
func TestFiveMembersAtHomeNeedOnlyStockKubo(t *testing.T) {
	t.Parallel()
	needKubo(t)
	f := newFederation(t, "home", false, map[string]natlab.Access{
		"alice": natlab.Preserving, "bob": natlab.Remapping, "carol": natlab.Symmetric,
		"dave": natlab.Symmetric, "erin": natlab.Preserving,
	}, "kubo1", "kubo2", "kubo3", "kubo4")
	must.Do(f.T, f.lab.AllowOnly("erin", 443, rpcPort))
	first := f.startKubo("kubo1", "rsa")
	kubos := []*kubo{first}
	for _, site := range []string{"kubo2", "kubo3", "kubo4"} {
		kubos = append(kubos, f.startKubo(site, "ed25519", kubos...))
	}
	for _, m := range f.Members {
		if m.Name == "erin" {
			f.initAtHome(m, first.ws)
		} else {
			f.initAtHome(m, first.tcp)
		}
	}

	f.step("the members create the federation", func() {
		if code := f.CreateByCode(); strings.Contains(code, "@") {
			t.Errorf("the code is %s, want no address in it, because nobody can dial the first founder", code)
		}
	})
	f.Start()
	f.await("all are connected", link.isUp)
	f.step("they make a key and are funded", func() {
		f.AwaitHealth()
		f.Fund(3)
	})
	f.step("they pay", func() { f.Pay("first") })

	relay := f.relayOf("carol", "dave", kubos)
	first.process.Kill(t)
	relay.process.Kill(t)
	lost := time.Now()
	f.await("all are connected without their only seed node and the relay of carol and dave", func(l link) bool {
		return l.isUp() && l.seenAfter(lost.Add(time.Second))
	})

	// All addresses that the members have stored for alice are now stale.
	for _, m := range f.Members {
		m.Kill()
	}
	must.Do(f.T, f.lab.Renumber("alice"))
	f.Start()
	f.await("all are connected after all have restarted", link.isUp)
	f.step("they pay again", func() { f.Pay("second") })
	f.step("they pay a list of 500 payees", func() { f.payMany("many") })
}

func TestMembersPunchAHoleThroughAStockRelay(t *testing.T) {
	t.Parallel()
	f := startPair(t, "hole", natlab.Preserving, natlab.Remapping)
	f.awaitPunching("both are connected directly", f.isBest)
}

// startPair starts a federation of two members behind NATs, whose only seed node is a kubo node.
func startPair(t *testing.T, name string, alice, bob natlab.Access) *federation {
	t.Helper()
	needKubo(t)
	f := newFederation(t, name, false, map[string]natlab.Access{"alice": alice, "bob": bob}, "kubo1")
	relay := f.startKubo("kubo1", "ed25519")
	for _, m := range f.Members {
		f.initAtHome(m, relay.tcp)
	}
	f.CreateByFiles()
	f.Start()
	return f
}

// The two members are only connected by circuits, and there's no third member to forward their messages.
func TestMembersStayConnectedBeyondTheLifetimeOfAStockCircuit(t *testing.T) {
	level.Need(t, level.Long)
	t.Parallel()
	f := startPair(t, "circuit", natlab.Symmetric, natlab.Symmetric)
	f.await("both are connected through the relay", func(l link) bool { return l.isUp() && l.isRelayed() })
	expired := time.Now().Add(circuitLifetime)
	f.AwaitHealth()
	f.Fund(1)
	<-time.After(time.Until(expired)) // the relay's clock is what this test is about
	f.await("both are connected after the first circuit has ended", func(l link) bool {
		return l.isUp() && l.seenAfter(expired)
	})
	f.Pay("after-two-minutes")
	for _, m := range f.Members {
		log, err := os.ReadFile(m.Process.Log)
		must.Do(f.T, err)
		if bytes.Contains(log, []byte("member down")) || bytes.Contains(log, []byte("relay failed")) {
			t.Errorf("%s lost the other member or blamed the relay, want a renewed circuit:\n%s", m.Name, log)
		}
	}
}

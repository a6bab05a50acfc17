package e2e

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/test/kit"
)

var p2poolv2 = flag.String("p2poolv2", "", "path of p2poolv2_sim, built as in docs/trust/testing.md: TestPoolNodes runs five of them")

const (
	shareSeconds   = 2
	sharesPerBlock = 6
	windowShares   = 40
	// hashrate is that of the smallest miner, in hashes per second; the others have 2 to 5 times as much.
	hashrate = 1e12
	// multiplier gives the window about windowShares: on regtest a share needs half as many hashes as its difficulty says.
	multiplier = windowShares * shareSeconds * 15 * hashrate / 2
	// poolFee is what the pool nodes pay the federation, as docs/run/pools.md recommends, in hundredths of a per cent.
	poolFee = 9999
)

// swarm is a federation with P2Poolv2 nodes, one beside each member.
type swarm struct {
	*federation
	zmq, address string
	nodes        []*poolNode
	anchor       int64 // time from which the share chain counts
	ratio        int   // shares for each block; 0: the pool finds none
}

type poolNode struct {
	dir, peer, api, stratum string
	miner                   string
	process                 *kit.Process
}

// TestPoolNodes: the pool nodes find real blocks without proof of work. Each member asks its own node, and all of them come
// to the same owners, also while nodes are dead, behind or hanging. A payday pays the miners.
func TestPoolNodes(t *testing.T) {
	if *p2poolv2 == "" {
		t.Skip("needs P2Poolv2 nodes: -p2poolv2 names the program, docs/trust/testing.md says how to build it")
	}
	s := &swarm{federation: newFederation(t), zmq: kit.FreeAddress(t), ratio: sharesPerBlock}
	var height uint32
	play(t, []step{
		{"found, and generate a key", s.begin},
		{"start the pool nodes", func() {
			s.anchor = time.Now().Unix()
			for i := range s.nodes {
				s.startNode(i)
			}
		}},
		{"five blocks", func() {
			for range 5 {
				s.credited(s.nextBlock())
			}
		}},
		{"a block without the pool node of bob", func() {
			s.nodes[1].process.Kill(t)
			height = s.nextBlock()
			s.credited(height)
		}},
		{"which knows it when it is back", func() { s.startNode(1); s.credits(height) }},
		{"a block while those of bob and dave hang", func() {
			s.signal(syscall.SIGSTOP, 1, 3)
			height = s.nextBlock()
			s.await(s.alice, height, "three members agree, and wait for one more", func(r *v1.GetRewardResponse) bool {
				return r.Coin.State == "open" && len(r.Coin.Tables) == threshold-1 && r.Missing == 1
			})
			s.signal(syscall.SIGCONT, 1, 3)
		}},
		{"they continue", func() { s.credited(height); s.credited(s.nextBlock()) }},
		{"all pool nodes start again, and find no more blocks", func() {
			for _, p := range s.nodes {
				p.process.Terminate(t)
			}
			s.ratio = 0
			for i := range s.nodes {
				s.startNode(i)
			}
			s.credited(s.height())
		}},
		{"payday", s.payday},
	})
}

func (s *swarm) begin() {
	s.found()
	s.node.Args = append(s.node.Args, "-zmqpubhashblock=tcp://"+s.zmq)
	for i, m := range s.members {
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, payees(1)[i].Script)
		if err != nil {
			s.Fatal(err)
		}
		p := &poolNode{dir: m.dir + "-pool", miner: address, peer: kit.FreeAddress(s.T), api: kit.FreeAddress(s.T), stratum: kit.FreeAddress(s.T)}
		s.nodes = append(s.nodes, p)
		m.configure("source = 'none'", "source = 'p2poolv2'")
		m.configure("url = ''", "url = 'http://"+p.api+"'")
		m.configure("difficulty_multiplier = 1.0", fmt.Sprintf("difficulty_multiplier = %.1f", float64(multiplier)))
		m.start()
	}
	s.connected()
	s.alice.ok(new(v1.Key), "key", "new", label, "--wait")
	var state v1.GetPoolResponse
	s.alice.ok(&state, "pool", "address")
	s.address = state.Address
	elsewhere, err := bitcoin.EncodeAddress(bitcoin.Regtest, payees(2)[0].Script)
	if err != nil {
		s.Fatal(err)
	}
	s.node.Start(s.T, elsewhere)
	s.mine(1)
}

func (s *swarm) startNode(i int) {
	s.Helper()
	p := s.nodes[i]
	if err := os.MkdirAll(filepath.Join(p.dir, "stats"), 0o700); err != nil {
		s.Fatal(err)
	}
	var peers []string
	for _, other := range s.nodes {
		if other != p && other.process != nil {
			peers = append(peers, fmt.Sprintf("%q", tcpAddress(other.peer)))
		}
	}
	port := func(address string) string { _, port, _ := net.SplitHostPort(address); return port }
	config := fmt.Sprintf(`[network]
listen_address = %q
dial_peers = [%s]
max_pending_incoming = 10
max_pending_outgoing = 10
max_established_incoming = 50
max_established_outgoing = 50
max_established_per_peer = 1
max_workbase_per_second = 10
max_userworkbase_per_second = 10
max_miningshare_per_second = 100
max_inventory_per_second = 100
max_transaction_per_second = 100
max_requests_per_second = 100
dial_timeout_secs = 30

[store]
path = "%s/store"

[stratum]
wait_for_chain_sync = false
hostname = "127.0.0.1"
port = %s
start_difficulty = 1
minimum_difficulty = 1
bootstrap_address = %q
zmqpubhashblock = "tcp://%s"
network = "regtest"
version_mask = "1fffe000"
difficulty_multiplier = %.1f
pool_signature = "frostfed"
fee_address = %q
fee = %d

[bitcoinrpc]
url = "http://%s"
username = %q
password = %q

[logging]
console = true
level = "info"
stats_dir = "%s/stats"

[api]
hostname = "127.0.0.1"
port = %s

[sim]
enabled = true
miner_address = %q
hashrate = %.1f
block_to_share_ratio = %d
seed = %d
propagation_delay_ms = 300
asert_anchor_time = %d
network_hashrate = %.0f
ideal_block_time_secs = %d
`, tcpAddress(p.peer), strings.Join(peers, ", "), p.dir, port(p.stratum), s.nodes[0].miner, s.zmq, float64(multiplier), s.address, poolFee,
		s.node.Addr, kit.RPCUser, s.password(), p.dir, port(p.api),
		p.miner, float64(i+1)*hashrate, s.ratio, time.Now().UnixNano()>>20, s.anchor, float64(15*hashrate), shareSeconds)
	path := filepath.Join(p.dir, "config.toml")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		s.Fatal(err)
	}
	p.process = kit.Start(s.T, filepath.Join(p.dir, "log"), exec.Command(*p2poolv2, "--config", path), nil)
}

func tcpAddress(address string) string {
	host, port, _ := net.SplitHostPort(address)
	return "/ip4/" + host + "/tcp/" + port
}

func (s *swarm) password() string {
	s.Helper()
	text, err := os.ReadFile(s.node.PasswordFile())
	if err != nil {
		s.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func (s *swarm) signal(signal os.Signal, nodes ...int) {
	s.Helper()
	for _, i := range nodes {
		if err := s.nodes[i].process.Cmd.Process.Signal(signal); err != nil {
			s.Fatal(err)
		}
	}
}

// height is that of the Bitcoin node.
func (s *swarm) height() (height uint32) {
	s.Helper()
	if err := s.node.Call(s.Context(), &height, "getblockcount"); err != nil {
		s.Fatal(err)
	}
	return height
}

// nextBlock waits until the pool finds a block, and returns its height.
func (s *swarm) nextBlock() uint32 {
	s.Helper()
	next := s.height() + 1
	kit.Eventually(s.T, "the pool finds a block", func(context.Context) error {
		if s.height() < next {
			return fmt.Errorf("the newest one has height %d", next-1)
		}
		return nil
	})
	return next
}

func (s *swarm) await(m *member, height uint32, what string, holds func(*v1.GetRewardResponse) bool) {
	s.Helper()
	kit.Eventually(s.T, fmt.Sprintf("%s, block %d: %s", m.name, height, what), func(ctx context.Context) error {
		var r v1.GetRewardResponse
		if err := m.try(ctx, &r, "pool", "reward", fmt.Sprint(height)); err != nil || holds(&r) {
			return err
		}
		return fmt.Errorf("%v", &r)
	})
}

// credited waits until all members know the owners of a block, on whom those who spoke agree to the satoshi. When enough
// members did, the others need not speak.
func (s *swarm) credited(height uint32) {
	s.Helper()
	for _, m := range s.members {
		s.await(m, height, "credited", func(r *v1.GetRewardResponse) bool {
			for _, t := range r.Coin.Tables {
				if t.Owners != r.Coin.Tables[0].Owners {
					s.Fatalf("block %d: %v", height, r)
				}
			}
			return r.Coin.State == "credited" && len(r.Coin.Tables) >= threshold
		})
	}
}

// workers returns who worked for a block, as the pool node of a member says.
func workers(ctx context.Context, m *member, hash string) (pool.Weights, error) {
	var out struct {
		Weights []struct {
			Address string
			Weight  uint64
		}
	}
	if err := m.try(ctx, &out, "pool", "try", hash, "--timeout", kit.Patience.String()); err != nil {
		return nil, err
	}
	weights := make(pool.Weights)
	for _, w := range out.Weights {
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, w.Address)
		if err != nil {
			return nil, err
		}
		weights[string(script)] = w.Weight
	}
	return weights, nil
}

// credits compares what the pool nodes of all members say about a block with each other, and with the coinbase. It
// returns what the federation owes each miner.
func (s *swarm) credits(height uint32) (owed pool.Table) {
	s.Helper()
	var hash string
	if err := s.node.Call(s.Context(), &hash, "getblockhash", height); err != nil {
		s.Fatal(err)
	}
	var weights pool.Weights
	for _, m := range s.members {
		var w pool.Weights
		kit.Eventually(s.T, fmt.Sprintf("%s has the shares of block %d", m.name, height), func(ctx context.Context) (err error) {
			w, err = workers(ctx, m, hash)
			return err
		})
		if weights == nil {
			weights = w
		}
		if !maps.Equal(w, weights) {
			s.Errorf("block %d: %s has weights %x, others %x", height, m.name, w, weights)
		}
	}
	var toMiners, toFederation bitcoin.Sat
	paid := make(map[string]bitcoin.Sat)
	for _, o := range s.node.Block(s.T, hash).Transactions[0].TxOut {
		switch address, err := bitcoin.EncodeAddress(bitcoin.Regtest, o.PkScript); {
		case err != nil: // the witness commitment
		case address == s.address:
			toFederation += bitcoin.Sat(o.Value)
		default:
			paid[string(o.PkScript)] += bitcoin.Sat(o.Value)
			toMiners += bitcoin.Sat(o.Value)
		}
	}
	for _, a := range pool.Apportion(toMiners, weights) {
		// P2Poolv2 rounds down, and the last miner gets the rest.
		if off := paid[a.Script] - a.Amount; off < -1 || off > bitcoin.Sat(len(weights)) {
			s.Errorf("block %d pays %d sat to %x, and the weights give it %d", height, paid[a.Script], a.Script, a.Amount)
		}
	}
	if len(paid) != len(weights) || toFederation == 0 {
		s.Errorf("block %d pays %v to the federation and %d miners, and the weights have %d", height, toFederation, len(paid), len(weights))
	}
	return pool.Apportion(toFederation, weights)
}

// payday compares all blocks, and has others find more until the pool's miners are paid.
func (s *swarm) payday() {
	var owed pool.Table
	last := s.height()
	for height := uint32(2); height <= last; height++ {
		owed = pool.Join(owed, s.credits(height))
	}
	s.Logf("%d blocks of the pool: all members have the same weights for each", last-1)
	var state v1.GetPoolResponse
	for _, m := range s.members {
		kit.Eventually(s.T, m.name+" owes the miners what the blocks say", func(ctx context.Context) error {
			if err := m.try(ctx, &state, "pool"); err != nil {
				return err
			}
			if len(state.Coins) != int(last-1) || bitcoin.Sat(state.Balance) != owed.Sum() {
				return fmt.Errorf("%d sat in %d coins, not %d in %d", state.Balance, len(state.Coins), owed.Sum(), last-1)
			}
			return nil
		})
	}
	s.mine(int(max(state.Payday, last+100)) - int(last))
	var txid string
	kit.Eventually(s.T, "a payday spends the coins", func(ctx context.Context) error {
		if err := s.alice.try(ctx, &state, "pool"); err != nil {
			return err
		}
		txid = state.Coins[0].Payday
		return s.node.InMempool(ctx, txid)
	})
	payday := findTx(s.node.Block(s.T, s.mine(1)), txid)
	if len(payday.TxIn) != int(last-1) {
		s.Errorf("the payday spends %d coins of %d", len(payday.TxIn), last-1)
	}
	for _, a := range owed {
		i := slices.IndexFunc(payday.TxOut, func(o *wire.TxOut) bool { return string(o.PkScript) == a.Script })
		if i < 0 {
			s.Errorf("nothing is paid to %x, which is owed %v", a.Script, a.Amount)
			continue
		}
		got := bitcoin.Sat(payday.TxOut[i].Value)
		if got > a.Amount || got < a.Amount*99/100 {
			s.Errorf("%x got %v of %v", a.Script, got, a.Amount)
		}
		s.Logf("a miner gets %v of %v", got, a.Amount)
	}
}

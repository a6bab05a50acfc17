package natlab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/kit"
)

const (
	threshold = 4
	label     = "payouts"
	oneWay    = 20 * time.Millisecond
)

// federation is five members at sites of one laboratory, and what they need.
type federation struct {
	*testing.T
	lab     *Lab
	v6      bool
	members []*program
	seed    *program          // no member; nil if a member is
	charter string            // file
	names   map[string]string // of peer IDs
	node    *kit.Bitcoin
	chain   string // where members reach it
	address string // of the key, to which the node mines
	paid    int    // payouts so far
	seen    map[link]*history
	started time.Time
	trace   []string // changes of links, printed if the test fails
}

// link is the way from one member to another, as the first sees it.
type link struct{ from, to string }

// way is the state of a link.
type way struct {
	up      bool
	relay   string // name of the relay; empty if direct
	address string // of the other end, as libp2p writes it
	rtt     float64
	seen    time.Time
	trouble string
}

// seedSite is the site of a seed that is no member.
const seedSite = "seed"

const directQUIC = "direct, QUIC"

func (w way) String() string {
	switch {
	case !w.up:
		return "away: " + w.trouble
	case w.relay != "":
		return "relayed by " + w.relay
	case strings.Contains(w.address, "/quic-v1"):
		return directQUIC
	}
	return "direct, TCP"
}

// history is when a link first was something, since the members were started, and
// what it was last.
type history struct {
	up, direct time.Duration
	state      string
}

// look asks all running members how they reach the others.
func (f *federation) look(ctx context.Context) (map[link]way, error) {
	out := make(map[link]way)
	for _, m := range f.members {
		if m.process == nil {
			continue
		}
		if !m.process.Running() {
			f.Fatalf("%s has ended:\n%s", m.name, kit.Tail(m.process.Log, 15))
		}
		list, err := call(ctx, m.ListMembers, &v1.ListMembersRequest{})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.name, err)
		}
		for _, other := range list.Members {
			if other.Self {
				continue
			}
			w := way{up: other.Up, address: other.Address, rtt: other.RttMs, seen: other.LastSeen.AsTime(), trouble: other.LastError}
			if before, _, ok := strings.Cut(other.Address, "/p2p-circuit"); ok {
				w.relay = f.names[before[strings.LastIndex(before, "/")+1:]]
			}
			l := link{m.name, other.Member.Name}
			out[l] = w
			h := f.seen[l]
			if h == nil {
				h = &history{}
				f.seen[l] = h
			}
			if state := w.String(); state != h.state {
				h.state = state
				f.trace = append(f.trace, fmt.Sprintf("%6.1f s  %s to %s: %s", time.Since(f.started).Seconds(), l.from, l.to, state))
			}
			if h.up == 0 && w.up {
				h.up = time.Since(f.started)
			}
			if h.direct == 0 && w.up && w.relay == "" {
				h.direct = time.Since(f.started)
			}
		}
	}
	return out, nil
}

// await looks until every link is as wanted, and returns how long that took and
// for which link it took longest.
func (f *federation) await(what string, wanted func(link, way) bool) waited {
	f.Helper()
	begin := time.Now()
	var last waited
	kit.Eventually(f.T, what, func(ctx context.Context) error {
		ways, err := f.look(ctx)
		if err != nil {
			return err
		}
		var errs []error
		for _, l := range slices.SortedFunc(maps.Keys(ways), compareLinks) {
			if !wanted(l, ways[l]) {
				last.link = l
				errs = append(errs, fmt.Errorf("%s to %s is %v", l.from, l.to, ways[l]))
			}
		}
		return errors.Join(errs...)
	})
	last.time = time.Since(begin)
	return last
}

// waited is how long something took, and for which link it took longest, if for
// any.
type waited struct {
	time time.Duration
	link link
}

func compareLinks(a, b link) int {
	return strings.Compare(a.from+" "+a.to, b.from+" "+b.to)
}

func between(l link, a, b string) bool { return l == link{a, b} || l == link{b, a} }

func up(_ link, w way) bool { return w.up }

func (f *federation) member(name string) *program {
	return f.members[slices.IndexFunc(f.members, func(m *program) bool { return m.name == name })]
}

// found makes data folders and a charter. Of the others the members know the peer
// IDs, and of those that are public, and say so, addresses.
func (f *federation) found(configure func(*program)) {
	f.Helper()
	var cards []string
	var seeds []string
	if f.seed != nil {
		seeds = append(seeds, f.seed.serve())
		f.seed.kill()
		f.names[f.seed.peerID] = f.seed.name
	}
	for _, m := range f.members {
		listen := fmt.Sprintf("/ip4/0.0.0.0/tcp/%d", Port)
		if f.v6 {
			listen = fmt.Sprintf("/ip6/::/tcp/%d", Port)
		}
		public := f.lab.site(m.name).access(f.v6) == Public
		if public {
			listen = listenOn(m.host, f.v6)[0]
		}
		m.init(f.node, f.chain, seeds, listen)
		if public {
			m.configure(map[string]string{"reachability": "'public'"})
			m.card()
			seeds = append(seeds, listen+"/p2p/"+m.peerID)
		}
		configure(m)
		cards = append(cards, m.card())
		f.names[m.peerID] = m.name
	}
	f.charter = filepath.Join(filepath.Dir(f.members[0].dir), "charter.toml")
	file := f.charter
	var charter struct{ T, N int }
	f.members[0].run(&charter, append([]string{"charter", "new", "--name", "pool", "--threshold", fmt.Sprint(threshold), "-o", file}, cards...)...)
	for _, m := range f.members {
		var adopted struct{ FederationID string }
		m.run(&adopted, "charter", "adopt", file)
	}
}

// spend makes a key and gives it coins.
func (f *federation) spend() {
	f.Helper()
	begin := time.Now()
	f.generateKey()
	f.note(waited{time: time.Since(begin)}, "key generated")
	f.fund()
}

// generateKey makes the key, and coins of it.
func (f *federation) generateKey() {
	f.Helper()
	ask(f.members[0], f.members[0].NewKey, &v1.NewKeyRequest{Label: label})
	for _, m := range f.members {
		kit.Eventually(f.T, m.name+" has the key", func(ctx context.Context) error {
			list, err := call(ctx, m.ListKeys, &v1.ListKeysRequest{})
			if err == nil && (len(list.Keys) != 1 || !list.Keys[0].Active) {
				err = fmt.Errorf("keys are %v", list.Keys)
			}
			return err
		})
	}
}

// fund mines coinbase rewards to the key and lets them mature.
func (f *federation) fund() {
	f.Helper()
	f.address = ask(f.members[1], f.members[1].NewAddress, &v1.NewAddressRequest{Key: label}).Address
	f.node.Start(f.T, f.address)
	f.node.Mine(f.T, 3)
	f.mine(100)
}

// mine adds blocks and waits until all running members have seen them and can sign.
func (f *federation) mine(blocks int) string {
	f.Helper()
	hashes := f.node.Mine(f.T, blocks)
	tip := hashes[len(hashes)-1]
	for _, m := range f.members {
		if m.process == nil {
			continue
		}
		kit.Eventually(f.T, m.name+" has seen block "+tip, func(ctx context.Context) error {
			s, err := call(ctx, m.GetStatus, &v1.GetStatusRequest{})
			if err == nil && (s.Tip.GetHash() != tip || !s.Ready) {
				err = fmt.Errorf("tip %s, not ready because of %v", s.Tip.GetHash(), s.Unready)
			}
			return err
		})
	}
	return tip
}

// pay has all running members add a list, one of them last, and makes sure that a block pays
// everybody on it.
func (f *federation) pay(last string) waited {
	f.Helper()
	f.paid++
	var payees []bitcoin.Payee
	rows := fmt.Sprintf("reference,payout %d\naddress,sats,label\n", f.paid)
	for i := range 20 {
		p := bitcoin.Payee{Script: append([]byte{0x00, 0x14}, bytes.Repeat([]byte{byte(f.paid), byte(i)}, 10)...), Amount: bitcoin.Sat(1_000_000 + i), Label: fmt.Sprintf("miner-%02d", i)}
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, p.Script)
		if err != nil {
			f.Fatal(err)
		}
		payees = append(payees, p)
		rows += fmt.Sprintf("%s,%d,%s\n", address, p.Amount, p.Label)
	}
	file := &v1.PayoutFile{Name: "list.csv", Content: []byte(rows)}
	for _, m := range f.members {
		if m.process != nil && m.name != last {
			ask(m, m.AddPayoutList, &v1.AddPayoutListRequest{File: file})
		}
	}
	begin := time.Now()
	m := f.member(last)
	list := ask(m, m.Pay, &v1.PayRequest{List: &v1.PayRequest_File{File: file}}).List
	var took waited
	kit.Eventually(f.T, "the payout is signed, and the node has it", func(ctx context.Context) error { // fees may rise meanwhile, and replace it
		res, err := call(ctx, m.WaitRequest, &v1.WaitRequestRequest{Id: list.RequestId, TimeoutSeconds: 10})
		if err != nil {
			return err
		}
		if !res.Reached {
			return fmt.Errorf("request is %v", res.Request)
		}
		if took == (waited{}) {
			took.time = time.Since(begin)
		}
		return f.node.InMempool(ctx, res.Request.Txid)
	})
	block := f.node.Block(f.T, f.mine(1))
	signed := ask(m, m.GetRequest, &v1.GetRequestRequest{Id: list.RequestId}).Request
	for _, tx := range block.Transactions {
		if tx.TxID() != signed.Txid {
			continue
		}
		// Not always the same signatures: two coordinators may have finished at once.
		for i, in := range tx.TxIn {
			if len(signed.Signatures) != len(tx.TxIn) || len(in.Witness) != 1 || len(in.Witness[0]) != 64 {
				f.Errorf("input %d carries %x, and there are %d signatures", i, in.Witness, len(signed.Signatures))
			}
		}
		for _, p := range payees {
			if !slices.ContainsFunc(tx.TxOut, func(out *wire.TxOut) bool {
				return bytes.Equal(out.PkScript, p.Script) && out.Value == int64(p.Amount)
			}) {
				f.Errorf("%s does not pay %s", signed.Txid, p.Label)
			}
		}
		return took
	}
	f.Fatalf("the block does not hold %s", signed.Txid)
	return waited{}
}

// newFederation prepares a laboratory with the five members and a Bitcoin node.
func newFederation(t *testing.T, name string, v6 bool, access map[string]Access) *federation {
	t.Helper()
	if !*full {
		t.Skip("needs -full")
	}
	site := func(name string, a Access) Site {
		if v6 {
			return Site{Name: name, V6: a}
		}
		return Site{Name: name, V4: a}
	}
	var sites []Site
	names := slices.Sorted(maps.Keys(access))
	for _, name := range names {
		sites = append(sites, site(name, access[name]))
	}
	f := &federation{T: t, lab: newLab(t, name, oneWay, sites...), v6: v6, names: make(map[string]string), seen: make(map[link]*history)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("what happened to the links:\n" + strings.Join(f.trace, "\n"))
		}
	})
	scratch, err := os.MkdirTemp(os.Getenv(scratchEnv), name+"-")
	if err != nil {
		t.Fatal(err)
	}
	backbone := f.lab.Backbone
	f.node = &kit.Bitcoin{Binary: os.Getenv(btcdEnv), Dir: filepath.Join(scratch, "btcd"),
		Addr: "127.0.0.1:18443", StartBy: backbone.Start, Dial: backbone.DialContext}
	f.node.Prepare(t)
	f.chain = netip.AddrPortFrom(backbone.addr(v6), 18443).String()
	forward(t, backbone, f.chain, f.node.Addr)
	for _, name := range names {
		p := newProgram(t, scratch, name, f.lab.Host(name))
		if name == seedSite {
			f.seed = p
			continue
		}
		f.members = append(f.members, p)
	}
	return f
}

// forward takes connections at one address of a node to another: btcd answers only
// on loopback without TLS.
func forward(t *testing.T, n *Node, from, to string) {
	t.Helper()
	var listener net.Listener
	if err := n.Do(func() (err error) {
		listener, err = net.Listen("tcp", from)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				out, err := n.DialContext(context.Background(), "tcp", to)
				if err != nil {
					return
				}
				defer out.Close()
				go func() {
					io.Copy(out, in)
					out.(*net.TCPConn).CloseWrite()
				}()
				io.Copy(in, out)
			}()
		}
	}()
}

// TestFederation: five members, four of them behind NATs of four kinds, know two
// addresses: of the fifth, who relays for nobody, and of a seed that runs frostfed
// bootstrap. They meet, make a key and pay with it, and go on through what happens to them.
func TestFederation(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "v4", false, map[string]Access{
		"alice": Public, "bob": Preserving, "carol": Remapping, "dave": Symmetric, "erin": FullCone, seedSite: Public})
	alice, dave := f.member("alice"), f.member("dave")
	f.found(func(m *program) {
		if m == alice {
			m.configure(map[string]string{"relay": "false"})
		}
	})
	f.seed.serve(f.charter)
	f.start()
	f.note(f.await("all are connected", up), "all are connected")
	f.note(f.await("all are as near as they can be", f.best), "each pair is connected directly that can be")
	f.spend()
	f.note(f.pay("dave"), "paid, last added by dave")
	f.paths()

	f.must(f.lab.Cut("erin", "carol"))
	f.note(f.await("erin and carol are relayed", func(l link, w way) bool {
		return w.up && (w.relay != "" || !between(l, "erin", "carol"))
	}), "what erin sends to carol is lost: they meet through a relay")
	f.note(f.pay("erin"), "paid, last added by erin")
	f.must(f.lab.Heal())
	healed := time.Now()

	f.must(f.lab.Isolate("dave"))
	dave.kill()
	f.must(f.lab.Heal())
	restarted := time.Now()
	dave.start("run")
	f.note(f.await("dave is back", func(l link, w way) bool {
		return w.up && (w.seen.After(restarted) || l.from != "dave" && l.to != "dave")
	}), "power fails at dave, and the others hear nothing: he is back after his start")

	f.must(f.lab.Renumber("bob"))
	renumbered, at := time.Now(), f.lab.Outside("bob", f.v6).String()
	f.note(f.await("bob is back", func(l link, w way) bool {
		if l.from != "bob" && l.to != "bob" {
			return w.up
		}
		return w.up && w.seen.After(renumbered.Add(oneWay)) && (l.to != "bob" || w.relay != "" || strings.Contains(w.address, "/"+at+"/"))
	}), "bob's provider gives him another address: he is back at it")

	f.await("all are as near as they can be", f.best)
	f.note(waited{time: time.Since(healed)}, "since erin's way to carol was mended: each pair is connected directly again that can be")
	f.note(f.pay("bob"), "paid, last added by bob")

	alice.kill()
	f.seed.kill()
	f.note(f.await("the others are connected", func(l link, w way) bool { return w.up && w.relay != seedSite || l.to == "alice" }),
		"alice and the seed, which relayed, are gone: the others are connected without them")
	f.note(f.pay("carol"), "paid by four of five, last added by carol")
	alice.start("run")
	f.note(f.await("alice is back", up), "alice is back")
	f.note(f.await("all are as near as they can be", f.best), "until each pair is connected directly that can be")
	f.note(f.pay("alice"), "paid, last added by alice")
	f.paths()
}

// TestFederationIPv6: firewalls and NATs of IPv6. QUIC is allowed, but UDP is
// blocked at carol, for whom a hole must be punched for TCP, and TCP between alice and bob. Then links get bad in other ways.
func TestFederationIPv6(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "v6", true, map[string]Access{
		"alice": Public, "bob": Public, "carol": Preserving, "dave": Symmetric, "erin": Firewall})
	f.found(func(m *program) {
		tcpAndQUIC := listenOn(m.host, true)
		m.configure(map[string]string{"quic": "true", "listen": fmt.Sprintf("['%s', '%s']", tcpAndQUIC[0], tcpAndQUIC[1])})
	})
	f.must(f.lab.BlockUDP("carol"))
	f.must(f.lab.CutTCP("alice", "bob")) // else TCP may be faster
	f.start()
	f.note(f.await("all are connected", up), "all are connected")
	f.note(f.await("all are as near as they can be", f.best), "each pair is connected directly that can be")
	f.spend()
	f.note(f.pay("dave"), "paid, last added by dave")
	for l, w := range f.paths() {
		if w.String() == directQUIC && (l.from == "carol" || l.to == "carol") {
			t.Errorf("%s reaches %s by QUIC, and UDP is blocked", l.from, l.to)
		}
		if between(l, "alice", "bob") && w.String() != directQUIC {
			t.Errorf("%s reaches %s by %v, not by QUIC", l.from, l.to, w)
		}
	}

	f.must(f.lab.Narrow("carol"))
	f.note(f.pay("carol"), "carol's provider takes packets of 1280 bytes and does not say so: paid, last added by carol")
	f.must(f.lab.Lossy("erin", 5))
	f.note(f.pay("erin"), "every fifth packet from or to erin is lost: paid, last added by erin")
	if n, err := f.lab.Lost(); err != nil || n == 0 {
		t.Errorf("%d packets were lost: %v", n, err)
	}

	resume := f.member("bob").suspend()
	f.note(f.await("bob is missed", func(l link, w way) bool { return !w.up || l.to != "bob" }), "bob's laptop is closed: the others notice")
	f.note(f.pay("dave"), "paid by four of five, last added by dave")
	resume()
	resumed := time.Now()
	f.note(f.await("bob is back", func(l link, w way) bool { return w.up && (l.to != "bob" || w.seen.After(resumed)) }), "bob's laptop is opened: all are connected")
	f.note(f.pay("bob"), "paid, last added by bob")
}

func (f *federation) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// note prints a line of results.
func (f *federation) note(took waited, what string) {
	f.Helper()
	if took.link != (link{}) {
		what += "; last " + took.link.from + " to " + took.link.to
	}
	f.Logf("%6.1f s  %s", took.time.Seconds(), what)
}

// start runs all members.
func (f *federation) start() {
	f.started = time.Now()
	for _, m := range f.members {
		m.start("run")
	}
}

// best reports whether a link is direct, if it can be.
func (f *federation) best(l link, w way) bool {
	is := func(member string) Behaviour {
		access := f.lab.site(member).access(f.v6)
		return claims[slices.IndexFunc(claims, func(c claim) bool { return c.access == access })].is
	}
	return w.up && (w.relay == "" || !punchable(is(l.from), is(l.to)))
}

// paths prints how each pair is connected, and since when, and returns what each
// end says.
func (f *federation) paths() map[link]way {
	f.Helper()
	ways, err := f.look(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	for _, l := range slices.SortedFunc(maps.Keys(ways), compareLinks) {
		if l.from > l.to {
			continue
		}
		w, back := ways[l], ways[link{l.to, l.from}]
		h, b := f.seen[l], f.seen[link{l.to, l.from}]
		first := fmt.Sprintf("up after %4.1f s", max(h.up, b.up).Seconds())
		if w.relay == "" {
			first += fmt.Sprintf(", direct after %4.1f s", max(h.direct, b.direct).Seconds())
		}
		state := w.String()
		if back.String() != state {
			state += " / " + back.String()
		}
		access := func(name string) string { return fmt.Sprintf("%s (%s)", name, f.lab.site(name).access(f.v6)) }
		f.Logf("%-18s %-18s %-18s round trip %3.0f ms, %s", access(l.from), access(l.to), state, w.rtt, first)
	}
	return ways
}

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/test/kit"
)

const (
	n, threshold = 5, 4
	label        = "payouts"
	miners       = 20
)

// federation is five members and a Bitcoin node.
type federation struct {
	*testing.T
	members                       []*member
	alice, bob, carol, dave, erin *member
	node                          *kit.Bitcoin
	address                       string // of the key, to which the node mines
	noise                         []net.Conn
}

// newFederation prepares five members and a Bitcoin node. Nothing runs yet.
func newFederation(t *testing.T) *federation {
	t.Helper()
	dir := folder(t)
	f := &federation{T: t, node: kit.NewBitcoin(t, filepath.Join(dir, "bitcoin"))}
	for _, m := range []struct {
		name string
		as   **member
	}{{"alice", &f.alice}, {"bob", &f.bob}, {"carol", &f.carol}, {"dave", &f.dave}, {"erin", &f.erin}} {
		*m.as = &member{t: t, name: m.name, dir: filepath.Join(dir, m.name), phrase: filepath.Join(dir, m.name+".pass"), listen: kit.FreeAddress(t)}
		f.members = append(f.members, *m.as)
	}
	return f
}

// TestFederation is one story: each step goes on from where the last one ended.
func TestFederation(t *testing.T) {
	f := newFederation(t)
	play(t, []step{
		{"found with a code", func() { f.foundWithCode() }},
		{"refuse to start", f.refuseStart},
		{"start", f.start},
		{"generate a key", f.generateKey},
		{"fund", f.fund},
		{"refuse a tampered payout", f.refuseTampered},
		{"pay", f.payAndAskForMore},
		{"strangers", f.strangers},
		{"erin is killed", f.erin.kill},
		{"an impostor", f.impostor},
		{"pay without erin", func() { f.pay(f.bob, 2) }},
		{"erin returns", func() { f.returns(f.erin, 2) }},
		{"dave is killed", f.dave.kill},
		{"pay without dave, with erin", func() { f.pay(f.erin, 3) }},
		{"dave returns", func() { f.returns(f.dave, 3) }},
		{"bob is killed as he pays", f.killProposer},
		{"noise is gone", f.noiseGone},
		{"stop", f.stop},
	})
}

// running are the members that are not killed.
func (f *federation) running() []*member {
	var out []*member
	for _, m := range f.members {
		if m.process != nil {
			out = append(out, m)
		}
	}
	return out
}

// found makes data folders, exchanges cards and adopts the charter.
func (f *federation) found() {
	var cards []string
	for _, m := range f.members {
		cards = append(cards, m.init(f.node))
	}
	file := f.alice.file("federation.toml.new", "")
	f.alice.fails(exitError, append([]string{"charter", "new", "--name", "pool", "-o", file}, cards...)...) // never over a file
	file = filepath.Join(f.alice.dir, "federation.toml")
	var charter struct {
		FederationID string
		T, N         int
	}
	f.alice.ok(&charter, append([]string{"charter", "new", "--name", "pool", "-o", file}, cards...)...)
	if charter.T != threshold || charter.N != n {
		f.Errorf("charter: %+v", charter)
	}
	for _, m := range f.members {
		m.fails(exitNotReady, "run") // no charter yet
		var adopted struct{ FederationID string }
		m.ok(&adopted, "charter", "adopt", file)
		if adopted.FederationID != charter.FederationID {
			f.Errorf("%s adopted %s, not %s", m.name, adopted.FederationID, charter.FederationID)
		}
	}
}

// refuseStart tries what must not start a daemon.
func (f *federation) refuseStart() {
	f.alice.fails(exitNotReady, "status") // it does not run
	f.alice.fails(exitNotReady, "pay", f.payoutFile(f.alice, 1), "--key", label)
	f.alice.fails(exitConfig, "run", "--passphrase-file", f.bob.phrase)
	readable := f.alice.file("readable.pass", "the passphrase of alice\n")
	if err := os.Chmod(readable, 0o644); err != nil {
		f.Fatal(err)
	}
	f.alice.fails(exitConfig, "run", "--passphrase-file", readable)
}

// start runs all members, before there is a Bitcoin node.
func (f *federation) start() {
	for _, m := range f.members {
		m.start()
	}
	f.connected()
	f.alice.fails(exitError, "address", "new", label) // no such key
	if out := f.alice.run(f.Context(), "status", "--check"); out.code != exitNotReady {
		f.Errorf("status --check without a Bitcoin node: exit code %d", out.code)
	}
	// A second process on the same folder.
	f.alice.fails(exitError, "run")
	f.alice.await("goes on", func(s *v1.GetStatusResponse) bool { return s.Connected == n })
}

// connected waits until every running member is connected to every other.
func (f *federation) connected() {
	want := int32(len(f.running()))
	for _, m := range f.running() {
		m.await(fmt.Sprintf("%d members are connected", want), func(s *v1.GetStatusResponse) bool {
			return s.Connected == want && s.T == threshold && s.N == n && s.Self.Name == m.name
		})
	}
}

// generateKey makes the key, and an address of it.
func (f *federation) generateKey() {
	var key v1.Key
	f.alice.ok(&key, "key", "new", label, "--wait")
	if !key.Active || key.T != threshold || key.N != n {
		f.Errorf("key: %v", &key)
	}
	for _, m := range f.members {
		m.await("the key is active", func(s *v1.GetStatusResponse) bool { return s.ActiveKeys == 1 })
		var list v1.ListKeysResponse
		m.ok(&list, "key", "list")
		if len(list.Keys) != 1 || list.Keys[0].PublicKey != key.PublicKey {
			f.Errorf("%s has another key: %v", m.name, &list)
		}
	}
	var address v1.NewAddressResponse
	kit.Eventually(f.T, "carol has an address", func(ctx context.Context) error { return f.carol.try(ctx, &address, "address", "new", label) })
	if f.address = address.Address; !strings.HasPrefix(f.address, "bcrt1p") {
		f.Errorf("not a Taproot address of regtest: %s", f.address)
	}
}

// fund starts the Bitcoin node, mines coinbase rewards to the key and lets them
// mature.
func (f *federation) fund() {
	f.alice.fails(exitNotReady, "pay", f.payoutFile(f.alice, 1), "--dry-run")
	f.node.Start(f.T, f.address)
	f.mine(3) // few at first, so that members that begin to follow only now see them
	f.mine(100)
	for _, m := range f.members {
		m.await("it can sign", func(s *v1.GetStatusResponse) bool { return s.Ready })
		var coins v1.ListCoinsResponse
		m.ok(&coins, "coins", "--key", label)
		if len(coins.Coins) != 103 || !coins.Coins[0].Coinbase || coins.Coins[0].Address != f.address {
			f.Errorf("%s sees %d coins, want 103", m.name, len(coins.Coins))
		}
	}
}

// mine adds blocks, waits until all running members have seen them, and returns
// the hash of the last.
func (f *federation) mine(blocks int) string {
	f.Helper()
	hashes := f.node.Mine(f.T, blocks)
	tip := hashes[len(hashes)-1]
	for _, m := range f.running() {
		m.await("block "+tip, func(s *v1.GetStatusResponse) bool { return s.Tip.GetHash() == tip })
	}
	return tip
}

// payees are paid by the list of a week. Nobody can spend what they get.
func payees(week int) []bitcoin.Payee {
	var out []bitcoin.Payee
	for i := range miners {
		hash := bytes.Repeat([]byte{byte(week >> 8), byte(week), byte(i), 1}, 5)
		out = append(out, bitcoin.Payee{Script: append([]byte{0x00, 0x14}, hash...), Amount: bitcoin.Sat(1_000_000 + 1000*i*(week%100)),
			Label: fmt.Sprintf("miner-%02d", i)})
	}
	return out
}

// payoutFile gives a member its own copy of a list: CSV or JSON, as the member
// likes.
func (f *federation) payoutFile(m *member, week int) string {
	f.Helper()
	var rows []string
	for _, p := range payees(week) {
		address, err := bitcoin.EncodeAddress(bitcoin.Regtest, p.Script)
		if err != nil {
			f.Fatal(err)
		}
		if m == f.bob {
			rows = append(rows, fmt.Sprintf(`{"address": %q, "sats": %d, "label": %q}`, address, p.Amount, p.Label))
		} else {
			rows = append(rows, fmt.Sprintf("%s,%d,%s", address, p.Amount, p.Label))
		}
	}
	if m == f.bob {
		return m.file(fmt.Sprintf("week-%d.json", week), fmt.Sprintf(`{"reference": "week %d", "payouts": [%s]}`, week, strings.Join(rows, ",\n")))
	}
	return m.file(fmt.Sprintf("week-%d.csv", week), fmt.Sprintf("reference,week %d\naddress,sats,label\n%s\n", week, strings.Join(rows, "\n")))
}

// addLists gives the running members their copies.
func (f *federation) addLists(week int) {
	f.Helper()
	var first string
	for _, m := range f.running() {
		var added v1.AddPayoutListResponse
		m.ok(&added, "payouts", "add", f.payoutFile(m, week))
		if first == "" {
			first = added.List.Id
		}
		if added.List.Id != first || added.List.Payees != miners {
			f.Errorf("%s: list %v, others have %s", m.name, added.List, first)
		}
	}
}

// refuseTampered has bob add a list under the reference of alice's in which he pays himself. All
// see the row that differs, and nobody is paid. A payout file with a mistake comes before.
func (f *federation) refuseTampered() {
	bad := f.bob.file("bad.csv", "address,sats\n"+f.address+",10\n")
	f.bob.fails(exitError, "payouts", "add", bad)
	right := f.payoutFile(f.alice, 1)
	text, err := os.ReadFile(right)
	if err != nil {
		f.Fatal(err)
	}
	thief, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, bytes.Repeat([]byte{0x66}, 20)...))
	if err != nil {
		f.Fatal(err)
	}
	rows := strings.Split(string(text), "\n")
	_, payment, _ := strings.Cut(rows[2], ",")
	rows[2] = thief + "," + payment
	var tampered, added v1.AddPayoutListResponse
	f.bob.ok(&tampered, "payouts", "add", f.bob.file("tampered.csv", strings.Join(rows, "\n")))
	f.alice.ok(&added, "payouts", "add", right)
	if tampered.List.RequestId != added.List.RequestId || tampered.List.Id == added.List.Id {
		f.Errorf("lists %v and %v", &tampered, &added)
	}
	for _, m := range f.members {
		m.awaitRequest(added.List.RequestId, "it sees that two want different lists", func(r *v1.Request) bool {
			return r.State == v1.RequestState_REQUEST_STATE_WAITING && slices.ContainsFunc(r.Verdicts, func(v *v1.MemberVerdict) bool {
				return v.Verdict.Rule == string(policy.ListDiffers) && strings.Contains(v.Verdict.Reason, "sat")
			})
		})
	}
}

// pay has all running members add the list of a week, one of them by 'pay', and makes sure that a
// block pays every miner what is due, with one signature for each coin.
func (f *federation) pay(by *member, week int) {
	f.settle(by, f.propose(by, week), week)
}

// payAndAskForMore pays the first week. In between an operator asks for a raise that is too small, and learns why nothing changes.
func (f *federation) payAndAskForMore() {
	request := f.propose(f.alice, 1)
	kit.Eventually(f.T, "pay says why the fee stays", func(ctx context.Context) error { // the members' estimate may rise meanwhile
		var signed v1.Request
		if err := f.alice.try(ctx, &signed, "request", request, "--wait"); err != nil {
			return err
		}
		out := f.alice.run(ctx, "pay", signed.ListId, "--fee-rate", fmt.Sprint(1.1*signed.FeeRate))
		if out.code != exitOK || !strings.Contains(out.stderr, "only by a quarter or more") {
			return fmt.Errorf("a tenth more than %g sat/vB: %+v", signed.FeeRate, out)
		}
		return nil
	})
	f.settle(f.alice, request, 1)
}

// propose gives everybody the list of a week, and returns the request that shows its payment.
func (f *federation) propose(by *member, week int) string {
	f.Helper()
	f.addLists(week)
	var proposed v1.PayResponse
	by.ok(&proposed, "pay", f.payoutFile(by, week), "--key", label)
	return proposed.List.RequestId
}

// settle waits until a payout is signed, mines it and looks into the block.
func (f *federation) settle(by *member, request string, week int) {
	f.Helper()
	var signed v1.Request
	kit.Eventually(f.T, "the node has the payout", func(ctx context.Context) error { // fees may rise meanwhile, and replace it
		if err := by.try(ctx, &signed, "request", request, "--wait"); err != nil {
			return err
		}
		return f.node.InMempool(ctx, signed.Txid)
	})
	block := f.node.Block(f.T, f.mine(1))
	by.ok(&signed, "request", request)
	paid := findTx(block, signed.Txid)
	if paid == nil {
		f.Fatalf("the block does not hold %s", signed.Txid)
	}
	for _, p := range payees(week) {
		if !pays(paid, p) {
			f.Errorf("%s does not pay %s", signed.Txid, p.Label)
		}
	}
	// Not always the same signatures: two coordinators may have finished at once.
	for i, in := range paid.TxIn {
		if len(signed.Signatures) != len(paid.TxIn) || len(in.Witness) != 1 || len(in.Witness[0]) != 64 {
			f.Errorf("input %d carries %x, and there are %d signatures", i, in.Witness, len(signed.Signatures))
		}
	}
	for _, m := range f.running() {
		m.awaitRequest(signed.Id, "the payout is confirmed", func(r *v1.Request) bool {
			return r.State == v1.RequestState_REQUEST_STATE_CONFIRMED && r.Txid == signed.Txid
		})
	}
}

func findTx(block *wire.MsgBlock, txid string) *wire.MsgTx {
	for _, tx := range block.Transactions {
		if tx.TxID() == txid {
			return tx
		}
	}
	return nil
}

func pays(tx *wire.MsgTx, p bitcoin.Payee) bool {
	for _, out := range tx.TxOut {
		if bytes.Equal(out.PkScript, p.Script) && out.Value == int64(p.Amount) {
			return true
		}
	}
	return false
}

// killProposer kills bob in the moment in which he has answered that the list is added. It is
// paid once he is back, however little of it had left his machine.
func (f *federation) killProposer() {
	proposed := f.propose(f.bob, 4)
	f.bob.kill()
	f.bob.start()
	f.settle(f.bob, proposed, 4)
	f.connected()
}

// returns starts a killed member and waits until it knows the payout that it
// missed, and everybody is connected.
func (f *federation) returns(m *member, missed int) {
	m.fails(exitConfig, "run", "--passphrase-file", f.alice.phrase)
	m.start()
	f.connected()
	var payout string
	for _, other := range f.running() {
		if other != m {
			payout = f.confirmed(other)[missed-1]
			break
		}
	}
	m.awaitRequest(payout, "it knows the payout that it missed", func(r *v1.Request) bool {
		return r.State == v1.RequestState_REQUEST_STATE_CONFIRMED
	})
}

// confirmed lists the confirmed requests of a member, in order.
func (f *federation) confirmed(m *member) []string {
	f.Helper()
	var list v1.ListRequestsResponse
	m.ok(&list, "requests")
	var ids []string
	for _, r := range list.Requests {
		if r.State == v1.RequestState_REQUEST_STATE_CONFIRMED {
			ids = append(ids, r.Id)
		}
	}
	return ids
}

// stop ends the members gracefully, one by command, the others by signal.
func (f *federation) stop() {
	for _, m := range f.members {
		if m == f.alice {
			m.ok(&v1.StopResponse{}, "stop")
		}
		if code := m.process.Terminate(f.T); code != exitOK {
			f.Errorf("%s ended with exit code %d:\n%s", m.name, code, kit.Tail(m.process.Log, 15))
		}
	}
	f.alice.fails(exitNotReady, "status")
}

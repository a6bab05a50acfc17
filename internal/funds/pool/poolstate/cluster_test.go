package poolstate_test

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

const btc bitcoin.Sat = 100_000_000

// testParams are as short as the 100-block coinbase maturity allows.
var testParams = poolstate.Params{
	PaydayEvery: 20, RenewAfter: 150, Terms: pool.Terms{FallbackDelay: 200, FeeTierDelay: 10, IdleAfter: 10_000},
}

// An app holds the parts of a member that tests use.
type app struct {
	chain   *chainstate.Module
	wallet  *wallet.Module
	pool    *poolstate.Module
	reactor *poolstate.Reactor
	reader  *chainstate.Reactor
	payer   *wallet.Reactor
	policy  *policy.Reactor
}

type member = moduletest.Member[*app]

// A site holds the parts of a member that survive a restart: its nodes and its public directory.
type site struct {
	node *market.Node
	dir  *memDir

	// shares is the pool node. questions counts how often it was asked.
	shares    map[chainhash.Hash]pool.Shares
	questions int

	// source, if set, replaces shares.
	source func(block chainhash.Hash) (pool.Shares, error)

	corrections []*poolstate.Correction
}

var errNoWeights = errors.New("no weights for this block")

func (s *site) Shares(block chainhash.Hash) (pool.Shares, error) {
	s.questions++
	if s.source != nil {
		return s.source(block)
	}
	if shares, ok := s.shares[block]; ok {
		return shares, nil
	}
	return pool.Shares{}, errNoWeights
}

// A memDir is an in-memory poolstate.Publisher and pool.Store. It immediately deletes anything that isn't retained.
type memDir struct {
	files map[string][]byte
	err   error
}

func newDir() *memDir { return &memDir{files: make(map[string][]byte)} }

func (f *memDir) Publish(files []pool.File) error {
	if f.err != nil {
		return f.err
	}
	for _, file := range files {
		f.files[file.Name] = file.Data
	}
	return nil
}

func (f *memDir) Retain(names []string) {
	maps.DeleteFunc(f.files, func(file string, _ []byte) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(file, name) })
	})
}

func (f *memDir) Fetch(name string, _ int) ([]byte, error) {
	if data, ok := f.files[name]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func (f *memDir) Has(name string) (bool, error) { return f.files[name] != nil, nil }
func (f *memDir) Put(file pool.File) error      { return f.Publish([]pool.File{file}) }

func (f *memDir) Remove(name string) error {
	maps.DeleteFunc(f.files, func(file string, _ []byte) bool { return strings.HasPrefix(file, name) })
	return nil
}

// A setup describes a world. The zero value has four members without limits, who run the newest version.
type setup struct {
	version      uint32
	founders     int
	params       poolstate.Params
	limits       policy.Limits
	hasValidator bool
	maxAccounts  int
	unchecked    bool
	clock        func() int64 // see market.Config
	holds        moduletest.Holds
	hasProbe     bool

	// wrap may replace each member's pool instance.
	wrap func(index int, instance module.Instance) module.Instance
}

// A world is a federation with a pool on a market.
type world struct {
	*moduletest.Cluster[*app]
	t      testing.TB
	market *market.Market
	sites  map[int]*site

	// credited holds the tables that the test expects for its rewards.
	credited map[wire.OutPoint]pool.BalanceTable

	// afterStep, if set, is called after each block and after each wait for publication.
	afterStep func()

	// history is created by the first call to view.
	history *historian
}

func newWorld(t testing.TB, s setup) *world {
	t.Helper()
	if s.params.PaydayEvery == 0 {
		s.params = testParams
	}
	w := &world{
		t:        t,
		market:   market.New(market.Config{VerifyScripts: true, Clock: s.clock}),
		sites:    make(map[int]*site),
		credited: make(map[wire.OutPoint]pool.BalanceTable),
	}

	_, genesis := w.market.Tip()
	chainParams := chainstate.Params{BirthdayHash: genesis}
	build := func(base *moduletest.Base) (*app, []module.Instance) {
		site := w.site(base.Index)
		a := new(app)
		a.chain = chainstate.New(base.Keys, bitcoin.Regtest, chainParams)
		a.wallet = wallet.New(a.chain)
		a.chain.WatchBranch("treasury", bitcoin.Receive, 1)
		a.pool = poolstate.New(base.Charter, a.chain, a.wallet, s.params)

		reader := chainstate.NewReactor(a.chain, chainstate.ReactorConfig{Node: site.node, Poll: protocols.Never})
		a.payer = wallet.NewReactor(a.wallet, wallet.ReactorConfig{
			Chain:  reader,
			Node:   site.node,
			Pauses: base.Pauses,
		})
		a.policy = policy.NewReactor(policy.ReactorConfig{
			Network:      bitcoin.Regtest,
			Wallet:       a.wallet,
			Guard:        a.payer,
			Limits:       s.limits,
			HasValidator: s.hasValidator,
		})
		a.reactor = poolstate.NewReactor(a.pool, poolstate.ReactorConfig{
			Chain:       reader,
			Wallet:      a.payer,
			Policy:      a.policy,
			Node:        site.node,
			Source:      site,
			Publisher:   site.dir,
			MaxAccounts: s.maxAccounts,
			Sign: func(preimage []byte) ([64]byte, error) {
				return [64]byte(ed25519.Sign(base.Secrets.Identity, preimage)), nil
			},
		})
		a.reactor.RestoreCorrections(site.corrections)
		a.reader = reader

		instance := module.Instance{Module: a.pool, Reactor: a.reactor}
		if s.wrap != nil {
			instance = s.wrap(base.Index, instance)
		}
		instances := []module.Instance{
			{Module: a.chain, Reactor: reader},
			{Module: a.wallet, Reactor: a.payer},
			{Module: policy.Module{}, Reactor: a.policy},
			instance,
		}
		if s.hasProbe {
			instances = append(instances, module.Instance{Module: probe{pool: a.pool}})
		}
		return a, instances
	}

	version := cmp.Or(s.version, new(poolstate.Module).NewestVersion())
	cfg := moduletest.Config{
		Founders:  s.founders,
		Modules:   []membership.ModuleSpec{{Name: poolstate.Name, Version: version}},
		Holds:     s.holds,
		Unchecked: s.unchecked,
		Recording: recording.Setup{Name: "pool", Params: [][]byte{chainParams.Encode(), s.params.Encode()}},
	}
	if s.hasProbe {
		cfg.Recording.Name = "poolprobe"
	}
	w.Cluster = moduletest.New(t, cfg, build)
	return w
}

func (w *world) site(index int) *site {
	if w.sites[index] == nil {
		shares := make(map[chainhash.Hash]pool.Shares)
		w.sites[index] = &site{node: w.market.NewNode(), dir: newDir(), shares: shares}
	}
	return w.sites[index]
}

// pool returns the state of a running member.
func (w *world) pool() *poolstate.Module { return w.Running()[0].App.pool }

func (w *world) federation() [32]byte { return w.Charter.ID() }

// script returns the pool's current address.
func (w *world) script() []byte {
	address, ok := w.pool().Address()
	if !ok {
		w.t.Fatalf("the pool has no address; waits: %v", w.Members[0].Waits())
	}
	return must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address))
}

// read lets the members read the market's blocks, without advancing the clock.
func (w *world) read() {
	for _, m := range w.Running() {
		m.App.reader.Wake()
	}
	w.Settle()
	if w.afterStep != nil {
		w.afterStep()
	}
}

// sync lets the members read the blocks, and waits until they may sign the resulting transactions.
func (w *world) sync() {
	w.read()
	w.Run(poolstate.DefaultPublishDelay)
	if w.afterStep != nil {
		w.afterStep()
	}
}

// mine adds n blocks, and lets the members act after each.
func (w *world) mine(n int) {
	for range n {
		w.market.Mine(1)
		w.sync()
	}
}

// skip adds n blocks in one go.
func (w *world) skip(n int) {
	w.market.Mine(n)
	w.sync()
}

func (w *world) skipTo(height bitcoin.Height) { w.skip(int(height - w.market.Height())) }

// weights names miners as the market does. A capitalized name is passed through unchanged, so it isn't an address.
type weights map[string]uint64

func minerName(name string) string {
	if strings.ToLower(name) != name {
		return name
	}
	base, worker, hasWorker := strings.Cut(name, ".")
	if hasWorker {
		return market.Address(base) + "." + worker
	}
	return market.Address(name)
}

func account(name string) pool.AccountID { return pool.ParseAccount(bitcoin.Regtest, minerName(name)) }

func (ws weights) shares() pool.Shares {
	shares := pool.Shares{Weights: make(map[string]uint64)}
	for name, weight := range ws {
		shares.Weights[minerName(name)] = weight
	}
	return shares
}

// table returns the table in which the weights are amounts.
func (ws weights) table() pool.BalanceTable {
	var accounts []pool.Account
	for name, amount := range ws {
		accounts = append(accounts, pool.Account{ID: account(name), Amount: bitcoin.Sat(amount)})
	}
	return pool.NewBalanceTable(accounts)
}

// equalMiners returns n miners of equal weight.
func equalMiners(n int) weights {
	ws := make(weights, n)
	for i := range n {
		ws[fmt.Sprint("miner", i)] = 1
	}
	return ws
}

// mineReward adds a block whose coinbase pays the pool, and then other outputs. The members have not read it yet.
func (w *world) mineReward(value bitcoin.Sat, others ...*wire.TxOut) (wire.OutPoint, chainhash.Hash) {
	coinbase := w.market.MineReward(append([]*wire.TxOut{market.Output(w.script(), value)}, others...)...)
	_, block := w.market.Tip()
	return wire.OutPoint{Hash: coinbase.TxHash()}, block
}

// setShares gives shares to the pool nodes of some members, or of all.
func (w *world) setShares(block chainhash.Hash, shares pool.Shares, members ...int) {
	for i, site := range w.sites {
		if len(members) == 0 || slices.Contains(members, i) {
			site.shares[block] = shares
		}
	}
}

// reward mines a block that pays the pool alone, and lets the members credit it.
func (w *world) reward(value bitcoin.Sat, ws weights) wire.OutPoint {
	w.t.Helper()
	op, block := w.mineReward(value)
	w.setShares(block, ws.shares())
	w.sync()
	w.wantState(op, pool.Provisional)
	w.credited[op] = w.pool().BalanceTable(op)
	return op
}

// correct gives a table to the operators of some members.
func (w *world) correct(reward wire.OutPoint, table pool.BalanceTable, members ...int) {
	w.t.Helper()
	for _, i := range members {
		if err := w.Members[i].App.reactor.Correct(reward, table); err != nil {
			w.t.Fatalf("Correct at member %d: %v", i, err)
		}
	}
	w.Settle()
}

func (w *world) pause(members ...int) {
	for _, i := range members {
		w.Members[i].Pause("test")
	}
	w.Settle()
}

func (w *world) unpause() {
	for _, m := range w.Running() {
		m.Resume()
	}
	w.Settle()
}

func (w *world) utxo(op wire.OutPoint) poolstate.UTXO {
	return xslices.Find(w.pool().UTXOs(), func(u poolstate.UTXO) bool { return u.OutPoint == op })
}

func (w *world) wantState(op wire.OutPoint, want pool.State) {
	w.t.Helper()
	if got := w.utxo(op).State; got != want {
		w.t.Fatalf("state of %v = %v, want %v; waits: %v", op, got, want, w.Running()[0].Waits())
	}
}

func (w *world) wantBalance(name string, want poolstate.Balance) {
	w.t.Helper()
	if got := w.pool().Balances().Of(account(name)); got != want {
		w.t.Fatalf("balance of %s = %+v, want %+v", name, got, want)
	}
}

// wantWait returns a member's wait with the given reason.
func (w *world) wantWait(index int, reason string) module.Wait {
	w.t.Helper()
	waits := w.Members[index].Waits()
	i := slices.IndexFunc(waits, func(wait module.Wait) bool { return wait.Reason == reason })
	if i < 0 {
		w.t.Fatalf("member %d is waiting for %v, want the reason %q", index, waits, reason)
	}
	return waits[i]
}

func (w *world) wantIdle() {
	w.t.Helper()
	if waits := w.Running()[0].Waits(); len(waits) > 0 {
		w.t.Fatalf("a member is waiting for %v, want nothing", waits)
	}
}

// wantPaid checks that a miner received exactly one output, worth amount minus at most the given percentage.
func (w *world) wantPaid(name string, amount bitcoin.Sat, percent int64) {
	w.t.Helper()
	utxos := w.market.Received(market.Script(name))
	least := amount - amount*bitcoin.Sat(percent)/100
	if len(utxos) != 1 || utxos[0].Value > amount || utxos[0].Value < least {
		w.t.Fatalf("%s received %v, want one output of %d to %d sat; waits: %v",
			name, utxos, least, amount, w.Running()[0].Waits())
	}
}

func (w *world) wantUnpaid(name string) {
	w.t.Helper()
	if utxos := w.market.Received(market.Script(name)); len(utxos) > 0 {
		w.t.Fatalf("%s received %v, want nothing", name, utxos)
	}
}

// payments returns the pool's unconfirmed payments.
func (w *world) payments() []wallet.Payment {
	return w.Running()[0].App.wallet.Unconfirmed(poolstate.Name)
}

// check returns what a miner finds in a member's directory.
func (w *world) check(index int, name string) *pool.Report {
	w.t.Helper()
	query := pool.Query{Federation: w.federation(), Miner: minerName(name), Node: utxoSet{w.market}}
	report, err := pool.Check(w.sites[index].dir, query)
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		w.t.Fatalf("check of %s at member %d: %v", name, index, err)
	}
	return report
}

// A utxoSet is a market as a miner or a watchtower sees it.
type utxoSet struct{ market *market.Market }

func (s utxoSet) Output(op wire.OutPoint) (*pool.Unspent, error) {
	utxo, ok := s.market.TXO(op)
	if !ok || utxo.SpentAt != 0 {
		return nil, nil
	}
	confirmations := uint32(s.market.Height()-utxo.Height) + 1
	return &pool.Unspent{Value: utxo.Value, Script: utxo.Script, Confirmations: confirmations}, nil
}

// A watchtower copies one member's directory, and sends fallback payouts to a market.
type watchtower struct {
	*pool.Watchtower
	w     *world
	store *memDir
}

func (w *world) newWatchtower() *watchtower {
	store := newDir()
	return &watchtower{Watchtower: must.Get(pool.NewWatchtower(w.federation(), store)), w: w, store: store}
}

func (wt *watchtower) poll() {
	wt.w.t.Helper()
	mirror := wt.w.sites[0].dir
	must.Get(wt.Adopt(must.Get(pool.FetchStatement(mirror, wt.w.federation(), must.Get(pool.FetchLatest(mirror))))))
	if err := pool.Copy(mirror, wt.store, wt.Entries()); err != nil {
		wt.w.t.Fatalf("copying the latest statement's files to the watchtower: %v", err)
	}
}

// send submits what is due. The mempool may refuse a fallback payout whose UTXO a payment is spending.
func (wt *watchtower) send(m *market.Market) {
	for _, tx := range must.Get(wt.Due(utxoSet{m}, m.Height(), m.Fees().Estimate)) {
		_ = m.Submit(tx)
	}
}

// checkAccounts checks that each table adds up to its UTXO, that the UTXOs match the market and the ledger, and that
// nobody has more than they were credited. It returns the part of each account's credits that is neither held nor paid,
// which must be its fees.
func (w *world) checkAccounts() map[pool.AccountID]bitcoin.Sat {
	w.t.Helper()
	lost := make(map[pool.AccountID]bitcoin.Sat)
	for _, table := range w.credited {
		for _, a := range table {
			lost[a.ID] += a.Amount
		}
	}
	for id := range lost {
		for _, utxo := range w.market.Received(id.Script()) {
			lost[id] -= utxo.Value
		}
	}

	var held, posted bitcoin.Sat
	for _, u := range w.pool().UTXOs() {
		table := w.pool().BalanceTable(u.OutPoint)
		if utxo, ok := w.market.TXO(u.OutPoint); !ok || utxo.SpentAt != 0 || utxo.Value != u.Value {
			w.t.Fatalf("the pool holds %+v, and the market has %+v", u, utxo)
		}
		if sum := table.Sum(); sum != u.Value && (u.State != pool.Undecided || sum != 0) {
			w.t.Fatalf("the table of %+v adds up to %d", u, sum)
		}
		for _, a := range table {
			lost[a.ID] -= a.Amount
		}
		held += u.Value
	}

	for _, event := range w.Events {
		switch event := event.(type) {
		case wallet.LedgerPosted:
			posted += event.Entry.Net()
		case wallet.LedgerReverted:
			posted -= event.Entry.Net()
		}
	}
	if posted != held {
		w.t.Fatalf("the ledger adds up to %d sat, and the UTXOs to %d", posted, held)
	}

	for id, amount := range lost {
		if amount < 0 {
			w.t.Fatalf("%s has %d sat more than it was credited", id.Text(bitcoin.Regtest), -amount)
		}
	}
	for _, refusal := range w.Refusals {
		if refusal.Module == poolstate.Name {
			w.t.Fatalf("the log rejected an honest member's operation: %v", refusal.Err)
		}
	}
	w.checkHistory(slices.Collect(maps.Keys(lost)), held)
	return lost
}

// fees returns the fees in the ledger.
func (w *world) fees() (sum bitcoin.Sat) {
	for _, event := range moduletest.Only[wallet.LedgerPosted](w.Events) {
		sum += event.Entry.Fee
	}
	for _, event := range moduletest.Only[wallet.LedgerReverted](w.Events) {
		sum -= event.Entry.Fee
	}
	return sum
}

// wantExactAccounts checks that the credits equal the sum of balances, payments and fees. This doesn't hold after a
// fallback payout, since its anchors aren't fees.
func (w *world) wantExactAccounts() {
	w.t.Helper()
	var lost bitcoin.Sat
	for _, amount := range w.checkAccounts() {
		lost += amount
	}
	if fees := w.fees(); lost != fees {
		w.t.Fatalf("the accounts lost %d sat, want the fees of %d", lost, fees)
	}
}

func count[E any](w *world) int { return len(moduletest.Only[E](w.Events)) }

// reorg replaces the newest blocks with blocks that contain only these transactions.
func (w *world) reorg(depth int, txs ...*wire.MsgTx) {
	w.t.Helper()
	if err := w.market.Reorg(depth, txs...); err != nil {
		w.t.Fatalf("reorganization: %v", err)
	}
	w.sync()
}

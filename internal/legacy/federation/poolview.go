package federation

import (
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// ErrNoPoolKey says that nothing can be paid to the pool's address yet.
var ErrNoPoolKey = hint.New("the federation has no key for a pool yet", "generate one with 'frostfed key new LABEL'")

// poolKey is the key that pools pay: the first one in the log. All members name the same one. Without epochs it
// stays once its address is certified, even if an older key is completed later: pool nodes may have it in their configuration.
func (c *Core) poolKey() *key {
	var first *key
	var at int
	for _, k := range c.keys.sorted() {
		p := c.keys.proposals[k.ceremony]
		// Not k.ready(): after a restart keys turn active one by one, and the first of those may be another key.
		if k.era != c.acting || !k.verification.done || k.era.making != nil || p == nil || p.Suite != dkg.Bitcoin {
			continue
		}
		if c.bonded == nil {
			if d, err := k.known.Derive(treasury.PoolPath); err == nil && c.certifies(d.OutputKey) {
				return k
			}
		}
		if first == nil || p.place < at {
			first, at = k, p.place
		}
	}
	return first
}

// PoolState is where a coin of the pool stands.
type PoolState string

// The states of a coin of the pool.
const (
	PoolUnknown  PoolState = "unknown"  // no block of the pool made it, and people may say who owns it
	PoolOpen     PoolState = "open"     // members do not agree yet on who owns it
	PoolCredited PoolState = "credited" // its owners are decided
	PoolPaying   PoolState = "paying"   // a payday or a last will spends it that no block holds yet
	PoolPaid     PoolState = "paid"     // a block holds what spends it
	PoolOrphaned PoolState = "orphaned" // its block left the chain, so it is owed to nobody
)

// PoolCoin is a coin of the pool. Its SpentBy is the payday or last will that spends it, also before a block holds that.
type PoolCoin struct {
	ledger.Output // Coinbase: it is the reward of a block; others are left over from paydays and last wills
	State         PoolState
	Owners        treasury.PayloadID // names the table that was agreed on; zero: none was
	Accounts      int                // of its owners, or as this member computed
	Tables        []PoolTable        // what members say, in order of index
	Silent        []protocols.NodeID // members that have not said
	Missing       int                // how many more members must name the table that most do; 0: the owners are decided
	Settles       bitcoin.Height     // block from which members that differ take the median; 0: nobody said anything yet
	Will          bool               // its last will is signed
	Outdated      bool               // its block should have paid another address: a pool node has an old one
	Unpayable     Unpayable          // zero: this member knows of none
	Pays          WillOutput         // only in PoolMiner; zero: none, or none of its first transaction
}

// Ripe is the block from which a payday may spend the coin.
func (c *PoolCoin) Ripe() bitcoin.Height {
	if c.Coinbase {
		return c.Height + membership.CoinbaseMaturity
	}
	return c.Height + 1
}

// WillOutput is the output that pays a miner, in the cheapest version of a last will.
type WillOutput struct {
	Index, Of int // Of is how many outputs there are
}

// PoolTable is what one member says of a coin.
type PoolTable struct {
	Member  protocols.NodeID
	Owners  treasury.PayloadID
	Differs bitcoin.Sat // of the coin that lies elsewhere than in this member's own table
	Behind  int64       // shares that its pool node had less than this member's; negative: it had more; 0: not known
}

// PoolView is what members hold for miners.
type PoolView struct {
	Address   string      // that the next block pays; "": not known
	Balance   bitcoin.Sat // owed, which is what the credited coins hold
	Accounts  int
	Height    bitcoin.Height // of the chain
	Payday    bitcoin.Height // block of the next one
	Coins     []PoolCoin
	Paid      []PoolCoin     // rewards that the last treasury.Final blocks paid to their owners, the newest first
	Orphaned  []PoolCoin     // rewards of blocks that left the chain lately, as far as this member saw it, those of the newest blocks first
	GoodUntil bitcoin.Height // last block that surely pays the address; 0: no end is known
	Next      string         // address that the block after GoodUntil pays; "": not known yet
	// Certificates lead pool nodes from addresses that the pool had to Address, see pool.Follow.
	Certificates []pool.Certificate
	Signed       *pool.Statement // what the members signed about the balances as they are; nil: not yet
}

// Pool returns what this member knows of the pool's coins, the newest first. Address is empty while it does not know what
// the next block pays. The error is ErrNoPoolKey.
func (c *Core) Pool() (PoolView, error) {
	if _, ok := c.poolOutput(); !ok {
		return PoolView{}, ErrNoPoolKey
	}
	v := PoolView{Height: c.height(), Certificates: c.PoolCertificates(), Signed: c.signedBalances()}
	if l := c.acting.log; l != nil { // a member that left has none
		v.Payday = l.state.NextPayday()
	}
	if address, until, err := c.PoolAddress(); err == nil {
		v.Address, v.GoodUntil = address.Address, until
		if next, _, err := c.PoolAddressAt(until + 1); err == nil && until != 0 {
			v.Next = next.Address
		}
	}
	balances := c.Balances()
	v.Balance, v.Accounts = balances.Sum(), len(balances)
	v.Coins, v.Paid = c.poolCoins()
	v.Orphaned = c.orphaned()
	return v, nil
}

// poolCoins returns the coins of the pool, and rewards that were paid lately, the newest first.
func (c *Core) poolCoins() (coins, paid []PoolCoin) {
	for _, o := range c.tip().Outputs() {
		if !o.Own() || o.Path != treasury.PoolPath || o.Amount < treasury.LeastReward {
			continue
		}
		if coin := c.standing(o); !o.Spent() {
			coins = append(coins, coin)
		} else if coin.State == PoolPaid && o.Coinbase && !c.moved(o.SpentBy) {
			paid = append(paid, coin)
		}
	}
	for _, list := range [][]PoolCoin{coins, paid} {
		slices.SortStableFunc(list, func(a, b PoolCoin) int { return cmp.Compare(b.Height, a.Height) })
	}
	return coins, paid
}

// moved reports whether a transaction moves coins to the next epoch, and pays nobody.
func (c *Core) moved(tx chainhash.Hash) bool {
	for l := range c.logs() {
		if a := l.state.Attempt(tx); a != nil {
			_, moved := a.Moved()
			return moved
		}
	}
	return false
}

// standing says where an output stands that pays the pool.
func (c *Core) standing(o ledger.Output) PoolCoin {
	v := PoolCoin{Output: o, State: PoolUnknown, Outdated: o.Coinbase && c.outdated(o.Height, o.Script), Unpayable: c.unpayable[o.OutPoint]}
	if w := c.wills[o.OutPoint]; w != nil {
		v.Will = w.signatures != nil
	}
	own, l := c.rewards[o.OutPoint], c.keys.keys[o.Key].era.log // whose members decide on its owners, also when their epoch is over
	var known *treasury.Reward
	if l != nil {
		known = l.state.Reward(o.OutPoint)
	}
	if known != nil {
		v.Owners = known.Owners
	} else if own != nil && c.inherited(own) { // the log is about to know them
		v.Owners = own.owners
	}
	if owners, here := c.owners(v.Owners); here {
		v.State, v.Accounts = PoolCredited, len(owners)
		if o.Spent() {
			v.State = PoolPaid
		} else if known != nil {
			for _, a := range l.state.Live() {
				if slices.Contains(a.Inputs, o.OutPoint) {
					v.State, v.SpentBy = PoolPaying, a.TxID
				}
			}
		}
	} else if known != nil || own != nil && o.Coinbase {
		v.State = PoolOpen
	} else if next := c.parted(o.OutPoint); next != nil {
		v.State, v.SpentBy, v.Will = PoolPaying, next.TxID(), true
	}
	if l != nil {
		l.hearOwners(&v, known)
	}
	return v
}

// hearOwners adds what each member says about the owners of a coin.
func (l *log) hearOwners(v *PoolCoin, known *treasury.Reward) {
	mine := v.Owners
	if r := l.core.rewards[v.OutPoint]; r != nil {
		mine = r.owners
	}
	own, here := l.core.owners(mine)
	same, most := make(map[treasury.PayloadID]int), 0
	for i, member := range l.era.members {
		if known == nil || known.Tables[i] == (treasury.PayloadID{}) {
			v.Silent = append(v.Silent, member)
			continue
		}
		t := PoolTable{Member: member, Owners: known.Tables[i], Behind: l.core.behind(v.OutPoint, member)}
		same[t.Owners]++
		most = max(most, same[t.Owners])
		if theirs, ok := l.core.owners(t.Owners); ok && here && t.Owners != mine {
			t.Differs = theirs.Differs(own)
		}
		v.Tables = append(v.Tables, t)
	}
	if v.State != PoolOpen {
		return
	}
	v.Accounts, v.Missing = len(own), l.era.t-most
	if known != nil {
		v.Settles = known.SettlesAt()
	}
}

// balanceSheet is what was computed last of the balances. With many miners that takes long, and it seldom changes.
type balanceSheet struct {
	coins    []treasury.PayloadID // tables of their owners, in order of the coins
	balances pool.Table
	tree     [][]pool.Node // nil until somebody needs it
}

// Balances is what each miner is owed: the sum of all credited coins that nothing spent. Treat it as read-only.
func (c *Core) Balances() pool.Table {
	var coins []treasury.PayloadID
	var tables []pool.Table
	for _, coin := range c.credited() {
		if owners, here := c.owners(coin.owners); here {
			coins, tables = append(coins, coin.owners), append(tables, owners)
		}
	}
	if !slices.Equal(coins, c.sheet.coins) {
		c.sheet = balanceSheet{coins: coins, balances: pool.Join(tables...)}
	}
	return c.sheet.balances
}

// PoolMiner is what the pool owes one miner, and what shows it.
type PoolMiner struct {
	Owed  bitcoin.Sat
	Proof []pool.Step // from the account to Root
	Root  pool.Node   // over all balances
	Coins []PoolCoin  // in which the miner has a part
	MinerPayments
	// As in PoolView. The statement has Root.
	Signed       *pool.Statement
	Certificates []pool.Certificate
}

// ErrMinerUnknown says that the pool never owed an address anything.
var ErrMinerUnknown = hint.New("the pool owes this address nothing, and never paid it", "check that it is the address that the miner gives to the pool")

// PoolMiner returns what the pool owes a script.
func (c *Core) PoolMiner(script []byte) (PoolMiner, error) {
	balances := c.Balances()
	account := balances.Find(string(script))
	m := PoolMiner{Owed: account.Amount, MinerPayments: c.paidTo(string(script))}
	if account.Amount == 0 && m.Times == 0 {
		return m, ErrMinerUnknown
	}
	if account.Amount > 0 {
		if c.sheet.tree == nil {
			c.sheet.tree = balances.Tree()
		}
		tree := c.sheet.tree
		i := slices.IndexFunc(balances, func(a pool.Account) bool { return a.Script == account.Script })
		m.Proof, m.Root = pool.Proof(tree, i), tree[len(tree)-1][0]
		m.Signed, m.Certificates = c.signedBalances(), c.PoolCertificates()
	}
	coins, _ := c.poolCoins()
	for _, coin := range coins {
		if owners, _ := c.owners(coin.Owners); owners.Find(string(script)).Amount > 0 {
			if coin.Will {
				coin.Pays = willOutput(owners, string(script))
			}
			m.Coins = append(m.Coins, coin)
		}
	}
	return m, nil
}

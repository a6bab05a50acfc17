package federation

import (
	"encoding/binary"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// The members sign what they owe to miners, see pool.Statement. Each computes it from log and chain and approves only
// what it computed, so a signature means that as many agree as it takes to pay. Members that see different blocks
// approve different statements, and get none signed until they see the same.

const statementTag = "frostfed/v1/pool/statement"

// statement is a text that this member approves. Sig is zero until it is signed.
type statement struct {
	pool.Statement
	request RequestID
	key     *key // that is to sign it
	from    bitcoin.Derived
}

// ownedCoin is a coin of the pool with owners.
type ownedCoin struct {
	ledger.Output
	owners treasury.PayloadID
}

// credited lists the coins whose owners are decided and that no block spends, in order.
func (c *Core) credited() (all []ownedCoin) {
	add := func(coin wire.OutPoint, owners treasury.PayloadID) {
		if o, ok := c.tip().Output(coin); ok && !o.Spent() && owners != (treasury.PayloadID{}) {
			all = append(all, ownedCoin{o, owners})
		}
	}
	for l := range c.logs() {
		for _, r := range l.state.Rewards() {
			add(r.Coin, r.Owners)
		}
	}
	for _, r := range c.rewards {
		if c.inherited(r) { // the log is about to know them
			add(r.coin, r.owners)
		}
	}
	slices.SortFunc(all, func(a, b ownedCoin) int { return bitcoin.CompareOutPoints(a.OutPoint, b.OutPoint) })
	return all
}

// witness returns the key that signs balances: that of the newest address to which certificates lead, so that miners
// can follow from an older one. It is nil while this member lacks that key.
func (l *log) witness() *key {
	c := l.core
	before := c.eraOfEpoch(l.era.number - 1)
	if l.era.state == nil || before == nil {
		return c.poolKey()
	}
	newest, ok := c.poolOutput()
	if !ok {
		return nil
	}
	// Miners know the old address if it got a reward, certified or not.
	older, led := before.log != nil && before.log.state.Pooled(), false
	for _, cert := range l.state.Certificates() {
		older = older || cert.Key != newest.OutputKey
		led = led || cert.Key == newest.OutputKey && cert.Signer != cert.Key
	}
	if older && !led {
		return c.bonded.keyMade(before.state.Key)
	}
	return c.poolKey()
}

// due returns the key that is to sign the balances as they are, and the ID of the request, which names the coins and
// their owners. The key is nil if there is nothing to sign.
func (l *log) due(coins []ownedCoin) (k *key, from bitcoin.Derived, request RequestID) {
	k = l.witness()
	if len(coins) == 0 || !k.canSign() {
		return nil, from, request
	}
	if s := l.core.statement; s != nil && s.key == k {
		from = s.from // this is asked with each block
	} else if d, err := k.known.Derive(treasury.PoolPath); err == nil {
		from = d
	} else {
		return nil, from, request
	}
	about := binary.BigEndian.AppendUint32(from.OutputKey[:], uint32(pool.StatementBlock(l.core.height())))
	for _, coin := range coins {
		about = append(binary.BigEndian.AppendUint32(append(about, coin.OutPoint.Hash[:]...), coin.OutPoint.Index), coin.owners[:]...)
	}
	return k, from, RequestID(memberkey.Hash(statementTag, about))
}

// signBalances has the members sign the balances as they are.
func (l *log) signBalances(now protocols.Time, out *Effects) {
	c := l.core
	if l.era != c.acting || !c.chainReady || c.bonded != nil && (!c.bonded.alive || c.rereading()) {
		return
	}
	coins := c.credited()
	k, from, request := l.due(coins)
	if old := c.statement; old != nil {
		if k != nil && old.request == request {
			return
		}
		c.statement = nil
		if signer := old.key.signer; signer.alive() {
			c.fromSign(now, out, signer, signer.sign.Cancel(now, old.request))
		}
	}
	if k == nil {
		return
	}
	var held bitcoin.Sat
	var holdings []pool.Holding
	for _, coin := range coins {
		held += coin.Amount
		holdings = append(holdings, pool.Holding{OutPoint: coin.OutPoint, Amount: coin.Amount, Script: coin.Script})
	}
	balances := c.Balances()
	if balances.Sum() != held {
		return // a table is not here yet
	}
	s := &statement{pool.Statement{Text: pool.StatementText(c.height(), balances, holdings), Signer: from.OutputKey}, request, k, from}
	c.statement = s
	message := s.Message()
	c.approve(now, out, k, request, sign.Item{Message: message[:], Tweaks: from.Tweaks, XOnly: from.XOnly})
}

// signedBalances returns what the members signed about the balances as they are, or nil.
func (c *Core) signedBalances() *pool.Statement {
	s, l := c.statement, c.acting.log
	if s == nil || l == nil || s.Sig == ([64]byte{}) {
		return nil
	}
	if k, _, request := l.due(c.credited()); k == nil || request != s.request {
		return nil
	}
	return &s.Statement
}

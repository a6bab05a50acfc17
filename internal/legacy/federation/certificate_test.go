//go:build legacy

package federation

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// The first block that ever pays the pool comes after a transition, and pays the old address as it should. Miners and pool nodes that
// know this one are led to the new address. The member that left tells miners what they are owed while it has its old share.
func TestPoolBeginsBetweenEpochs(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	old, leaver := w.poolAddress(), w.people[4]
	w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts with four", 40, func() bool { return w.acts(1) && len(w.members()) == 4 })
	first := w.people[0].core.firstPaid()
	coin := w.reward(w.poolAddress(), 1_000_000, workers(10))
	for script := range workers(10) {
		if m, err := leaver.core.PoolMiner([]byte(script)); err != nil || m.Owed == 0 {
			t.Errorf("who left knows of no debt to a miner: %+v, %v", m, err)
		}
	}
	if v, err := leaver.core.Pool(); err != nil || len(v.Coins) != 1 || v.Coins[0].OutPoint != coin || len(v.Coins[0].Tables)+len(v.Coins[0].Silent) != 5 || leaver.core.PlanPayday(v) != (PaydayPlan{}) {
		t.Errorf("the pool, as the member sees it that left: %+v, %v", v, err)
	}
	if v, err := w.people[0].core.Pool(); err != nil || v.Signed == nil || v.Signed.Signer != old.OutputKey {
		t.Errorf("nothing leads from the old address yet, so its key is to sign the balances: %+v, %v", v.Signed, err)
	}
	w.mine(int(first) + 3 - w.height())
	next := w.poolAddress()
	for _, p := range w.members() {
		v, err := p.core.Pool()
		w.must(err)
		for height, want := range map[bitcoin.Height][32]byte{first - 1: old.OutputKey, first: next.OutputKey, pool.NoEnd: next.OutputKey} {
			if key, _, err := pool.Follow(old.OutputKey, v.Certificates, height); err != nil || key != want {
				t.Errorf("%s: certificates lead to %x for block %d, want %x; %v", p.card.Name, key[:4], height, want[:4], err)
			}
		}
		if v.Signed == nil || v.Signed.Signer != next.OutputKey {
			t.Errorf("%s: the key of the new address did not sign the balances: %+v", p.card.Name, v.Signed)
		}
	}
}

// A member cannot have the log keep certificates of any address it likes, for ever and as many as it likes. It tries that when no
// member knows the pool's address in the last epoch: their databases are from before that was kept, or a reorganisation
// has just undone an epoch.
func TestStrangersCertificate(t *testing.T) {
	t.Parallel()
	for name, forget := range map[string]func(*club){
		"older databases": func(w *club) {
			for _, p := range w.people {
				w.kill(p)
				delete(p.Disk, ownPrefix+"/x")
				w.start(p)
			}
			w.run()
		},
		"undone epoch": func(w *club) {
			w.renew(2)
			w.must(w.chain.Invalidate(w.blocks[w.people[0].core.bonded.since].BlockHash()))
			w.tell()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := foundedClub(t, 4)
			w.renew(1)
			w.mine(2 * int(w.charter.Terms.Final))
			forget(w)
			if _, _, known := w.people[0].core.formerPoolKey(); known || !w.acts(1) {
				t.Fatal("the members know the address, or another epoch acts")
			}
			thief := w.ownCertificate(99)
			w.do(w.people[3], func(c *Core) (out Effects, err error) {
				l := c.acting.log
				cmd := &treasury.Command{Author: l.era.index, Counter: l.counter + 1, Ops: []treasury.Op{treasury.Certify{Certificate: thief}}}
				digest := cmd.Digest(l.name)
				cmd.Sig, err = c.signAsHost(l.era)(digest[:])
				for _, id := range l.era.others {
					l.tell(w.Now, id, treasuryCommand, cmd.Encode())
				}
				c.run(w.Now, &out)
				return out, err
			})
			if got := w.people[0].core.PoolCertificates(); len(got) != 0 {
				t.Errorf("%d certificates", len(got))
			}
		})
	}
}

// ownCertificate returns a certificate that a stranger made for its own address.
func (w *club) ownCertificate(seed byte) pool.Certificate {
	w.Helper()
	key := keysOf(w, seed, 0).Host
	public := key.Public()
	cert := pool.Certificate{Signer: [32]byte(public[1:]), Key: [32]byte(public[1:]), Until: pool.NoEnd}
	message := cert.Message()
	var err error
	cert.Sig, err = key.Sign(message[:], [32]byte{1})
	w.must(err)
	return cert
}

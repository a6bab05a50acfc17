package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The drill's bond terms. The delays are long enough that no renewal is due until the drill asks for one.
const (
	drillBond     bitcoin.Sat = 1_000_000
	drillEntryFee bitcoin.Sat = 50_000
	drillDelay                = 300 // in blocks, for bonds and for deposits
)

var regtestAddress = regexp.MustCompile(`bcrt1p\w+`)

// A drill is a federation of daemons with bonds and a pool that is about to lose everything except its backups.
type drill struct {
	*federation
	*tracker

	// safe is the directory that survives the disaster.
	safe string

	// destination is the name of the rescue's payee.
	destination string

	// firstAddress and firstPool are a receiving address and the pool address, both for the first key.
	firstAddress, firstPool string

	// bondedKey is the treasury key that held the bonds when awaitBonds last returned.
	bondedKey string
}

func (d *drill) member(name string) *daemons.Member {
	return d.Members[slices.IndexFunc(d.Members, func(m *daemons.Member) bool { return m.Name == name })]
}

// enroll creates the data directory for another node, which gets the pool's weights from its own server.
func (d *drill) enroll(name string) *daemons.Member {
	d.add(name)
	m := d.member(name)
	poolNode := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"version": 1, "weights": {%q: 1}}`, daemons.Payee("miner"))
	}))
	d.t.Cleanup(poolNode.Close)
	m.Configure("pool.source", `"http"`)
	m.Configure("pool.url", strconv.Quote(poolNode.URL+"/{block}"))
	return m
}

// createFederation creates the federation and locks the founders' bonds.
func (d *drill) createFederation() {
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		d.enroll(name)
	}
	delay := strconv.Itoa(drillDelay)
	d.CreateByFiles("--pool", "--bonds", fmt.Sprintf("%dsat", drillBond),
		"--entry-fee", fmt.Sprintf("%dsat", drillEntryFee), "--exit-delay", delay, "--deposit-delay", delay,
		"--bond-renewal", strconv.Itoa(drillDelay-10))
	for _, m := range d.Members {
		d.backUp(m)
	}
	d.Start()
	for _, m := range d.Members {
		d.deposit(m)
	}
	d.awaitBonds("alice", "bob", "carol", "dave")
	d.firstAddress = d.address("wallet", "address")
	d.pay(d.firstAddress, 50_000_000)
	d.firstPool = d.address("pool", "address")
}

// address runs a command on the first founder and returns the first address it prints.
func (d *drill) address(args ...string) string {
	return d.Members[0].Await(regtestAddress.String(), args...)[0]
}

// deposit pays a running node's deposit.
func (d *drill) deposit(m *daemons.Member) {
	d.pay(m.Await(`^pay to +(\w+)`, "bond", "status")[1], drillBond+drillEntryFee)
}

// invite starts a joining node and returns its card file.
func (d *drill) invite(name string) (m *daemons.Member, card string) {
	m = d.enroll(name)
	m.Run("join", strings.TrimSpace(d.Members[0].Run("member", "invite")))
	d.backUp(m)
	m.Start()
	return m, d.write(name+".card", m.Run("admin", "card"))
}

// admit has the voters admit a new member.
func (d *drill) admit(name string, voters []string, flags ...string) *daemons.Member {
	m, card := d.invite(name)
	for _, voter := range voters {
		d.member(voter).Await("", append([]string{"member", "admit", "-y", card}, flags...)...)
	}
	return m
}

// awaitBonds mines until a bond transaction has moved the bonds of exactly the named nodes to a new committee's key.
func (d *drill) awaitBonds(names ...string) {
	d.t.Helper()
	kit.Eventually(d.t, fmt.Sprintf("%v are the bonded members", names), func(context.Context) error {
		d.advance()
		var shown struct {
			BondTransactions []struct {
				TreasuryKey string
				Bonds       []struct{ DisplayName string }
			}
		}
		text, err := d.Members[0].Try("bond", "status", "--json")
		if err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(text), &shown); err != nil {
			return err
		}
		if all := shown.BondTransactions; len(all) > 0 {
			last := all[len(all)-1]
			var owners []string
			for _, b := range last.Bonds {
				owners = append(owners, b.DisplayName)
			}
			slices.Sort(owners)
			if slices.Equal(owners, names) && last.TreasuryKey != d.bondedKey {
				d.bondedKey = last.TreasuryKey
				return nil
			}
		}
		return fmt.Errorf("the bonds are %s", text)
	})
	d.t.Logf("block %d: the members are %v", d.height(), names)
}

// advance mines until every transaction has as many confirmations as a bond transaction needs. It doesn't mine any
// further, so the height barely depends on the machine's speed.
func (d *drill) advance() {
	for !d.isSettled() {
		d.Node.Mine(d.t, 1)
	}
}

func (d *drill) isSettled() bool {
	var mempool []string
	var recent struct {
		Transactions int `json:"window_tx_count"`
	}
	const shallow = bond.Confirmations - 1 // blocks, each of which has a coinbase
	d.call(&mempool, "getrawmempool")
	d.call(&recent, "getchaintxstats", shallow)
	return len(mempool) == 0 && recent.Transactions == shallow
}

// findBlock mines a block for the pool and waits until the members have agreed on its owners.
func (d *drill) findBlock(address string) {
	d.reward(address)
	d.Mine(1)
	d.Members[0].Await(`^undecided +0\.00000000 BTC`, "pool", "status")
}

// changeMembers takes the federation through a join, a departure and a replacement. It leaves a bonded spare.
func (d *drill) changeMembers() {
	d.deposit(d.admit("erin", []string{"alice", "bob", "carol"}))
	d.awaitBonds("alice", "bob", "carol", "dave", "erin")

	d.member("dave").Run("member", "leave", "--yes")
	d.awaitBonds("alice", "bob", "carol", "erin")
	d.member("dave").Kill()

	d.deposit(d.admit("heidi", []string{"alice", "bob", "erin"}, "--spare"))
	d.deposit(d.admit("frank", []string{"alice", "bob", "erin"}, "--replace", "carol"))
	d.awaitBonds("alice", "bob", "erin", "frank", "heidi")
	d.member("carol").Kill()
	d.mineWhileShown("returning")
}

// outdateRecoveryFile has the members renew the bonds, and returns the recovery file from before the renewal.
func (d *drill) outdateRecoveryFile() []byte {
	d.Members[0].Await(`^grace +missing`, "bond", "status")
	old := readFile(d.t, filepath.Join(d.Members[0].Dir, "recovery.json"))
	due := d.Members[0].Await(`^next renewal +at block (\d+)`, "bond", "status")
	d.Node.Mine(d.t, must.Get(strconv.Atoi(due[1]))-d.height())
	d.mineWhileShown(due[0])
	return old
}

// mineWhileShown mines the members' transactions until 'bond status' no longer shows the given text.
func (d *drill) mineWhileShown(shown string) {
	kit.Eventually(d.t, fmt.Sprintf("the bonds do not show %q", shown), func(context.Context) error {
		d.advance()
		if text := d.Members[0].Run("bond", "status"); strings.Contains(text, shown) {
			return fmt.Errorf("the bonds are %s", text)
		}
		return nil
	})
}

// fillBranches leaves funds on every branch of the latest key, and on the first key. It also leaves a pending member's
// deposit.
func (d *drill) fillBranches() {
	d.payByInbox("invoice", d.Running()[:3]) // leaves change
	d.findBlock(d.firstPool)
	d.findBlock(d.address("pool", "address"))

	d.deposit(d.member("grace"))

	d.pay(d.address("wallet", "address"), 20_000_000)
	d.pay(d.firstAddress, 3_000_000)
	d.pay(d.address("bond", "status"), 400_000) // a donation to the fee reserve
}

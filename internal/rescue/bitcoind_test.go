package rescue

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const (
	testGapLimit = 100
	testPartSize = 700 // splits the funded receiving addresses across parts
)

type node struct {
	*kit.Bitcoin
	t *testing.T
}

func (n node) call(result any, method string, params ...any) {
	n.t.Helper()
	if err := n.Call(n.t.Context(), result, method, params...); err != nil {
		n.t.Fatal(err)
	}
}

func addressAt(key int, branch bitcoin.Branch, index uint32) string {
	return must.Get(federation().Keys[key].root.Derive(bitcoin.Path{Branch: branch, Index: index})).Address
}

// fundedNode returns a bitcoind where the test federation has a mature coinbase at the pool address, a UTXO on each
// branch of each key, and many more UTXOs at receiving addresses. It also returns their total.
func fundedNode(t *testing.T, many uint32) (node, bitcoin.Sat) {
	level.Need(t, level.CI)
	n := node{kit.NewBitcoind(t, "-fallbackfee=0.0001", "-keypool=1"), t}
	n.Start(t, "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry")

	var faucet string
	n.call(new(any), "createwallet", "faucet")
	n.call(&faucet, "getnewaddress")
	n.call(new(any), "generatetoaddress", 1, faucet)
	n.call(new(any), "generatetoaddress", 1, addressAt(currentKey, bitcoin.Pool, 0))
	n.Mine(t, 100)

	payees := make(map[string]string)
	for key := range federation().Keys {
		for branch := range bitcoin.Branches {
			payees[addressAt(key, branch, 0)] = "0.01"
		}
	}
	for index := range many {
		payees[addressAt(currentKey, bitcoin.Receive, 1+index)] = "0.01"
	}
	n.call(new(any), "sendmany", "", payees)
	n.call(new(any), "unloadwallet", "faucet")
	n.Mine(t, 1)
	return n, 50e8 + bitcoin.Sat(len(payees))*1e6
}

func (n node) scan() *Scan {
	var transcript []byte
	for _, part := range must.Get(federation().FundParts(testGapLimit, testPartSize)) {
		var result json.RawMessage
		n.call(&result, "scantxoutset", "start", part)
		transcript = slices.Concat(transcript, lineOf(part), result)
	}
	return must.Get(federation().ReadScan(transcript, Funds))
}

func (n node) received() bitcoin.Sat {
	var result struct {
		Total float64 `json:"total_amount"`
	}
	n.call(&result, "scantxoutset", "start", []string{"addr(" + destination + ")"})
	return bitcoin.Sat(math.Round(result.Total * 1e8))
}

func TestBitcoindMinesARescueOfOverAThousandUTXOs(t *testing.T) {
	n, total := fundedNode(t, MaxInputs)
	n.call(new(any), "generatetoaddress", 1, addressAt(currentKey, bitcoin.Pool, 0))
	n.Mine(t, 98)

	s := must.Get(federation().Sweep(n.scan(), order(everybody())))
	if len(s.Jobs) != 3 || len(s.LeftOut) != 1 {
		t.Fatalf("%d plans leave out %v, want 3 plans and the immature coinbase", len(s.Jobs), s.LeftOut)
	}

	send := func(jobs []*Job, signers ...string) {
		dir := newDir(t, jobs...)
		signAll(t, dir, signers...)
		for _, j := range jobs {
			_, path, err := dir.Finish(j)
			check(err)
			n.call(new(any), "sendrawtransaction", strings.TrimSpace(string(must.Get(os.ReadFile(path)))))
			total -= j.Fee
		}
		n.Mine(t, 1)
	}
	send(s.Jobs, "alice", "bob", "carol", "erin")
	total += s.LeftOut[0].Amount
	send(must.Get(federation().Sweep(n.scan(), order(trio))).Jobs, trio...) // the coinbase has just matured

	if got, left := n.received(), len(n.scan().UTXOs); got != total || left != 0 {
		t.Errorf("the destination has %v and %d UTXOs are left, want %v and none", got, left, total)
	}
}

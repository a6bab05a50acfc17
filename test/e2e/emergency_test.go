package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const emergencyPage = "emergencies.md"

// incident sets up a thief's proposal, two payouts that will share a transaction, and a reward with a wrong balance
// table.
const incident = "```\n" + `all$ frostfed init --name $USER --network regtest
all$ frostfed admin card > $USER.card
alice$ frostfed create --name pool --pool --cards *.card
alice$ cp ~/.frostfed/charter.toml .
bob,carol,dave,erin$ frostfed create --charter charter.toml
all$ frostfed run
alice$ frostfed pool address
alice$ bitcoin-cli generatetoaddress 1 ADDRESS
all$ frostfed pool rewards
undecided
alice,bob,carol,dave$ frostfed pool correct 111 stolen.csv
alice$ frostfed admin token create shop --access approve
alice$ frostfed payout create wrong.csv --id theft
alice,bob,carol,dave$ frostfed payout create wrong.csv --id week-48
alice,bob,carol,dave$ frostfed payout create right.csv --id rent
alice$ frostfed wallet address --label float
alice$ bitcoin-cli sendtoaddress ADDRESS 1
` + "```"

// TestGuidesEmergency follows docs/operations/emergencies.md. It only mines between command blocks, because
// a cancellation races the next block.
func TestGuidesEmergency(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	steps := fencedBlock.FindAllString(string(readFile(t, filepath.Join(guides, emergencyPage))), -1)
	if len(steps) != 3 {
		t.Fatalf("the page has %d command blocks, want 3", len(steps))
	}
	r := newReading(t)
	r.startNode()
	var thief, landlord, miner string
	for _, address := range []*string{&thief, &landlord, &miner} {
		r.call(address, "getnewaddress")
	}
	r.write("wrong.csv", fmt.Sprintf("address,btc\n%s,0.5\n", thief))
	r.write("right.csv", fmt.Sprintf("address,btc\n%s,0.25\n", landlord))
	r.write("stolen.csv", fmt.Sprintf("miner,sat\n%s,5000000000\n", thief))
	r.write("owners.csv", fmt.Sprintf("miner,sat\n%s,5000000000\n", miner))
	r.execute("the incident", incident)
	r.node.Mine(t, 6)
	r.awaitMempool("the payouts", 1, nil)
	for range 93 { // The reward matures, and the payouts stay in the mempool.
		r.call(new(any), "generateblock", daemons.Payee("miner"), []string{})
	}
	wrong := r.awaitMempool("the payouts and the fan-out", 2, nil)

	r.execute(emergencyPage, steps[0])
	r.awaitMempool("both replacements", 2, wrong)
	r.node.Mine(t, 1)
	r.execute(emergencyPage, steps[1])
	r.node.Mine(t, 299)
	r.execute(emergencyPage, steps[2])
	for _, what := range []string{"the right fan-out", "its batch"} {
		r.awaitMempool(what, 1, nil)
		r.node.Mine(t, 1)
	}
	for address, want := range map[string]float64{thief: 0, landlord: 0.25, miner: 50} {
		var got float64
		r.call(&got, "getreceivedbyaddress", address)
		if got > want || got < 0.999*want {
			t.Errorf("%s received %v BTC, want %v minus fees", address, got, want)
		}
	}
}

func (r *reading) call(result any, method string, params ...any) {
	r.t.Helper()
	if err := r.node.Call(r.t.Context(), result, method, params...); err != nil {
		r.t.Fatalf("%s: %v", method, err)
	}
}

// awaitMempool waits until the mempool has count transactions, none of which are in replaced, and returns their txids.
func (r *reading) awaitMempool(what string, count int, replaced []string) (ids []string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), kit.WaitTimeout)
	defer cancel()
	isReplaced := func(id string) bool { return slices.Contains(replaced, id) }
	for repeat.Pause(ctx, 200*time.Millisecond) {
		r.call(&ids, "getrawmempool")
		if len(ids) == count && !slices.ContainsFunc(ids, isReplaced) {
			return ids
		}
	}
	r.t.Fatalf("mempool contains %v, want %s", ids, what)
	return nil
}

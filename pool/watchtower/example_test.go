package watchtower_test

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"time"

	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// A miner checks its balance using only the federation's ID.
func ExampleHTTPMirror() {
	var federation [32]byte // from the pool's operators, not from the mirror

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	mirror := watchtower.HTTPMirror(ctx, &url.URL{Scheme: "https", Host: "pool.example.org"})
	report, err := pool.Check(mirror, pool.Query{Federation: federation, Miner: "bc1q..."})
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println("as of block", report.Statement.Height)
	fmt.Println("yours:", report.Provisional+report.Credited+report.InFlight, "no fallback:", report.Uncovered)
	fmt.Println("owners unknown:", report.Unknown, "problems:", report.Err())
}

// A monitor reports why miners can't rely on a watchtower. This watchtower's mirror still responds, but hasn't
// delivered a new statement for 500 blocks.
func ExampleStatus_Problems() {
	// A real status comes from Watchtower.Status.
	status := watchtower.Status{Statement: pool.Hash{1}, Height: 900_000, NodeHeight: 900_500, Mirrors: []error{nil}}
	for _, problem := range status.Problems() {
		fmt.Println(problem)
	}
	// Output: the statement is over two days old, so the members are gone or unreachable
}

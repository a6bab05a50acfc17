package neutrino_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/neutrino"
)

// Open succeeds without a connection to any peer, so a caller polls Ready before it uses the client. No node listens at
// the address in this example, and Ready reports the missing peer.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "headers")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	client, err := neutrino.Open(neutrino.Config{
		Dir:    dir,
		Params: &chaincfg.RegressionNetParams,
		Peers:  []string{"127.0.0.1:1"},
	})
	if err != nil {
		log.Print(err)
		return
	}
	defer client.Close()

	if notReady, ok := errors.AsType[*chain.NotReadyError](client.Ready(context.Background())); ok {
		fmt.Println("unreachable:", notReady.Kind == chain.Unreachable)
	}
	// Output: unreachable: true
}

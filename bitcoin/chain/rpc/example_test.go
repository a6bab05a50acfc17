package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
)

// Ready explains why a node cannot be used. Here the client is configured for mainnet, but the node is on signet.
func ExampleClient_Ready() {
	// This server stands in for the node. It answers the client's first call, which asks for the genesis block's hash.
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"result": "%v"}`, chaincfg.SigNetParams.GenesisHash)
	}))
	defer node.Close()

	// A real node also requires credentials, such as Config.CookieFile.
	client, err := rpc.New(rpc.Config{URL: node.URL, Params: &chaincfg.MainNetParams})
	if err != nil {
		log.Print(err)
		return
	}
	if notReady, ok := errors.AsType[*chain.NotReadyError](client.Ready(context.Background())); ok {
		fmt.Println("wrong network:", notReady.Kind == chain.WrongNetwork)
	}
	// Output: wrong network: true
}

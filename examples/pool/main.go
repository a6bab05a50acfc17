// Command pool shows everything that the software of a mining pool does to have a federation pay its small miners.
//
// For each block template, the pool asks a member for the federation's address, builds the outputs of the coinbase, and
// saves the weights that it has used. The command prints the template's ID and the outputs:
//
//	go run ./examples/pool template -socket ~/.frostfed/api.sock -value 312500000 shares.csv
//
// That socket has all rights. A real pool calls the member's api.listen with a token that can only read.
//
// When a miner has found a block with that template, the pool publishes the saved weights under the block's hash:
//
//	go run ./examples/pool found TEMPLATE BLOCK
//
// The members fetch them with pool.source = "http" and pool.url = "http://HOST:46884/weights/{block}":
//
//	go run ./examples/pool serve -listen 127.0.0.1:46884
//
// shares.csv has the miner and the difficulty of each share that counts. The guide is docs/run/pools.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "pool:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("use 'template -socket PATH -value SAT SHARES', 'found TEMPLATE BLOCK' or 'serve'")

func run(ctx context.Context, args []string, stdout io.Writer) error {
	if len(args) == 0 {
		return errUsage
	}
	var rule payoutRule
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	dir := flags.String("folder", "weights", "folder for the weights")
	socket := flags.String("socket", "", "template: absolute path of the member's api.sock")
	value := flags.Uint64("value", 0, "template: satoshis that the next coinbase pays")
	flags.IntVar(&rule.outputs, "outputs", 13, "template: number of outputs that the coinbase has room for")
	flags.StringVar(&rule.feeAddress, "fee-address", "", "template: address of the pool's own fee")
	flags.Uint64Var(&rule.feeBasisPoints, "fee", 0, "template: the pool's own fee, in hundredths of a per cent")
	listen := flags.String("listen", "127.0.0.1:46884", "serve: IP address and port")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	switch folder := weightsFolder(*dir); {
	case args[0] == "template" && flags.NArg() == 1 && *socket != "" && *value > 0:
		return template(ctx, *socket, flags.Arg(0), *value, rule, folder, stdout)
	case args[0] == "found" && flags.NArg() == 2:
		return folder.publish(flags.Arg(0), flags.Arg(1))
	case args[0] == "serve" && flags.NArg() == 0:
		server := http.Server{Addr: *listen, Handler: folder.handler(), ReadHeaderTimeout: 10 * time.Second}
		return server.ListenAndServe()
	}
	return errUsage
}

// template prints the outputs of the next coinbase, after it has saved the weights that explain them.
func template(
	ctx context.Context, socket, sharesFile string, value uint64, rule payoutRule, folder weightsFolder, out io.Writer,
) error {
	weights, err := readShares(sharesFile)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	network, federation, err := askMember(ctx, socket)
	if err != nil {
		return err // A real pool would now build its coinbase as it did without a federation.
	}
	outputs, explanation, err := rule.coinbase(network, weights, value, federation)
	if err != nil {
		return err
	}
	id, err := folder.save(explanation)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(map[string]any{"template": id, "outputs": outputs})
}

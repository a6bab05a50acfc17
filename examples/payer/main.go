// Command payer runs one member of a federation, and pays the orders on its standard input.
package main

import (
	"bufio"
	"context"
	"encoding/json/v2"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/funds/service"
	"github.com/frostfed/frostfed/server"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: payer NAME PORT [CARD...] < ORDERS")
	}
	name, port, cards := os.Args[1], os.Args[2], os.Args[3:]

	node, err := rpc.New(rpc.Config{ // this party's own Bitcoin node
		URL:        os.Getenv("BITCOIN_URL"),
		CookieFile: os.Getenv("BITCOIN_COOKIE"),
		Params:     &chaincfg.RegressionNetParams,
	})
	check(err)
	cfg := frostfed.Config{
		Dir:        name,
		Passphrase: []byte(os.Getenv("PASSPHRASE")),
		Listen:     []string{"/ip4/127.0.0.1/tcp/" + port},
		Funds:      funds.New(funds.Config{Chain: node}),
	}
	if len(cards) == 0 {
		card, err := frostfed.Init(cfg, name)
		check(err)
		fmt.Println(card) // send this to the other founders, over an authenticated channel
		return
	}

	founders := frostfed.ByCards{Name: "payers", Network: "regtest"}
	for _, card := range cards {
		founders.Cards = append(founders.Cards, frostfed.Card(card))
	}
	cfg.Setup = founders // creates the federation on the first run
	m, err := frostfed.Open(context.Background(), cfg)
	check(err)
	_, err = server.Start(m, server.Config{Socket: true, Funds: service.New()}) // for the frostfed command
	check(err)

	go payOrders(funds.WalletOf(m))
	<-m.Done() // Stay online: the members sign, broadcast and bump the fee after Pay returns.
	log.Fatal(m.Err())
}

func payOrders(wallet funds.Wallet) {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, math.MaxInt) // An order can have thousands of payees.
	isSeen := make(map[string]bool)
	for lines.Scan() {
		var order funds.PayoutOrder
		switch err := json.Unmarshal(lines.Bytes(), &order, json.RejectUnknownMembers(true)); {
		case err != nil:
			log.Printf("skipping %.200q: %v", lines.Text(), err)
		case order.Federation == frostfed.FederationID{}: // A later federation would pay it again.
			log.Printf("skipping order %q: it has no Federation", order.PayoutID)
		case isSeen[order.PayoutID]: // If the two differ, either could be the one that's paid.
			log.Printf("skipping order %q: an earlier line has that ID", order.PayoutID)
		default:
			isSeen[order.PayoutID] = true
			go pay(wallet, order) // Pay waits for the other parties, whose orders may come in another sequence.
		}
	}
	check(lines.Err())
}

// pay repeats an order until it has a definite outcome. An order can be paid despite an error, so its ID never changes.
func pay(wallet funds.Wallet, order funds.PayoutOrder) {
	for outcome := funds.OutcomePossible; outcome == funds.OutcomePossible; {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		payout, err := wallet.Pay(ctx, order)
		outcome = payout.Outcome
		log.Printf("order %q: %s: %s", order.PayoutID, outcome, payout.OutcomeDescription)
		if err != nil {
			log.Printf("order %q: %v", order.PayoutID, err)
			<-ctx.Done() // Don't retry at once.
		}
		cancel()
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command ledger tracks a federation's balances through one member's API. It saves the balances together with its
// position in the ledger, so each entry is counted exactly once even if this program or the member restarts.
//
// It only totals the federation's own accounts. To credit customers, see docs/operations/hot-wallet.md.
//
//	go run ./examples/ledger -dir ~/.frostfed -books books.json
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"log"
	"os"
	"time"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
)

// books is the program's persistent state. A real service would write both fields in one database transaction.
type books struct {
	After    int64            // number of the last entry counted
	Balances map[string]int64 // in satoshis, by account
}

func main() {
	dir := flag.String("dir", ".", "the member's data directory")
	file := flag.String("books", "books.json", "file to store the balances in")
	flag.Parse()

	// The stream ends when the member stops, so keep reconnecting, at most once a second.
	retry := time.Tick(time.Second)
	for {
		if err := follow(context.Background(), *dir, *file); err != nil {
			log.Print(err)
		} else {
			log.Print("the member closed the stream")
		}
		<-retry
	}
}

// follow applies new ledger entries to the books in file until the stream ends.
func follow(ctx context.Context, dir, file string) error {
	b, err := load(file)
	if err != nil {
		return err
	}

	member, err := client.New(client.Target{Dir: dir})
	if err != nil {
		return err
	}
	stream, err := member.StreamLedger(ctx, &pb.StreamLedgerRequest{AfterNumber: b.After})
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }() // Err reports why the stream ended

	for stream.Receive() {
		for _, e := range stream.Msg().LedgerEntries {
			// Reorgs don't need special handling, because they just append entries with negated amounts.
			b.Balances[e.Account] += e.InSat - e.OutSat - e.FeeSat
			b.After = e.Number
			log.Printf("%d %v %s: %s has %d sat", e.Number, e.Kind, e.Txid, e.Account, b.Balances[e.Account])
		}
		if err := save(file, b); err != nil {
			return err
		}
	}
	return stream.Err()
}

func load(file string) (books, error) {
	b := books{Balances: make(map[string]int64)}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err != nil {
		return b, err
	}
	err = json.Unmarshal(text, &b)
	return b, err
}

// save atomically replaces file. The new file is synced before the rename so that a power failure can't leave it empty.
// Losing the rename itself is harmless: the old file has the old position, so the missing entries are read again.
func save(file string, b books) error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}

	f, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, writeErr := f.Write(text)
	syncErr := f.Sync()
	closeErr := f.Close()
	if err := errors.Join(writeErr, syncErr, closeErr); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}

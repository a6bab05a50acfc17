// Command pool shows what the software of a mining pool does to have a federation pay its small miners.
//
// For each block template it asks a member for the pool's address, and prints the outputs of the coinbase:
//
//	go run ./examples/pool -socket ~/.frostfed/read.sock -value 312500000 shares.csv
//
// When the pool has found a block, it writes the miners' weights for a member with pool.source = "file":
//
//	go run ./examples/pool -found 00000000000000000001a3f0… -folder weights shares.csv
//
// shares.csv has the miner and the difficulty of each share that counts. Both steps must use the same shares.
package main

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "pool:", err)
		os.Exit(1)
	}
}

func run() error {
	socket := flag.String("socket", "", "absolute path of the member's read.sock")
	value := flag.Uint64("value", 0, "satoshis that the next coinbase pays")
	room := flag.Int("outputs", 13, "number of outputs that the coinbase has room for")
	found := flag.String("found", "", "hash of a block that the pool has found")
	folder := flag.String("folder", "weights", "pool.folder in the member's config.toml")
	flag.Parse()
	if flag.NArg() != 1 || *found == "" && (*socket == "" || *value == 0 || *room < 1) {
		return errors.New("give a file of shares, and either -socket and -value, or -found")
	}
	weights, err := readShares(flag.Arg(0))
	if err != nil {
		return err
	}
	if *found != "" {
		return publish(*folder, *found, weights)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	network, federation, err := askMember(ctx, *socket)
	if err != nil {
		return err // A real pool would now build its coinbase as it did without a federation.
	}
	return json.NewEncoder(os.Stdout).Encode(coinbase(network, weights, *value, *room, federation))
}

// readShares adds up the work of each miner. A rule such as "the last 100,000 shares" belongs here.
func readShares(name string) (map[string]uint64, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	reader := csv.NewReader(file)
	reader.FieldsPerRecord = 2
	rows, err := reader.ReadAll()
	if err != nil {
		return nil, err
	}
	weights := make(map[string]uint64)
	for i, row := range rows {
		difficulty, err := strconv.ParseUint(row[1], 10, 40) // so that millions of shares add up to less than 2^63
		if err != nil || difficulty == 0 {
			return nil, fmt.Errorf("share %d has the difficulty %q", i+1, row[1])
		}
		weights[row[0]] += difficulty
	}
	if len(weights) == 0 {
		return nil, errors.New("there are no shares")
	}
	return weights, nil
}

// askMember returns the federation's network and its present address. The address changes with the members.
func askMember(ctx context.Context, socket string) (bitcoin.Network, string, error) {
	member, err := client.Dial(client.Target{Address: socket})
	if err != nil {
		return 0, "", err
	}
	status, err := member.GetStatus(ctx, &pb.GetStatusRequest{})
	if err != nil {
		return 0, "", err
	}
	p, err := member.GetPool(ctx, &pb.GetPoolRequest{})
	if err != nil {
		return 0, "", err
	}
	if p.Address == "" {
		return 0, "", errors.New("the federation has no address yet")
	}
	network, err := bitcoin.ParseNetwork(status.Network)
	return network, p.Address, err
}

// An output is one output of a coinbase.
type output struct {
	Address string `json:"address"`
	Sat     uint64 `json:"sat"`
}

// coinbase returns the outputs of a coinbase transaction. The miners with the most work get their share of the reward
// directly, and the rest of the reward goes to the federation.
func coinbase(network bitcoin.Network, weights map[string]uint64, value uint64, room int, federation string) []output {
	var total uint64
	byAccount := make(map[pool.AccountID]uint64) // adds up the workers of each miner
	for miner, weight := range weights {
		byAccount[pool.ParseAccount(network, miner)] += weight
		total += weight
	}
	var outputs []output
	for id, weight := range byAccount {
		high, low := bits.Mul64(value, weight) // The product can have more than 64 bits.
		sat, _ := bits.Div64(high, low, total)
		if (pool.Account{ID: id, Amount: bitcoin.Sat(sat)}).Payable() {
			outputs = append(outputs, output{id.Text(network), sat})
		}
	}
	slices.SortFunc(outputs, func(a, b output) int {
		return cmp.Or(cmp.Compare(b.Sat, a.Sat), cmp.Compare(a.Address, b.Address))
	})
	// The smallest miner always goes through the federation, so the federation's output is never dust.
	outputs = outputs[:max(0, min(room, len(outputs))-1)]
	for _, o := range outputs {
		value -= o.Sat
	}
	return append(outputs, output{federation, value})
}

// publish writes the weights of a block. The file gets its name only when it is complete.
func publish(folder, block string, weights map[string]uint64) error {
	text, err := json.Marshal(map[string]any{"version": 1, "block": block, "weights": weights})
	if err != nil {
		return err
	}
	name := filepath.Join(folder, block+".json")
	if err := os.WriteFile(name+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

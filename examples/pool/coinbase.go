package main

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"slices"
	"strconv"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
)

// readShares adds up the work of each miner. The pool must have verified the proof of work of each share, because
// the federation cannot. A rule such as "the last 100,000 shares" belongs here.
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

// A payoutRule says how the pool divides a reward.
type payoutRule struct {
	outputs        int    // the most outputs that the miners' firmware accepts in a coinbase
	feeAddress     string // empty if the pool takes no fee
	feeBasisPoints uint64 // hundredths of a per cent
}

// An output is one output of a coinbase.
type output struct {
	Address string `json:"address"`
	Sat     uint64 `json:"sat"`
}

// coinbase returns the outputs of a coinbase transaction, and the weights and fees from which they were computed, as
// the answer to a member's request for the weights. The pool takes its fee, the miners with the most work get their
// part directly, and the rest goes to the federation.
func (r payoutRule) coinbase(
	network bitcoin.Network, weights map[string]uint64, value uint64, federation string,
) ([]output, answer, error) {
	var fees []output
	if r.feeAddress != "" || r.feeBasisPoints > 0 {
		_, err := bitcoin.ParseAddress(network, r.feeAddress)
		if err != nil || r.feeBasisPoints == 0 || r.feeBasisPoints >= 10_000 {
			return nil, answer{}, errors.New("a fee needs a valid -fee-address, and a -fee from 1 to 9999")
		}
		fees = []output{{r.feeAddress, share(value, r.feeBasisPoints, 10_000)}}
		value -= fees[0].Sat
	}
	// Members check the weights against the miners' outputs. Without such an output they could check nothing.
	room := r.outputs - len(fees) - 1
	if room < 1 {
		return nil, answer{}, fmt.Errorf("-outputs must be at least %d, so that one miner is paid directly",
			len(fees)+2)
	}

	var total uint64
	byAccount := make(map[pool.AccountID]uint64) // adds up the workers of each miner
	for miner, weight := range weights {
		byAccount[pool.ParseAccount(network, miner)] += weight
		total += weight
	}
	var direct []output
	for id, weight := range byAccount {
		if sat := share(value, weight, total); (pool.Account{ID: id, Amount: bitcoin.Sat(sat)}).Payable() {
			direct = append(direct, output{id.Text(network), sat})
		}
	}
	slices.SortFunc(direct, func(a, b output) int {
		return cmp.Or(cmp.Compare(b.Sat, a.Sat), cmp.Compare(a.Address, b.Address))
	})
	// The smallest miner always goes through the federation, so the federation's output is never dust.
	direct = direct[:max(0, min(room, len(direct)-1))]
	for _, o := range direct {
		value -= o.Sat
	}
	outputs := slices.Concat(fees, direct, []output{{federation, value}})
	return outputs, answer{Version: 1, Fees: fees, Weights: weights}, nil
}

// share returns value * part / whole, rounded down. The product can have more than 64 bits.
func share(value, part, whole uint64) uint64 {
	high, low := bits.Mul64(value, part)
	quotient, _ := bits.Div64(high, low, whole)
	return quotient
}

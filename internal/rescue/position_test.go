package rescue

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests put one bad item first, in the middle and last, so they fail if a check skips any part of a list.

// pairs lists every way to choose two of three positions.
var pairs = [][2]int{{0, 1}, {0, 2}, {1, 2}}

func wantError(t *testing.T, what string, err, want error, reason string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), reason) {
		t.Errorf("%s: got %v, want %v with %q", what, err, want, reason)
	}
}

// checkForged changes a copy of a job's plan and returns the error from checking it. Like a careful forger, it updates
// Plan.Shares to match the new inputs.
func checkForged(job *Job, change func(*Plan)) error {
	plan := must.Get(ParsePlan(job.Plan.Bytes()))
	change(plan)
	if keys, err := signersFile().keysOf(plan); err == nil {
		plan.Shares = hashShares(keys)
	}
	_, err := signersFile().Check(plan)
	return err
}

// This test checks rule rescue-3.
func TestBadInputIsRefusedInAnyPosition(t *testing.T) {
	job := threeInputJob()
	asBond := func(in *Input) {
		in.Owner = ownerOf("frank").BondKey
		in.Delay = bondDelay
	}
	tests := []struct {
		name   string
		change func(*Input)
		want   error
		reason string
	}{
		{"unknown key", func(in *Input) { in.Key[5]++ }, ErrRecovery, "not in your recovery file"},
		{"another committee's key", func(in *Input) { *in = inputAt(retiredKey, 1) }, ErrPlan, "different committees"},
		{"negative amount", func(in *Input) { in.Amount = -1 }, ErrPlan, "invalid amount"},
		{"impossible total", func(in *Input) { in.Amount = bitcoin.MaxMoney }, ErrPlan, "invalid amount"},
		{"amount that becomes a huge fee", func(in *Input) { in.Amount = 1e8 }, ErrPlan, "fee rate"},
		{"hardened path", func(in *Input) { in.Path.Index = 1 << 31 }, ErrPlan, "hardened"},
		{"bond", asBond, ErrPlan, "without refunding"},
	}

	for _, test := range tests {
		for position := range 3 {
			bad := inputAt(currentKey, 50_000)
			test.change(&bad)

			// The good inputs have different keys, so the bad input's key is in the same position among the keys.
			err := checkForged(job, func(p *Plan) { p.Inputs = slices.Insert(p.Inputs[:2], position, bad) })
			wantError(t, fmt.Sprintf("%s as input %d", test.name, position), err, test.want, test.reason)
		}
	}

	for _, pair := range pairs {
		err := checkForged(job, func(p *Plan) { p.Inputs[pair[0]].OutPoint = p.Inputs[pair[1]].OutPoint })
		wantError(t, fmt.Sprintf("inputs %d with the same outpoint", pair), err, ErrPlan, "twice")
	}
}

// This test checks rule rescue-3.
func TestExtraOutputIsRefusedInAnyPosition(t *testing.T) {
	job := threeInputJob()
	extra := Output{Script: walletOf("alice"), Amount: 1000}
	for position := range 2 {
		err := checkForged(job, func(p *Plan) { p.Outputs = slices.Insert(p.Outputs, position, extra) })
		wantError(t, fmt.Sprint("extra output ", position), err, ErrPlan, "got 2 outputs")
	}
}

// This test checks rule rescue-3.
func TestBadSignerIsRefusedInAnyPosition(t *testing.T) {
	job := threeInputJob()
	lists := [][]int{
		{-1, 1, 2}, {0, -1, 2}, {0, 1, -1}, // negative
		{4, 1, 2}, {0, 4, 2}, {0, 1, 4}, // not a holder
		{0, 0, 2}, {0, 1, 0}, {0, 1, 1}, // repeated
		{1, 0, 2}, {0, 2, 1}, // out of order
	}
	for _, signers := range lists {
		err := checkForged(job, func(p *Plan) { p.Signers = signers })
		wantError(t, fmt.Sprint("signers ", signers), err, ErrPlan, "not distinct members")
	}
}

// This test checks rule rescue-3.
func TestDifferentHolderIsNoticedInAnyPosition(t *testing.T) {
	keys := federation().Keys
	for i, key := range keys {
		for position := range key.Holders {
			other := *key
			other.Holders = slices.Clone(key.Holders)
			changed := slices.Clone(keys)
			changed[i] = &other

			other.Holders[position].PublicShare[1]++
			if hashShares(changed) == hashShares(keys) {
				t.Errorf("key %d: changing public share %d didn't change the hash", i, position)
			}

			other.Holders[position] = key.Holders[position]
			other.Holders[position].HostKey[1]++
			if hashShares(changed) == hashShares(keys) {
				t.Errorf("key %d: replacing holder %d didn't change the hash", i, position)
			}
			if other.sameCommittee(key) {
				t.Errorf("key %d: replacing holder %d didn't change the committee", i, position)
			}
		}
	}
}

// This test checks rule rescue-3. If the planner understates one input, none of the signatures may be usable.
func TestEverySighashCommitsToEveryAmount(t *testing.T) {
	job := threeInputJob()
	for position := range job.Plan.Inputs {
		plan := must.Get(ParsePlan(job.Plan.Bytes()))
		plan.Inputs[position].Amount--
		understated := must.Get(federation().Check(plan))

		for i := range job.tasks {
			if slices.Equal(job.tasks[i].(*bitcoinTask).message, understated.tasks[i].(*bitcoinTask).message) {
				t.Errorf("the sighash of input %d doesn't depend on the amount of input %d", i, position)
			}
		}
	}
}

// This test checks rule rescue-3. The fee is far less than a tenth of the funds.
func TestHighFeeRateIsRefusedInAnyPosition(t *testing.T) {
	normal := threeInputJob()
	plan := must.Get(ParsePlan(normal.Plan.Bytes()))
	plan.Inputs[0].Amount += 1e8
	plan.Outputs[0].Amount += 1e8 - highFeeRate.Fee(normal.Weight)
	high := must.Get(federation().Check(plan))

	for position := range 3 {
		jobs := slices.Insert([]*Job{normal, normal}, position, high)
		if err := CheckFees(jobs); err == nil || !strings.Contains(err.Error(), "fee rate") {
			t.Errorf("plan %d: got %v, want an error about the fee rate", position, err)
		}
	}
}

func TestBadPlanFileIsRefusedInAnyPosition(t *testing.T) {
	jobs := []*Job{threeInputJob(), threeInputJob(), threeInputJob()}
	dir := newDir(t, jobs...)
	readWith := func(job *Job, file []byte) error {
		dir.put(job.Name, file)
		defer dir.put(job.Name, job.Plan.Bytes())
		_, err := dir.Jobs(federation())
		return err
	}

	for _, job := range jobs {
		file := job.Plan.Bytes()
		wantError(t, "truncated "+job.Name, readWith(job, file[:len(file)-1]), ErrIncomplete, job.Name)

		forged := must.Get(ParsePlan(file))
		forged.Outputs[0].Amount = job.Total
		wantError(t, "forged "+job.Name, readWith(job, forged.Bytes()), ErrPlan, job.Name)
	}

	for _, pair := range pairs {
		earlier, later := jobs[pair[0]], jobs[pair[1]]
		for position := range 3 {
			plan := must.Get(ParsePlan(later.Plan.Bytes()))
			plan.Inputs[position].OutPoint = earlier.Plan.Inputs[position].OutPoint

			what := fmt.Sprintf("input %d is in %s and %s", position, earlier.Name, later.Name)
			wantError(t, what, readWith(later, plan.Bytes()), ErrInUse, "both spend")
		}
	}
}

// This test checks rule rescue-4.
func TestInterruptedPlanIsNoticedInAnyPosition(t *testing.T) {
	jobs := []*Job{threeInputJob(), threeInputJob(), threeInputJob()}
	signer := operator("alice")
	for _, job := range jobs {
		dir := newDir(t, jobs...)
		dir.put(job.fileName(nonceFile, alice), must.Get(newAttempt(job, signer)).file)

		_, err := dir.Unsigned(jobs, signer)
		wantError(t, "interrupted "+job.Name, err, ErrInterrupted, job.Name)
	}
}

// This test checks rules rescue-5 and rescue-6 for every signer, and every item in their files.
func TestCheatingSignerIsBlamedInAnyPosition(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	job := threeInputJob()
	dir := newDir(t, job)
	for _, a := range beginAll(dir, job) {
		must.Get(dir.advance(a))
	}
	nonces, _ := dir.collect(job, nonceFile)
	signatures, _ := dir.collect(job, signatureFile)

	// finishWith has a signer sign a different body for one of their files.
	finishWith := func(k kind, signer int, body []byte) error {
		name := job.fileName(k, signer)
		defer dir.put(name, must.Get(dir.read(name)))
		dir.put(name, must.Get(k.seal(job.id, hostOf(job.Signers[signer].Name), body)))
		_, _, err := dir.Finish(job)
		return err
	}
	finishWithResponse := func(signer int, change func(*response)) error {
		var r response
		codec.Read(signatures[signer].body, r.layout(job))
		change(&r)
		return finishWith(signatureFile, signer, codec.Write(r.layout(job)))
	}

	for signer, holder := range job.Signers {
		wantBlamed := func(err error, reason string) {
			t.Helper()
			if !blames(err, holder.Name, ErrCheated) || !strings.Contains(err.Error(), reason) {
				t.Errorf("got %v, want %s blamed with %q", err, holder.Name, reason)
			}
		}

		wantBlamed(finishWith(nonceFile, signer, nonces[signer].body[1:]), "one nonce per input")
		wantBlamed(finishWith(signatureFile, signer, signatures[signer].body[1:]), "wrong length")

		for i, task := range job.tasks {
			body := slices.Clone(nonces[signer].body)
			body[i*task.nonceSize()] ^= 0x80
			wantBlamed(finishWith(nonceFile, signer, body), fmt.Sprint("invalid nonce for input ", i))

			err := finishWithResponse(signer, func(r *response) { r.partials[i][31] ^= 1 })
			wantBlamed(err, fmt.Sprint("invalid partial signature for input ", i))
		}

		for i, other := range job.Signers {
			err := finishWithResponse(signer, func(r *response) { r.receipts[i].hash[0] ^= 1 })
			wantBlamed(err, fmt.Sprintf("nonces that %s didn't sign", other.Name))
		}

		second := must.Get(newAttempt(job, operator(holder.Name)))
		if err := finishWith(nonceFile, signer, second.public); !blames(err, holder.Name, ErrTwoNonces) {
			t.Errorf("got %v, want %s blamed for generating nonces twice", err, holder.Name)
		}
	}
}

// This test checks rule rescue-5.
func TestSignerWaitsForAMissingNonceFileInAnyPosition(t *testing.T) {
	job := threeInputJob()
	dir := newDir(t, job)
	attempts := beginAll(dir, job)
	for absent, holder := range job.Signers {
		name := job.fileName(nonceFile, absent)
		check(os.Remove(dir.path(name)))

		next := attempts[(absent+1)%len(attempts)]
		waiting, err := dir.advance(next)
		if err != nil || len(waiting) != 1 || !blames(waiting[0], holder.Name, ErrMissing) {
			t.Errorf("waiting for %v (error: %v), want only %s", waiting, err, holder.Name)
		}

		dir.put(name, attempts[absent].file)
	}
}

func TestBadUTXOIsRefusedInAnyPosition(t *testing.T) {
	newUTXOs := func() []UTXO {
		var utxos []UTXO
		for i := range uint32(3) {
			utxos = append(utxos, UTXO{OutPoint: wire.OutPoint{Index: i}, Amount: 1e8})
		}
		return utxos
	}

	for _, amount := range []bitcoin.Sat{-1e8, bitcoin.MaxMoney} {
		for position := range 3 {
			utxos := newUTXOs()
			utxos[position].Amount = amount
			_, err := parseResult(scanText(utxos...))
			wantError(t, fmt.Sprintf("UTXO %d with %d sat", position, amount), err, ErrParts, "invalid amount")
		}
	}

	for _, pair := range pairs {
		utxos := newUTXOs()
		utxos[pair[0]] = utxos[pair[1]]
		_, err := parseResult(scanText(utxos...))
		wantError(t, fmt.Sprintf("UTXOs %d are the same", pair), err, ErrParts, "listed twice")
	}
}

package rescue

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// This test checks rule rescue-3.
func TestAForgedPlanIsRefused(t *testing.T) {
	_, job := smallRescue(t)
	retired := federation().Keys[retiredKey]

	cases := map[string]struct {
		change func(*Plan)
		want   error
	}{
		"another federation":   {func(p *Plan) { p.Federation[0]++ }, ErrRecovery},
		"unknown key":          {func(p *Plan) { p.Inputs[0].Key[5]++ }, ErrRecovery},
		"unknown later key":    {func(p *Plan) { p.Inputs[1].Key[5]++ }, ErrRecovery},
		"other public shares":  {func(p *Plan) { p.Shares[0]++ }, ErrRecovery},
		"too few signers":      {func(p *Plan) { p.Signers = p.Signers[:2] }, ErrPlan},
		"a signer twice":       {func(p *Plan) { p.Signers[1] = p.Signers[0] }, ErrPlan},
		"unknown signer":       {func(p *Plan) { p.Signers[2] = 4 }, ErrPlan},
		"no input":             {func(p *Plan) { p.Inputs = nil }, ErrPlan},
		"an input twice":       {func(p *Plan) { p.Inputs[1].OutPoint = p.Inputs[0].OutPoint }, ErrPlan},
		"negative input":       {func(p *Plan) { p.Inputs[0].Amount = -1 }, ErrPlan},
		"hardened path":        {func(p *Plan) { p.Inputs[0].Path.Index = 1 << 31 }, ErrPlan},
		"a delay but no owner": {func(p *Plan) { p.Inputs[0].Delay = 1 }, ErrPlan},
		"no output":            {func(p *Plan) { p.Outputs = nil }, ErrPlan},
		"burned output":        {func(p *Plan) { p.Outputs[0].Script = []byte{txscript.OP_RETURN} }, ErrPlan},
		"dust output":          {func(p *Plan) { p.Outputs[0].Amount = 293 }, ErrPlan},
		"more out than in":     {func(p *Plan) { p.Outputs[0].Amount = job.Total + 1 }, ErrPlan},
		"no fee":               {func(p *Plan) { p.Outputs[0].Amount = job.Total }, ErrPlan},
		"absurd fee":           {func(p *Plan) { p.Inputs[0].Amount = 1e8 }, ErrPlan},
		"two committees": {func(p *Plan) {
			p.Inputs[1].Key = retired.Public
			p.Shares = hashShares([]*Key{job.Keys[0], retired})
		}, ErrPlan},
	}

	for name, c := range cases {
		p := must.Get(ParsePlan(job.Plan.Bytes()))
		c.change(p)
		if _, err := federation().Check(p); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAStaleRecoveryFileIsNoticedByEitherSide(t *testing.T) {
	before, after := federations()
	scan := &Scan{UTXOs: []UTXO{utxoAt(appKey, bitcoin.Receive, 0, 1e6)}}
	stalePlan := must.Get(before.Sweep(scan, order(firstCommittee))).Jobs[0].Plan
	if _, err := after.Check(stalePlan); !errors.Is(err, ErrRecovery) {
		t.Errorf("a plan from a stale recovery file: got %v, want %v", err, ErrRecovery)
	}
	if _, err := before.Check(sweep(trio, scan.UTXOs...).Jobs[0].Plan); !errors.Is(err, ErrRecovery) {
		t.Errorf("a signer with a stale recovery file: got %v, want %v", err, ErrRecovery)
	}
}

func TestADamagedPlanIsRefused(t *testing.T) {
	_, job := smallRescue(t)
	file := job.Plan.Bytes()
	for i := range file {
		if _, err := ParsePlan(file[:i]); !errors.Is(err, ErrIncomplete) {
			t.Fatalf("the first %d bytes: got %v, want %v", i, err, ErrIncomplete)
		}
		damaged := slices.Clone(file)
		damaged[i] ^= 1
		if _, err := ParsePlan(damaged); err == nil {
			t.Fatalf("a flipped bit in byte %d wasn't detected", i)
		}
	}
}

// This test checks rule rescue-3. The planner understates an input in order to hide a high fee.
func TestAFalseAmountOnlySpoilsTheSignatures(t *testing.T) {
	u := utxoAt(currentKey, bitcoin.Receive, 0, 1e6)
	dir := newDir(t, sweep(trio, u).Jobs...)
	signAll(t, dir, trio...)
	tx, _, err := dir.Finish(must.Get(dir.Jobs(federation()))[0])
	check(err)
	if err := bitcoin.Verify(tx, []*wire.TxOut{wire.NewTxOut(1e8, u.Script)}); !errors.Is(err, bitcoin.ErrSignature) {
		t.Errorf("spend of an output that holds more than the plan says: got %v, want %v", err, bitcoin.ErrSignature)
	}
}

// This test checks rule rescue-3. Every output pays the agreed address, and the fee rate is not high.
func TestAPlannerCannotBurnFundsWithFurtherOutputs(t *testing.T) {
	p := sweep(trio, utxoAt(currentKey, bitcoin.Receive, 0, 1e9)).Jobs[0].Plan
	p.Outputs = slices.Repeat([]Output{{p.Outputs[0].Script, 320_000}}, 3000)
	if job, err := federation().Check(p); err == nil {
		t.Errorf("a plan with a fee of %v was accepted, and CheckFees returned %v", job.Fee, CheckFees([]*Job{job}))
	}
}

// This test checks rule rescue-3. A plan that overstates an input can never confirm, so it must not excuse the fee of
// another.
func TestDecoyPlanDoesNotHideAHighFee(t *testing.T) {
	_, job := smallRescue(t)
	dear, decoy := must.Get(ParsePlan(job.Plan.Bytes())), must.Get(ParsePlan(job.Plan.Bytes()))
	dear.Inputs = dear.Inputs[:1]
	dear.Inputs[0].Amount, dear.Outputs[0].Amount = 50_000, 10_000
	dear.Shares = hashShares(job.Keys[:1])
	decoy.Inputs[0].OutPoint.Index += 1000
	decoy.Inputs[0].Amount += 1e8
	decoy.Outputs[0].Amount += 1e8
	for i := range 3 {
		jobs := slices.Repeat([]*Job{must.Get(federation().Check(decoy))}, 3)
		jobs[i] = must.Get(federation().Check(dear))
		if CheckFees(jobs) == nil {
			t.Errorf("plan %d pays 80 %% in fees and is accepted, want an error", i)
		}
	}
}

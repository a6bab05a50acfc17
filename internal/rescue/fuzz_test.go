package rescue

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// fixedJob returns the same job in every process, so that stored inputs stay valid.
func fixedJob() *Job {
	key := federation().Keys[currentKey]
	plan := *must.Get(federation().NewJob(trio,
		[]Input{{Amount: 50_000, Key: key.Public, ChainCode: key.ChainCode}},
		[]Output{{must.Get(bitcoin.ParseAddress(bitcoin.Regtest, destination)), 49_000}})).Plan
	plan.Run = [32]byte{}
	return must.Get(federation().Check(&plan))
}

// FuzzPlan adds the checksum itself, so that mutated plans reach Check.
func FuzzPlan(f *testing.F) {
	f.Add(codec.Write(fixedJob().Plan.layout))
	f.Fuzz(func(t *testing.T, content []byte) {
		_, _ = ParsePlan(content)
		var p Plan
		if !codec.Read(content, p.layout) {
			return
		}
		parsed, err := ParsePlan(p.Bytes())
		if err != nil || !bytes.Equal(codec.Write(parsed.layout), content) {
			t.Fatalf("the plan %x didn't round-trip: %v", content, err)
		}
		if j, err := federation().Check(parsed); err == nil && (j.Fee <= 0 || j.Fee >= j.Total) {
			t.Fatalf("a checked plan pays a fee of %v out of %v", j.Fee, j.Total)
		}
	})
}

func FuzzScan(f *testing.F) {
	f.Add(scanText(utxoAt(currentKey, bitcoin.Pool, 0, 1e8), utxoAt(retiredKey, bitcoin.Receive, 1, 1e8)))
	f.Fuzz(func(t *testing.T, text []byte) {
		scan, err := parseResult(text)
		if err != nil {
			return
		}
		s, err := federation().Sweep(scan, order(trio))
		if err != nil {
			t.Fatalf("sweep of a scan that was accepted: %v", err)
		}
		accounted := len(s.LeftOut)
		for _, j := range s.Jobs {
			accounted += len(j.Plan.Inputs)
		}
		if accounted != len(scan.UTXOs) {
			t.Fatalf("%d UTXOs are spent or left out, want all %d", accounted, len(scan.UTXOs))
		}
	})
}

func FuzzScanInParts(f *testing.F) {
	parts := must.Get(federation().FundParts(0, 2000))
	f.Add(transcriptOf(parts...))
	f.Add(transcriptOf(parts[1]))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, err := federation().ReadScan(text, Funds)
		isKnown := func(known error) bool { return errors.Is(err, known) }
		if err != nil && !slices.ContainsFunc([]error{ErrScan, ErrParts, ErrOtherList, ErrTipMoved}, isKnown) {
			t.Fatalf("got %v, want an error with a hint", err)
		}
	})
}

// FuzzMemberFiles passes its input as a whole file, and as each kind of content that a faulty bob could sign.
func FuzzMemberFiles(f *testing.F) {
	job := fixedJob()
	dir := Dir(f.TempDir())
	attempts := beginAll(dir, job)
	for _, a := range attempts {
		must.Get(dir.advance(a))
	}
	nonces, _ := dir.collect(job, nonceFile)
	signatures, _ := dir.collect(job, signatureFile)
	f.Add(attempts[bob].file)
	f.Add(nonces[bob].body)
	f.Add(signatures[bob].body)

	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = nonceFile.open(job.id, job.Signers[bob].HostKey, data)
		bobs := &envelope{body: data}
		_, errNonces := job.assemble(append(nonces[:bob:bob], bobs), signatures)
		_, errSignatures := job.assemble(nonces, append(signatures[:bob:bob], bobs))
		for _, err := range []error{errNonces, errSignatures} {
			// A stored input may contain receipts from an earlier run, in which everyone signed different nonces.
			if err != nil && !blames(err, "bob", ErrCheated) && !errors.Is(err, ErrTwoNonces) {
				t.Fatalf("bob signed %x: got %v, want him named", data, err)
			}
		}
	})
}

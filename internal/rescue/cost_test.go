//go:build unix

package rescue

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// federationOf returns a federation with one treasury key, and a threshold of its members.
func federationOf(members int) (f *Federation, signers []string) {
	file := recovery.File{Federation: [32]byte{1}, Name: "test", Network: bitcoin.Regtest, Committee: 1}
	var names []string
	for i := range members {
		name := fmt.Sprint("member", i)
		names = append(names, name)
		file.Members = append(file.Members, recovery.Member{Name: name, HostKey: hostOf(name).Public()})
	}
	signers = names[:2*members/3+1]

	record := generateFor(len(signers), "treasury/1", names)
	key, _ := generatedKey(record, nil)
	file.Records = []recovery.Record{{Kind: recovery.ChillDKG, Data: record}}
	file.Keys = []recovery.Key{{Name: "treasury/1", Treasury: true, Public: key.Public}}
	return must.Get(Open(must.Get(recovery.Parse(must.Get(file.Encode()))))), signers
}

// BenchmarkSweep reports the CPU time per input for one signer's second round, and for finishing the transaction.
func BenchmarkSweep(b *testing.B) {
	const inputs = 50
	for _, members := range []int{3, 30} {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			f, signers := federationOf(members)
			scan := &Scan{Height: tipHeight}
			for i := range uint32(inputs) {
				scan.UTXOs = append(scan.UTXOs, utxoOf(f.Keys[0], bitcoin.Receive, i, 100_000))
			}

			for b.Loop() {
				j := must.Get(f.Sweep(scan, order(signers))).Jobs[0]
				dir := Dir(b.TempDir())
				check(dir.Create([]*Job{j}))
				var attempts []*attempt
				for i, holder := range j.Signers {
					attempts = append(attempts, must.Get(newAttempt(j, must.Get(f.Operator(seedOf(holder.Name))))))
					dir.put(j.fileName(nonceFile, i), attempts[i].file)
				}

				start := cputime.Used()
				for _, a := range attempts {
					must.Get(dir.advance(a))
				}
				signed := cputime.Used()
				_, _, err := dir.Finish(j)
				check(err)

				b.ReportMetric((signed-start).Seconds()*1e6/inputs/float64(len(signers)), "sign-cpu-µs/input")
				b.ReportMetric((cputime.Used()-signed).Seconds()*1e6/inputs, "finish-cpu-µs/input")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

package bitcoin

import (
	"bytes"
	"encoding/base64"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
)

func FuzzParseList(f *testing.F) {
	a := testAddress(f, 4)
	f.Add([]byte("address,sats\n" + a + ",1000\n"))
	f.Add([]byte("id,x\naddress,btc,label\n" + a + ",0.1,\"b\"\"c\"\n"))
	f.Add([]byte(`{"id":"x","payouts":[{"address":"` + a + `","sats":1000,"label":"b"}]}`))
	f.Add([]byte("{\"payouts\":[[[["))
	f.Add([]byte(a + ", 0.00100000\n"))
	f.Add([]byte(`{"` + a + `":1.5e-05,"x":{"y":[1]}}`))
	f.Add([]byte(`[["` + a + `","0.1"]]`))

	f.Fuzz(func(t *testing.T, data []byte) {
		alloc.Limit(t, len(data), 256, 1<<20, func() { _, _ = ParseBalances("f", data) })

		var l PayoutList
		var err error
		alloc.Limit(t, len(data), 256, 1<<20, func() { l, err = ParseList(Regtest, "f", data) })
		if err != nil {
			var bad *ListError
			noFix := func(p ListProblem) bool { return p.Fix == "" }
			if !errors.As(err, &bad) || slices.ContainsFunc(bad.Problems, noFix) {
				t.Fatalf("ParseList = %v, want a ListError with a fix for each problem", err)
			}
			return
		}

		back, err := DecodePayoutList(l.Encode())
		if err != nil || back.Hash() != l.Hash() {
			t.Fatalf("parsed list does not decode: %v", err)
		}
	})
}

func FuzzDecodePayoutList(f *testing.F) {
	f.Add(testList(f, 5, 1000).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		var l PayoutList
		var err error
		alloc.Limit(t, len(data), 64, 0, func() { l, err = DecodePayoutList(data) })
		if err == nil && !bytes.Equal(l.Encode(), data) {
			t.Fatal("not canonical")
		}
	})
}

// txSlab is the memory that btcd may allocate to decode a transaction. It reads scripts into pooled buffers of 4 MiB,
// which it reuses for later transactions.
const txSlab = 8 << 20

func FuzzDecodePSBT(f *testing.F) {
	s := sampleTx(f)
	unsigned, finished := mustPSBT(f, s, nil), mustPSBT(f, s, s.signatures(f))
	f.Add(unsigned)
	f.Add(finished)
	f.Add([]byte(base64.StdEncoding.EncodeToString(unsigned)))
	f.Add(asVersion2(f, unsigned).bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		var p *PSBT
		var err error
		alloc.Limit(t, len(data), 64, txSlab, func() { p, err = DecodePSBT(data) })
		if err != nil {
			return
		}
		if tx, err := p.Extract(); err == nil && !reflect.DeepEqual(tx.TxHash(), p.Tx().TxHash()) {
			t.Fatal("extracted a different transaction")
		}
	})
}

// FuzzParseAddress checks that the script of an accepted address encodes to the same address.
func FuzzParseAddress(f *testing.F) {
	for i := range 6 {
		f.Add(testAddress(f, i))
	}
	f.Add(strings.ToUpper(testAddress(f, 4)))
	f.Add("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4")
	f.Add("1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa")
	f.Add("")
	future, _ := EncodeAddress(Regtest, futureScript(2, 32))
	f.Add(future)
	f.Add("0.25 btc")
	f.Fuzz(func(t *testing.T, s string) {
		// People also swap the address and the amount.
		if amount, err := ParseAmount(s); amount.Valid() != (err == nil) {
			t.Fatalf("ParseAmount(%q) = %v, %v; want a valid amount or an error", s, amount, err)
		}

		script, err := ParseAddress(Regtest, s)
		if _, orderErr := ParseOrder(Regtest, "id", []Row{{s, 1000}}, ""); (orderErr == nil) != (err == nil) {
			t.Fatalf("ParseOrder to %q = %v, but ParseAddress = %v", s, orderErr, err)
		}
		if err != nil {
			if !errors.Is(err, ErrAddress) && !errors.Is(err, ErrNetwork) {
				t.Fatalf("error %v, want one of the documented errors", err)
			}
			return
		}
		again, err := EncodeAddress(Regtest, script)
		if err != nil || (again != s && again != strings.ToLower(s)) {
			t.Fatalf("%q re-encoded as %q, %v; want the same address", s, again, err)
		}
	})
}

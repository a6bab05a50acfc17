package library

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
)

// BenchmarkLatency measures Key.Sign, and Key.SignPSBT for an order with one coin, in real time. Complete members and
// their databases share one process, and are connected over loopback, or over a virtual TCP with 100 ms round trips.
// One member proposes everything.
//
// It reports the key's first signature, the median of the warm ones, and all members' CPU time for each warm one. Run
// it with a count, such as -benchtime 100x.
func BenchmarkLatency(b *testing.B) {
	for _, setting := range []struct {
		network string
		members int
	}{{"loopback", 5}, {"wan", 5}, {"wan", 16}} {
		b.Run(fmt.Sprintf("%s/members=%d", setting.network, setting.members), func(b *testing.B) {
			options := []frostfedtest.Option{frostfedtest.WithValidator(requireOrdersCoin)}
			if setting.network == "wan" {
				options = append(options, withVirtualWAN(b))
			}
			cluster := frostfedtest.NewCluster(b, setting.members, options...)

			for _, suite := range []frostfed.Suite{frostfed.Bitcoin, frostfed.Ed25519} {
				key := cluster.EnsureKey(suite.String(), frostfed.WithSuite(suite))
				cluster.Settle()
				measureLatency(b, suite.String(), func(serial int64) error {
					_, err := key.Sign(b.Context(), fmt.Appendf(nil, "%32d", serial))
					return err
				})
			}

			for name, hasDerivation := range map[string]bool{"psbt": true, "bare-psbt": false} {
				key := cluster.EnsureKey(name)
				cluster.Settle()
				measureLatency(b, name, orderSigner(b, key, hasDerivation))
			}
		})
	}
}

// orderSigner returns a function that has an order with one coin signed. Without the input's BIP 32 derivation, each
// member has to search the key's addresses.
func orderSigner(b *testing.B, key *frostfed.Key, hasDerivation bool) func(serial int64) error {
	xpub := must.Get(bitcoin.ParseDescriptor(bitcoin.Regtest, must.Get(key.Descriptor())))
	address := must.Get(xpub.Derive(bitcoin.Path{Index: 50}))
	input := psbt.PInput{WitnessUtxo: wire.NewTxOut(10_000, address.Script)}
	if hasDerivation {
		derivation := &psbt.TaprootBip32Derivation{XOnlyPubKey: address.InternalKey[:], Bip32Path: []uint32{0, 50}}
		input.TaprootBip32Derivation = []*psbt.TaprootBip32Derivation{derivation}
	}

	return func(serial int64) error {
		order := []byte(strconv.FormatInt(serial, 10))
		outputs := []*wire.TxOut{wire.NewTxOut(9_000, address.Script)}
		packet := must.Get(psbt.New([]*wire.OutPoint{new(coinOf(order))}, outputs, 2, 0, []uint32{0}))
		packet.Inputs[0] = input
		_, err := key.SignPSBT(b.Context(), packet, frostfed.WithContextData(order))
		return err
	}
}

// coinOf stands in for an order book, in which each order has one coin.
func coinOf(order []byte) wire.OutPoint { return wire.OutPoint{Hash: sha256.Sum256(order)} }

func requireOrdersCoin(_ context.Context, r frostfed.Request) error {
	if r.Kind != frostfed.KindPSBT {
		return nil
	}
	return r.RequireCoins(coinOf(r.Context).String())
}

// measureLatency runs the sub-benchmarks for one key. sign must request a different signature for each serial number.
func measureLatency(b *testing.B, name string, sign func(serial int64) error) {
	first := signConcurrently(b, sign, 1, 1)[0]
	for _, callers := range []int{1, 8} {
		b.Run(fmt.Sprintf("%s/callers=%d", name, callers), func(b *testing.B) {
			signConcurrently(b, sign, callers, 3*callers)
			b.ResetTimer()
			before := cputime.Used()
			took := signConcurrently(b, sign, callers, b.N)
			b.ReportMetric((cputime.Used()-before).Seconds()*1000/float64(b.N), "cpu-ms/op")
			b.ReportMetric(took[b.N/2].Seconds()*1000, "median-ms")
			b.ReportMetric(first.Seconds()*1000, "first-ms")
		})
	}
}

// withVirtualWAN gives each member its own address on a network with 100 ms round trips.
func withVirtualWAN(b *testing.B) frostfedtest.Option {
	reserved, err := net.Listen("tcp", "127.0.0.1:0") // see TestScale
	must.Do(b, err)
	b.Cleanup(func() { must.Do(b, reserved.Close()) })
	port := reserved.Addr().(*net.TCPAddr).Port

	internet := virtualnet.New(roundTrip / 2)
	return frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Listen = []string{fmt.Sprintf("/ip4/127.%s.0.1/tcp/%d", strings.TrimPrefix(name, "member"), port)}
		cfg.Seeds = nil
		opaque.Set(cfg, member.Overrides{Network: peering.Overrides{Transport: internet.Transport()}})
	})
}

// signConcurrently has several callers request a total of count signatures, and returns their durations, sorted.
func signConcurrently(b *testing.B, sign func(serial int64) error, callers, count int) []time.Duration {
	took := make([]time.Duration, count)
	var started atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for i := started.Add(1) - 1; i < int64(count); i = started.Add(1) - 1 {
				began := time.Now()
				if err := sign(began.UnixNano() + i); err != nil {
					b.Error(err)
				}
				took[i] = time.Since(began)
			}
		})
	}
	wg.Wait()
	slices.Sort(took)
	return took
}

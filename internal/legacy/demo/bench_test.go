//go:build unix

package demo

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/store"
)

// The benchmarks run five daemons in this process, of which four sign. Beside each measurement they sign once without
// daemons, so that the ratio of both holds on a busy machine, too. 'go run ./test/speed' makes a table of them.

const benchNodes, benchThreshold = 5, 4

// How the members judge messages: by a command that stays, by one that is started for each, or not at all.
func stays(b *testing.B, c *policy.Config) {
	sed, err := exec.LookPath("sed")
	must(b, err)
	c.External, c.ExternalStays = []string{sed, "-u", `s/.*\("request":"[0-9a-f]*"\).*/{\1,"allow":true}/`}, true
}

func starts(b *testing.B, c *policy.Config) {
	yes, err := exec.LookPath("true")
	must(b, err)
	c.External = []string{yes}
}

func never(*testing.B, *policy.Config) {}

// newFederation runs members that have a key. A liar vouches for wrong partial signatures.
func newFederation(b *testing.B, liars int, judge func(*testing.B, *policy.Config)) *show {
	b.Helper()
	dir := b.TempDir()
	chain, err := regtest.Open(filepath.Join(dir, "chain"))
	must(b, err)
	s := &show{dir: dir, chain: chain, key: firstKey, result: new(Result),
		Options: Options{Nodes: benchNodes, Threshold: benchThreshold, Byzantine: liars, Version: "benchmark", Report: Text(io.Discard, 0)}}
	b.Cleanup(func() {
		s.stop()
		chain.Close()
	})
	for _, play := range []func(context.Context, Phase) error{s.found, s.connect, s.generateKey} {
		must(b, play(b.Context(), s.Report.Phase("")))
		for _, m := range s.members {
			judge(b, &m.config.Policy) // before they start
		}
	}
	return s
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// coinValue is that of each coin that fund gives, in satoshi.
const coinValue = 100_000

// treasurer gives the members coins to spend.
type treasurer struct {
	*show
	purse  *purse
	script []byte // of an address of the key
}

func newTreasurer(b *testing.B, s *show) *treasurer {
	b.Helper()
	t := &treasurer{show: s}
	var err error
	t.purse, err = newPurse(b.Context(), s.chain)
	must(b, err)
	must(b, poll(b.Context(), func() (bool, error) {
		address, err := s.members[0].node.Daemon.NewAddress(b.Context(), s.key, "benchmark")
		t.script = address.Script
		if errors.Is(err, federation.ErrKeyNotReady) {
			return false, nil
		}
		return true, err
	}))
	return t
}

// fund makes hundreds of coins, and waits until the members may spend them.
func (t *treasurer) fund(b *testing.B, hundreds int) {
	b.Helper()
	for range hundreds {
		_, err := t.purse.pay(b.Context(), slices.Repeat([]*wire.TxOut{wire.NewTxOut(coinValue, t.script)}, 100)...)
		must(b, err)
	}
	must(b, t.mine(b.Context(), int(policy.DefaultConfig().MinConfirmations)))
}

// payoutList pays total satoshi to so many miners.
func payoutList(b *testing.B, number, payees int, total bitcoin.Sat) bitcoin.PayoutList {
	b.Helper()
	list := make([]bitcoin.Payee, payees)
	for i := range list {
		h := memberkey.Hash("frostfed/benchmark/miner", binary.BigEndian.AppendUint32(nil, uint32(i)))
		list[i] = bitcoin.Payee{Script: append([]byte{0x00, 0x14}, h[:20]...), Amount: total / bitcoin.Sat(payees)}
	}
	out, err := bitcoin.NewPayoutList(bitcoin.Regtest, fmt.Sprint("payout ", number), list)
	must(b, err)
	return out
}

// consent has members add lists, and returns the requests.
func consent(b *testing.B, members []*member, lists ...bitcoin.PayoutList) (ids []federation.RequestID) {
	b.Helper()
	for _, m := range members {
		ids = nil
		must(b, m.do(b.Context(), func(now now, core *federation.Core) (out federation.Effects, err error) {
			for _, list := range lists {
				id, effects, err := core.AddPayoutList(now, list, federation.PayoutOptions{})
				out.Append(effects)
				if err != nil {
					return out, err
				}
				ids = append(ids, id)
			}
			return out, nil
		}))
	}
	return ids
}

// signed waits until the first members have the signatures of all requests.
func (w *watch) signed(b *testing.B, members int, ids ...federation.RequestID) {
	b.Helper()
	type signature struct {
		member  int
		request federation.RequestID
	}
	seen := make(map[signature]bool)
	must(b, w.until(b.Context(), func(i int, d federation.Decision) bool {
		if d, ok := d.(federation.RequestSigned); ok && i < members && slices.Contains(ids, d.Request) {
			seen[signature{i, d.Request}] = true
		}
		return len(seen) == members*len(ids)
	}))
}

// floor is a key without daemons.
type floor struct {
	group   *bip445.Group
	shares  [][32]byte
	signers []*bip445.Signer
	times   []time.Duration
}

func newFloor(b *testing.B) *floor {
	b.Helper()
	var polynomial []*btcec.ModNScalar
	for range benchThreshold {
		key, err := btcec.NewPrivateKey()
		must(b, err)
		polynomial = append(polynomial, &key.Key)
	}
	public := func(s *btcec.ModNScalar) []byte { return btcec.PrivKeyFromScalar(s).PubKey().SerializeCompressed() }
	f, info := new(floor), bip445.ThresholdInfo{T: benchThreshold, ThreshPK: [33]byte(public(polynomial[0]))}
	for id := range benchNodes {
		var x, share btcec.ModNScalar
		x.SetInt(uint32(id) + 1)
		for _, c := range slices.Backward(polynomial) {
			share.Mul(&x).Add(c)
		}
		f.shares = append(f.shares, share.Bytes())
		info.PubShares = append(info.PubShares, public(&share))
		signer, err := bip445.NewSigner(id, f.shares[id][:])
		must(b, err)
		f.signers = append(f.signers, signer)
	}
	f.signers = f.signers[:benchThreshold]
	var err error
	f.group, err = bip445.NewGroup(info)
	must(b, err)
	return f
}

// sign notes how long the cryptography of all five members takes for one signature, one after the other: nonces, partial
// signatures, their sum, and its verification by everybody.
func (f *floor) sign(b *testing.B) {
	b.Helper()
	begin := time.Now()
	key, message := f.group.TweakCtx(), make([]byte, 32)
	xonly := key.XonlyPK()
	ids := make([]int, benchThreshold)
	secrets, publics := make([]*bip445.SecNonce, benchThreshold), make([]bip445.PubNonce, benchThreshold)
	for i, s := range f.signers {
		ids[i] = s.ID()
		share := s.PubShare()
		var err error
		secrets[i], publics[i], err = bip445.NonceGen(rand.Reader, bip445.NonceInput{SecShare: f.shares[i][:], SignerID: &ids[i], PubShare: share[:], XonlyPK: xonly[:], Msg: message})
		must(b, err)
	}
	set, err := f.group.SignerSet(ids)
	must(b, err)
	session, err := bip445.NewSession(set, key, bip445.NonceAgg(publics), message)
	must(b, err)
	partial := make([][bip445.PartialSigSize]byte, benchThreshold)
	for i, s := range f.signers {
		own, err := bip445.NewSession(set, key, bip445.NonceAgg(publics), message)
		must(b, err)
		partial[i], err = s.Sign(&own, secrets[i])
		must(b, err)
	}
	signature, err := session.PartialSigAgg(partial)
	must(b, err)
	for range benchNodes - 1 {
		if !key.Verify(message, signature[:]) {
			b.Fatal("the signature is invalid")
		}
	}
	f.times = append(f.times, time.Since(begin))
}

// stopwatch notes how long the members need for something, and how much processor time, that of their commands included.
type stopwatch struct {
	times, used []time.Duration
}

func (s *stopwatch) measure(do func()) {
	begin, before := time.Now(), processorTime()
	do()
	s.times, s.used = append(s.times, time.Since(begin)), append(s.used, processorTime()-before)
}

func processorTime() (sum time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		if err := syscall.Getrusage(who, &u); err != nil {
			panic(err) // cannot happen: both arguments are valid
		}
		sum += time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	return sum
}

// quantile returns a time of which a part q of the others is shorter, in milliseconds.
func quantile(times []time.Duration, q float64) float64 {
	sorted := slices.Sorted(slices.Values(times))
	return float64(sorted[int(q*float64(len(sorted)-1)+0.5)]) / float64(time.Millisecond)
}

// report reports times beside the floor, for so many signatures each time.
func (f *floor) report(b *testing.B, w stopwatch, signatures int) {
	b.Helper()
	each, count := quantile(f.times, 0.5), float64(signatures)
	b.ReportMetric(quantile(w.times, 0.5), "median-ms")
	b.ReportMetric(quantile(w.times, 0.99), "p99-ms")
	b.ReportMetric(quantile(w.used, 0.5)/count, "cpu-ms")
	b.ReportMetric(each, "floor-ms")
	if signatures > 1 {
		b.ReportMetric(count*1000/quantile(w.times, 0.5), "sigs/s")
		b.ReportMetric(float64(runtime.GOMAXPROCS(0))*1000/each, "floor-sigs/s") // if the processors did nothing else
	}
	b.ReportMetric(0, "ns/op") // it includes what is not measured
}

// BenchmarkMessage is the time from a message until the member that was asked has the signature. Its parts are how long it
// takes until so many members as must sign ask their command, until these have their answers, and until the signature.
func BenchmarkMessage(b *testing.B) {
	for _, command := range []struct {
		does  string
		judge func(*testing.B, *policy.Config)
	}{{"stays", stays}, {"starts", starts}} {
		b.Run("command="+command.does, func(b *testing.B) {
			s, f := newFederation(b, 0, command.judge), newFloor(b)
			var clock stopwatch
			var reach, judge, sign []time.Duration
			for b.Loop() {
				f.sign(b)
				w := s.watch()
				var asked, judged []time.Duration
				clock.measure(func() {
					begin, signed := time.Now(), time.Duration(0)
					s.signMessages(b, 1)
					must(b, w.untilEvent(b.Context(), func(i int, e memberEvent) bool {
						switch d := e.event.Decision.(type) {
						case federation.AskExternal:
							asked = append(asked, e.event.At.Sub(begin))
						case federation.RequestJudged:
							if d.Member == s.members[i].keys.ID() {
								judged = append(judged, e.event.At.Sub(begin))
							}
						case federation.RequestSigned:
							if i == 0 {
								signed = e.event.At.Sub(begin)
							}
						}
						return signed > 0 && len(judged) >= benchThreshold
					}))
					slices.Sort(asked)
					slices.Sort(judged)
					first, second := asked[benchThreshold-1], judged[benchThreshold-1]
					reach, judge, sign = append(reach, first), append(judge, second-first), append(sign, signed-second)
				})
				w.close()
			}
			f.report(b, clock, 1)
			b.ReportMetric(quantile(reach, 0.5), "reach-ms")
			b.ReportMetric(quantile(judge, 0.5), "judge-ms")
			b.ReportMetric(quantile(sign, 0.5), "sign-ms")
		})
	}
}

// signMessages asks the first member for signatures of so many messages.
func (s *show) signMessages(b *testing.B, count int) (ids []federation.RequestID) {
	b.Helper()
	must(b, s.members[0].do(b.Context(), func(now now, core *federation.Core) (out federation.Effects, err error) {
		for range count {
			id, effects, err := core.SignMessage(now, s.key, []byte("a message"), false)
			out.Append(effects)
			if err != nil {
				return out, err
			}
			ids = append(ids, id)
		}
		return out, nil
	}))
	return ids
}

// BenchmarkPay is the time from the last consent that a payout lacks until all members that consent have the signature. Its
// parts are the time until so many members as must sign have decided on it, and the rest. Payouts settle after 100 blocks, so
// up to 100 are open.
func BenchmarkPay(b *testing.B) {
	s, f := newFederation(b, 0, never), newFloor(b)
	t := newTreasurer(b, s)
	last := s.members[benchThreshold-1]
	var clock stopwatch
	var decide, sign []time.Duration
	disk, writes := s.diskTime(b)
	for n := 0; b.Loop(); n++ {
		if n%100 == 0 {
			t.fund(b, 1)
		}
		f.sign(b)
		list := payoutList(b, n, miners, coinValue/2)
		id := consent(b, s.members[:benchThreshold-1], list)[0]
		must(b, poll(b.Context(), func() (ready bool, err error) {
			err = last.view(b.Context(), func(core *federation.Core) {
				r, _ := core.Request(id.String()) // unknown until the member hears of it
				ready = len(r.Verdicts) == benchThreshold-1
			})
			return ready, err
		}))
		w := s.watch()
		clock.measure(func() {
			begin, signed := time.Now(), 0
			consent(b, []*member{last}, list)
			var decided []time.Duration
			must(b, w.untilEvent(b.Context(), func(i int, e memberEvent) bool {
				switch d := e.event.Decision.(type) {
				case federation.RequestJudged:
					if d.Request == id && d.Member == last.keys.ID() && s.members[i] != last {
						decided = append(decided, e.event.At.Sub(begin))
					}
				case federation.RequestSigned:
					if d.Request == id && i < benchThreshold {
						signed++
					}
				}
				return signed == benchThreshold && len(decided) >= benchThreshold
			}))
			slices.Sort(decided)
			decide = append(decide, decided[benchThreshold-1])
			sign = append(sign, time.Since(begin)-decided[benchThreshold-1])
		})
		w.close()
		must(b, s.mine(b.Context(), 1))
	}
	f.report(b, clock, 1)
	b.ReportMetric(quantile(decide, 0.5), "decide-ms")
	b.ReportMetric(quantile(sign, 0.5), "sign-ms")
	after, all := s.diskTime(b)
	const inRow = 4 // see TestPaymentWaitsForFourWrites
	b.ReportMetric(inRow*(after-disk)*1000/(all-writes), "disk-ms")
}

// diskTime returns the seconds that the members have waited for their disks, and how often.
func (s *show) diskTime(b *testing.B) (seconds, writes float64) {
	b.Helper()
	for _, m := range s.members {
		families, err := m.node.Registry.Gather()
		must(b, err)
		for _, f := range families {
			if f.GetName() == "frostfed_commit_seconds" {
				seconds += f.Metric[0].Histogram.GetSampleSum()
				writes += float64(f.Metric[0].Histogram.GetSampleCount())
			}
		}
	}
	return seconds, writes
}

// BenchmarkSignatures is how many signatures of one key there are in a second, at all honest members: for payouts of 100
// coins each, several at the same time, and for 100 messages.
func BenchmarkSignatures(b *testing.B) {
	const batch, payouts = 100, 4
	for _, liars := range []int{0, 1} {
		honest := benchNodes - liars
		b.Run(fmt.Sprintf("of=coins/liars=%d", liars), func(b *testing.B) {
			s, f := newFederation(b, liars, never), newFloor(b)
			t := newTreasurer(b, s)
			var clock stopwatch
			for n := 0; b.Loop(); n++ {
				t.fund(b, payouts*batch/100)
				for range batch {
					f.sign(b)
				}
				var lists []bitcoin.PayoutList
				for i := range payouts {
					lists = append(lists, payoutList(b, n*payouts+i, miners, coinValue*batch-coinValue/2))
				}
				w := s.watch()
				clock.measure(func() { w.signed(b, honest, consent(b, s.members[:honest], lists...)...) })
				w.close()
				must(b, s.mine(b.Context(), 1))
			}
			f.report(b, clock, payouts*batch)
		})
		b.Run(fmt.Sprintf("of=messages/liars=%d", liars), func(b *testing.B) {
			s, f := newFederation(b, liars, stays), newFloor(b)
			var clock stopwatch
			for b.Loop() {
				for range batch {
					f.sign(b)
				}
				w := s.watch()
				clock.measure(func() { w.signed(b, honest, s.signMessages(b, batch)...) })
				w.close()
			}
			f.report(b, clock, batch)
		})
	}
}

// BenchmarkStart is the start of a member that has paid each day of a year, until it can sign and pay, beside the time that
// it takes to read its database. Its parts are the time until the process has its state, and until the others have shown what
// it needs to vote.
func BenchmarkStart(b *testing.B) {
	const days, atOnce = 365, 30
	s := newFederation(b, 0, never)
	t := newTreasurer(b, s)
	t.fund(b, (days+99)/100)
	for day := 0; day < days; day += atOnce {
		var lists []bitcoin.PayoutList
		for i := day; i < min(day+atOnce, days); i++ {
			lists = append(lists, payoutList(b, i, miners, coinValue/2))
		}
		w := s.watch()
		w.signed(b, benchNodes, consent(b, s.members, lists...)...)
		w.close()
		must(b, s.mine(b.Context(), treasury.Final)) // they are settled before the next ones
	}
	id := s.members[0].charter.ID()
	var reads, opens, starts []time.Duration
	pace := time.NewTicker(1100 * time.Millisecond) // package acked keeps a member waiting that restarts within a second of their last greeting
	defer pace.Stop()
	for n := 0; b.Loop(); n++ {
		m := s.members[1+n%(benchNodes-1)]
		must(b, m.stop())
		<-pace.C
		begin := time.Now()
		db, err := store.Open(m.dir.StatePath(), append(id[:], m.keys.ID()...))
		must(b, err)
		_, err = db.Load()
		reads = append(reads, time.Since(begin))
		must(b, errors.Join(err, db.Close()))
		begin = time.Now()
		must(b, s.start(b.Context(), m, s.seed()))
		opens = append(opens, time.Since(begin))
		must(b, poll(b.Context(), func() (bool, error) { return len(api.Readiness(m.node.Daemon)(b.Context())) == 0, nil }))
		starts = append(starts, time.Since(begin))
	}
	b.ReportMetric(quantile(starts, 0.5), "median-ms")
	b.ReportMetric(quantile(reads, 0.5), "read-ms")
	b.ReportMetric(quantile(opens, 0.5), "open-ms")
	b.ReportMetric(0, "ns/op")
}

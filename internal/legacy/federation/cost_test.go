//go:build legacy

package federation

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/test/bounds"
)

// said returns one message of each form that a member said to another one, in a life with a key,
// payments, a transaction composed elsewhere and messages to sign.
func (w *world) said(from, to int) map[string]acked.Received {
	w.Helper()
	said := make(map[string]acked.Received)
	w.deliver = func(p packet) bool {
		if p.from != from || p.to != to {
			return false
		}
		core, out := w.cores[to], Effects{}
		fx := core.acked.Step(w.Now, w.configs[from].Self, p.env.Protocol, p.env.Body)
		for _, e := range fx.Out {
			if m, ok := e.(acked.Received); ok {
				kind := 0
				if m.Protocol != protocols.Federation {
					kind = tagSize
				}
				m.Body = slices.Clone(m.Body)
				said[fmt.Sprintf("%s, kind %d", m.Protocol, m.Body[kind])] = m
			}
		}
		core.fromAcked(w.Now, &out, fx)
		core.run(w.Now, &out)
		w.settle(to, out)
		return true
	}
	w.newKey("main")
	script := w.address(0, "main").Script
	for i := range 8 {
		w.mine(nil, 0, w.deposit(script, 1_000_000))
		w.addList(payouts(w, fmt.Sprint("week ", i), 3, 10_000), 0, 1, 2, 3)
	}
	w.signPSBT(from, w.foreignTx(3, 250, w.address(0, "main").Script), false)
	for _, i := range []int{from, to} {
		w.do(i, func(core *Core) (Effects, error) {
			_, e, err := core.SignMessage(w.Now, "main", []byte("hello"), true)
			return e, err
		})
	}
	w.deliver = nil
	return said
}

// TestWorkOfOneMember: whatever a member sends, and however much of it, on no channel does it cost
// another one more work than the signature checks that it pays for.
func TestWorkOfOneMember(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	w := newWorld(t, 4, nil)
	liar, victim := w.configs[3].Self, w.cores[0]
	said := w.said(3, 0)
	check := w.checkTime()
	const seconds = 4
	const most = seconds * bounds.MemberWork
	t.Logf("a signature check takes %v; %d in a second are allowed on each channel", check, most/seconds)
	for _, name := range slices.Sorted(maps.Keys(said)) {
		m := said[name]
		clear(victim.peers[liar].owes)
		random := rand.New(rand.NewPCG(1, 2))
		places := make([]int, len(m.Body)) // where a change is not found wrong
		for i := range places {
			places[i] = i
		}
		places = slices.DeleteFunc(places, func(i int) bool { return !w.sendWrong(m, i, 1) })

		victim.peers[liar].owes = map[protocols.Protocol]price{m.Protocol: since(w.Now) + credit} // it has used that up
		frames, messages, checks, began := 0, 0, victim.checks, processorTime(t)
		for end := w.Now + seconds*1000; w.Now < end; w.Now += 8 { // p2p reads no more than a full frame in that time
			if victim.peers[liar].waits(w.Now, m.Protocol) {
				continue
			}
			frames++
			for size := 0; size < acked.MaxFrame; size += len(m.Body) {
				messages++
				if len(places) == 0 {
					w.sendWrong(m, 0, 0)
				} else if k := random.IntN(len(places)); !w.sendWrong(m, places[k], byte(1+random.IntN(255))) {
					places = slices.Delete(places, k, k+1)
				}
			}
			victim.Tick(w.Now)
		}
		work, checks := float64(processorTime(t)-began)/float64(check), victim.checks-checks
		t.Logf("%-22s %4d B, %4d frames, %6d messages, %4d signatures checked; all of it took as long as %4.0f checks", name, len(m.Body), frames, messages, checks, work)
		perFrame := acked.MaxFrame/len(m.Body) + 1 // what a member owes is looked at before each frame
		if checks > most+perFrame {
			t.Errorf("%s: %d signatures checked in %d s, want at most %d", name, checks, seconds, most)
		}
		if work > 2*float64(most+perFrame) { // it is time that is measured, on a busy machine
			t.Errorf("%s: as much work as %.0f signature checks in %d s, want at most %d", name, work, seconds, most)
		}
	}
}

// sendWrong has member 0 take a message in which a byte is changed, and reports whether it finds no
// fault.
func (w *world) sendWrong(m acked.Received, place int, change byte) bool {
	m.Body = slices.Clone(m.Body)
	m.Body[place] ^= change
	var out Effects
	w.cores[0].post(nil, m)
	w.cores[0].run(w.Now, &out)
	return len(out.Faults) == 0
}

// checkTime is how long this machine takes to check a signature of a member.
func (w *world) checkTime() time.Duration {
	w.Helper()
	const count = 500
	scope, id := w.cores[0].acting.scope, w.configs[1].Self
	sig, err := w.host(id).Sign([]byte("message"), [32]byte{})
	w.must(err)
	began := processorTime(w)
	for range count {
		if !scope.Verify(id, []byte("message"), sig[:]) {
			w.Fatal("a signature does not verify")
		}
	}
	return (processorTime(w) - began) / count
}

// processorTime is what the process has used of it.
func processorTime(tb testing.TB) time.Duration {
	tb.Helper()
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// TestMemoryOfOneMember has a member use up what it may have another one hold. Left out are some
// 10 MiB for packets over other members, proofs, votes, and messages that come early, and some 30 MiB for what it names in an
// entry that it proposes, and in no other command.
func TestMemoryOfOneMember(t *testing.T) {
	if !*full {
		t.Skip("takes five seconds; -full runs it")
	}
	const victim, liar = 0, 3
	w := newWorld(t, 4, nil)
	core, from := w.cores[victim], w.configs[liar].Self
	w.faulty[from] = true
	send := func(protocol protocols.Protocol, body ...[]byte) {
		t.Helper()
		var out Effects
		core.post(nil, acked.Received{From: from, Protocol: protocol, Body: slices.Concat(body...)})
		core.run(w.Now, &out)
		if len(out.Faults) > 0 {
			t.Fatalf("not taken: %+v", out.Faults[0])
		}
	}
	tag := core.acting.tag[:]

	// Broadcasts about keys: complaints that are none, about as many keys as it takes.
	for i := range 16 {
		label := fmt.Sprint("key-", i)
		w.newKey(label)
		k, err := core.keys.find(label)
		w.must(err)
		fx, err := w.cores[liar].acting.echo.Broadcast(w.Now, dkg.Topic(dkg.SessionID(k.id), dkg.PartComplaint), make([]byte, echo.MaxPayload))
		w.must(err)
		for _, e := range fx.Send {
			if e.To == w.configs[victim].Self && e.Protocol == protocols.Echo {
				send(e.Protocol, tag, e.Body)
			}
		}
	}

	// Payout lists in the log that nobody else wants.
	large := func(reference string) bitcoin.PayoutList {
		t.Helper()
		var payees []bitcoin.Payee
		for i := range bitcoin.MaxPayees {
			script := binary.BigEndian.AppendUint64([]byte{0x00, 0x14}, uint64(i))
			payees = append(payees, bitcoin.Payee{Script: append(script, make([]byte, 12)...), Amount: 10_000})
		}
		list, err := bitcoin.NewPayoutList(bitcoin.Regtest, reference, payees)
		w.must(err)
		return list
	}
	for before, lists := -1, 0; before < len(core.payloads); lists++ {
		before = len(core.payloads)
		w.addList(large(fmt.Sprint("week ", lists)), liar)
	}

	// Tables of owners of a pool's coins: as many as the log takes from it, and as many in a command that it does not take.
	address, _, err := core.PoolAddress()
	w.must(err)
	const miners, tables = (treasury.MaxOwners - 1) / (1 + 22 + 8 + 4), 2
	var coins []wire.OutPoint
	for range tables {
		w.mine(address.Script, miners)
		coins = append(coins, wire.OutPoint{Hash: w.blocks[len(w.blocks)-1].Transactions[0].TxHash()})
	}
	for _, each := range []bitcoin.Sat{1, 2} {
		credits := make(map[wire.OutPoint]pool.Table)
		for i, coin := range coins {
			table := make(pool.Table, miners)
			for k := range table {
				table[k] = pool.Account{Script: fmt.Sprintf("\x00\x14%020d", k), Amount: each, Credited: bitcoin.Height(i)}
			}
			credits[coin] = table
		}
		w.command(liar, uint64(each), credits, pool.Table.Size)
		if n := w.tables(victim); n != int(each)*tables {
			t.Fatalf("%d tables are here", n)
		}
	}

	// Messages to sign, refusals.
	for i := range maxMessages {
		m := message{key: KeyID{2}, body: binary.BigEndian.AppendUint64(make([]byte, MaxMessage-8), uint64(i))}
		send(protocols.Treasury, tag, []byte{treasuryMessage}, m.content())
	}
	for i := range maxVerdicts {
		send(protocols.Federation, encodeVerdict(RequestID{byte(i), byte(i >> 8)}, policy.Verdict{Rule: "rule", Reason: strings.Repeat("x", maxText)}))
	}

	// On each channel a message that lacks its last frame, and behind one of them more frames.
	w.deliver = func(p packet) bool {
		last := len(p.env.Body) > 500 && len(p.env.Body) < acked.MaxFrame/2
		return p.to == victim && p.from == liar && last || p.from == victim && p.to == liar && w.cores[liar] == nil
	}
	w.Now += 100_000 // an honest sender's rate is not what is measured
	for _, protocol := range append(protocols.Acknowledged(), protocols.Echo) {
		w.cores[liar].acked.Send(w.Now, w.configs[victim].Self, protocol, make([]byte, acked.MaxMessage))
		w.run()
	}
	// What it asked for, and never acknowledges.
	w.deliver = func(p packet) bool { return p.to == liar }
	for range acked.MaxOutboxBytes / acked.MaxMessage {
		core.acked.Send(w.Now, from, protocols.Treasury, make([]byte, acked.MaxMessage))
	}
	w.run()

	// Commands that take the place of each other. Each names a table of which one part never comes: every other one is said to be
	// small, and for a coin that there is not. The last ones name payout lists, too, as many as others ask for.
	for i := range 8 {
		var names []byte
		var parts [][]byte
		for k := range treasury.MaxParts - 1 {
			part := make([]byte, treasury.MaxPayload)
			copy(part, append(pool.Table{}.Encode(), byte(i), byte(k))) // as a table begins
			id := treasury.PartID(part)
			parts, names = append(parts, part), append(names, id[:]...)
		}
		names = append(names, make([]byte, 32)...)
		credit := treasury.Credit{Coin: coins[0], Owners: treasury.PartsID(names), Size: treasury.MaxOwners}
		if i%2 == 0 {
			credit.Coin, credit.Size = wire.OutPoint{}, 1
		}
		ops, lists := []treasury.Op{credit}, [][]byte(nil)
		for l := core.acting.log; i >= 5; {
			list := large(fmt.Sprint("command ", i, ", list ", len(lists)))
			raw := list.Encode()
			more := append(ops, treasury.Consent{Kind: treasury.Payout, Debt: treasury.PayoutDebt(&list), Payload: treasury.PayloadID(list.ID()), Size: uint32(len(raw))})
			if !l.state.Room(liar, more, l.whole(), 0) {
				break
			}
			ops, lists = more, append(lists, raw)
		}
		send(protocols.Treasury, tag, []byte{treasuryCommand}, w.signed(liar, uint64(10+i), ops...))
		for _, raw := range lists {
			send(protocols.Treasury, tag, []byte{treasuryHave, byte(fetchPayout)}, raw)
		}
		for k, part := range parts {
			send(protocols.Treasury, tag, []byte{treasuryHave, byte(fetchOwners)}, codec.Write((&ownersPart{k, names, part}).form))
		}
	}

	w.Nodes[victim].Disk, w.out[victim] = nil, nil
	with := heap()
	w.Nodes[victim].M, w.cores[victim], core = nil, nil, nil
	held := with - heap()
	runtime.KeepAlive(w)
	t.Logf("one member has another one hold %d MiB", held>>20)
	if held > bounds.MemberMemory || held < bounds.MemberMemory/2 {
		t.Errorf("one member has another one hold %d MiB, want at most %d", held>>20, bounds.MemberMemory>>20)
	}
}

// heap is what is in use.
func heap() int {
	runtime.GC()
	runtime.GC() // of what had finalizers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

package membership

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// These tests spell out the limits instead of using the constants, because the limits can't change.

func zeros() [32]byte { return [32]byte{} }

func letters(n int) string { return strings.Repeat("a", n) }

// newBenchWithoutNode0 returns a bench that can admit the cards from resigned.
func newBenchWithoutNode0(t *testing.T) *bench {
	b := newBench(t, 3)
	b.decide(b.remove(0))
	b.complete()
	return b
}

// opened returns a proposal as it is once it has been opened, when its card is no longer verified.
func opened(motion module.Motion) module.Motion {
	motion.ID = 1
	return motion
}

// A limitCase is a change to a valid card or charter.
type limitCase[T any] struct {
	name    string
	change  func(*T)
	isValid bool
}

// limitCases returns a case for each valid and each invalid value of a field.
func limitCases[T, V any](field string, set func(*T, V), valid []V, invalid ...V) []limitCase[T] {
	var cases []limitCase[T]
	for i, value := range slices.Concat(valid, invalid) {
		name := fmt.Sprintf("%s %#v", field, value)
		cases = append(cases, limitCase[T]{name: name, change: func(x *T) { set(x, value) }, isValid: i < len(valid)})
	}
	return cases
}

// printable returns the characters from first to '~'.
func printable(first byte) (all string) {
	for c := first; c <= '~'; c++ {
		all += string(c)
	}
	return all
}

func cardCases() []limitCase[Card] {
	setRefund := func(c *Card, address string) { c.Refund = must.Get(keysOf(0).SignRefundAddress(address, zeros())) }
	setAddrCount := func(c *Card, n int) { c.Addrs = slices.Repeat([]string{"/a"}, n) }
	setOverlay := func(c *Card, key string) {
		c.Overlay = [32]byte{}
		copy(c.Overlay[:], must.Get(hex.DecodeString(key)))
	}
	ones := strings.Repeat("ff", 30)

	cases := slices.Concat(
		limitCases("name", func(c *Card, name string) { c.Name = name },
			[]string{"a", letters(32), "1234", "a..b", "a--b", "__", "self", "all", "none", "NODE1", "x.org"},
			"", letters(33), "é", "aé", "a\n", "\na", "a\xff", "..", "a\u212a"),
		limitCases("refund address", setRefund,
			[]string{"a", letters(90), printable('!')[:47], printable('!')[47:]},
			letters(91), "a b", " a", "a\x1f", "a\x7f", "é", "a\n"),
		limitCases("address", func(c *Card, addr string) { c.Addrs = []string{"/a", addr} },
			[]string{"/", "//", "/a/", "/" + letters(127), "/" + printable('!'), "/ip4/0.0.0.0/tcp/0", "/unix/../a"},
			"", "a", "a/", " /a", "/"+letters(128), "/a b", "/a\t", "/a\x1f", "/a\x7f", "/é", "/\xff"),
		limitCases("address count", setAddrCount, []int{0, 1, 8}, 9, 255),
		limitCases("addresses", func(c *Card, addrs []string) { c.Addrs = addrs },
			[][]string{{"/b", "/a"}}, []string{"b", "/a"}),
		limitCases("issue time", func(c *Card, at uint64) { c.Issued = at }, []uint64{0, 1 << 32, math.MaxUint64}),
		limitCases("host key prefix", func(c *Card, prefix byte) { c.Host[0] = prefix }, []byte{2, 3}, 0, 4),
		limitCases("overlay key", setOverlay,
			[]string{"02", "09", "ff" + ones + "ff", "ef" + ones + "7f", hex.EncodeToString(cardOf(0).Identity[:])},
			"00", "01", "ec"+ones+"7f", "ed"+ones+"7f", "ee"+ones+"7f", "ed"+ones+"ff",
			"e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800"),
		limitCases("bond key", func(c *Card, key [32]byte) { c.Bond = key }, nil, zeros(), cardOf(1).Bond),
		limitCases("unsigned refund address", func(c *Card, address string) { c.Refund.Address = address }, nil, "a"),
	)
	for _, r := range printable(' ') {
		isWordCharacter := strings.ContainsRune("_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ", r)
		for name, isValid := range map[string]bool{
			string(r) + "a": isWordCharacter,
			"a" + string(r): isWordCharacter || r == '.' || r == '-',
		} {
			change := func(c *Card) { c.Name = name }
			cases = append(cases, limitCase[Card]{name: "name " + name, change: change, isValid: isValid})
		}
	}
	return cases
}

// TestLimitsOfACard checks which correctly signed cards can be admitted (spec membership-2).
func TestLimitsOfACard(t *testing.T) {
	level.Need(t, level.CI)
	b := newBenchWithoutNode0(t)
	for _, c := range cardCases() {
		admission := proposal(AdmitProposal(b.committee.Number, resigned(t, c.change), "", 0))
		if !c.isValid {
			b.wantError(c.name, module.ErrForged, func() error { return b.m.Check(b, admission) })
			continue
		}
		b.wantError(c.name, nil, func() error { return b.m.Check(b, admission) })
		b.decide(opened(admission))
		b.decide(b.remove(0))
	}
}

// TestUnusualCards checks a card that uses one key twice, cards that share a refund address, and the kinds of card that
// the first byte can select.
func TestUnusualCards(t *testing.T) {
	b := newBench(t, 4)
	keys := keysOf(4)
	keys.Bond = keys.Host
	b.decide(proposal(AdmitProposal(1, must.Get(NewCard(keys, "thrifty", 1, nil, zeros)), "", 0)))
	b.decide(proposal(AdmitProposal(1, withRefund(5, "home"), "", 0)))
	b.decide(proposal(AdmitProposal(1, withRefund(6, "home"), "", 0)))

	card := withRefund(7, "home").Bytes()
	withoutAddress := slices.Concat([]byte{cardWithRefund, 0}, make([]byte, 64), cardOf(7).Bytes()[1:])
	for _, raw := range [][]byte{append([]byte{0}, card[1:]...), append([]byte{3}, card[1:]...), withoutAddress} {
		body := bytes.Replace(b.admit(7).Body, cardOf(7).Bytes(), raw, 1)
		b.wantRefusal("an unknown kind of card", proposal(body), ErrMalformed)
	}

	decode := recordedDecodeCard(t)
	must.Do(t, decode(card))
	must.Do(t, decode(cardOf(7).Bytes()))
}

func withRefund(node int, address string) *Card {
	return must.Get(cardOf(node).WithRefundAddress(keysOf(node), address, zeros))
}

// TestSpareIsRecognizedByItsFingerprint checks that a promotion compares what operators are shown, which only includes
// the refund address's checksum, and keeps the stored card (spec membership-11).
func TestSpareIsRecognizedByItsFingerprint(t *testing.T) {
	b := newBench(t, 4)
	b.decide(proposal(SpareProposal(1, withRefund(erin, "plumless"), 0)))
	b.wantRefusal("another checksum", proposal(AdmitProposal(1, withRefund(erin, "Plumless"), "", 1)), ErrKeyTaken)
	b.wantRefusal("no refund address", b.admit(erin), ErrKeyTaken)

	b.decide(proposal(AdmitProposal(1, withRefund(erin, "buckeroo"), "", 1))) // It has the same CRC-32.

	if got := b.m.Card(idOf(erin)).Refund.Address; got != "plumless" {
		t.Errorf("refund address = %q, want the one from the admission", got)
	}
}

// TestLimitsOfACharter checks each limit on a charter's fields from both sides.
func TestLimitsOfACharter(t *testing.T) {
	level.Need(t, level.CI)
	sorted := func(cards ...*Card) []*Card { return slices.SortedFunc(slices.Values(cards), compareHostKeys) }
	setFounders := func(c *Charter, n int) { c.Founders = sorted(firstCards(n)...) }
	setSecondFounder := func(c *Charter, name string) { c.Founders = sorted(cardOf(0), namedCard(1, name)) }
	forge := func(c *Charter, i int) {
		c.Founders[i] = new(*c.Founders[i])
		c.Founders[i].Issued++
	}
	setModules := func(c *Charter, n int) {
		c.Modules = nil
		for i := range n {
			c.Modules = append(c.Modules, ModuleSpec{Name: letters(64 - i), Version: 1, Params: make([]byte, 512)})
		}
	}

	cases := slices.Concat(
		limitCases("name", func(c *Charter, name string) { c.Name = name },
			[]string{"a", " ", " a  b ", letters(64), printable(' ')[:48], printable(' ')[48:]},
			"", letters(65), "a\x1f", "a\x7f", "é", "a\n", "a\t"),
		limitCases("network", func(c *Charter, network string) { c.Network = network },
			[]string{"", "regtest", "signet", "testnet4", "mainnet"},
			"testnet", "testnet3", "testnet5", "simnet", "bitcoin", "main", "Mainnet", "mainnet "),
		limitCases("founder count", setFounders, []int{2, 3, 128}, 0, 1, 129),
		limitCases("second founder", setSecondFounder, []string{"Node0"}, "node0"),
		limitCases("forged founder", forge, nil, 0, 1),
		limitCases("repeated founder", func(c *Charter, i int) { c.Founders[i] = c.Founders[0] }, nil, 1),
		limitCases("module count", setModules, []int{1, 16}, 0, 17),
		limitCases("module name", func(c *Charter, name string) { c.Modules[1].Name = name },
			[]string{"a", "Membership", letters(64), printable('!')[:47], printable('!')[47:]},
			"", letters(65), "a b", "a\x7f", "é", "membership"),
		limitCases("first version", func(c *Charter, v uint32) { c.Modules[0].Version = v },
			[]uint32{math.MaxUint32}, 0),
		limitCases("last version", func(c *Charter, v uint32) { c.Modules[1].Version = v }, []uint32{1}, 0),
		limitCases("parameter size", func(c *Charter, n int) { c.Modules[1].Params = make([]byte, n) },
			[]int{0, 512}, 513),
		limitCases("first module listed again", func(c *Charter, i int) { c.Modules = append(c.Modules, c.Modules[i]) },
			nil, 0),
	)
	decode := recordedDecodeCharter(t)
	for _, c := range cases {
		charter := charterOf(t, 2)
		c.change(charter)
		if err := decode(charter.Bytes()); (err == nil) != c.isValid {
			t.Errorf("DecodeCharter with %s: error %v, want valid = %t", c.name, err, c.isValid)
		}
	}
}

// TestLargestCharterIsValid checks that MaxCharterSize leaves room for every field at its limit.
func TestLargestCharterIsValid(t *testing.T) {
	level.Need(t, level.Long)
	var cards []*Card
	for i := range 128 {
		addrs := slices.Repeat([]string{"/" + letters(127)}, 8)
		card := must.Get(NewCard(keysOf(i), fmt.Sprintf("%032d", i), 1, addrs, zeros))
		cards = append(cards, must.Get(card.WithRefundAddress(keysOf(i), letters(90), zeros)))
	}
	var modules []ModuleSpec
	for i := range 16 {
		modules = append(modules, ModuleSpec{Name: fmt.Sprintf("%064d", i), Version: 1, Params: make([]byte, 512)})
	}

	charter := must.Get(NewCharter(letters(64), "testnet4", cards, modules))

	must.Do(t, recordedDecodeCharter(t)(charter.Bytes()))
}

// TestFullFederation fills a federation with spares. Every kind of node counts toward the limit, but a promotion
// doesn't add one (spec membership-2, membership-11).
func TestFullFederation(t *testing.T) {
	level.Need(t, level.CI)
	const extra = 128
	b := newBench(t, 3)
	for node := 3; node < extra; node++ {
		b.decide(opened(b.admitSpare(node)))
	}
	wantFull := func() {
		for _, motion := range []module.Motion{b.admit(extra), b.admitSpare(extra), b.replace(1, extra)} {
			b.wantRefusal("one more node", motion, ErrTooMany)
		}
	}
	wantFull()

	b.decide(b.promote(3, 0))
	b.decide(b.replace(2, 3), b.remove(0))
	wantFull()

	for node := 4; node < extra; node++ {
		b.decide(opened(b.admit(node)))
	}
	b.complete()
	b.decide(b.admit(0), b.admit(2))
	b.complete()
	wantFull()

	// Only one of 128 members can go without lowering f, so the others wait until the operators remove them.
	for node := range extra {
		b.leave(node)
	}
	if got := len(b.m.waiting); got != 127 {
		t.Fatalf("%d members wait to depart, want 127", got)
	}
	for node := extra - 1; len(b.m.staying()) > MinMembers; node-- {
		b.decide(b.remove(node))
	}
	b.complete()
}

// TestHandoverEvictsFormerNodes checks that departing members count toward the limit on former nodes, and that a node
// that has been evicted can't be convicted (spec membership-7).
func TestHandoverEvictsFormerNodes(t *testing.T) {
	level.Need(t, level.CI)
	const oldest = 6
	b := newBench(t, oldest)
	for node := oldest; node < oldest+protocols.MaxMembers-1; node++ {
		b.decide(opened(b.admitSpare(node)), b.remove(node))
	}
	b.m.SetGate(new(fakeEscrow))

	b.decide(b.remove(0), b.remove(1))
	b.complete()
	for i := range 40 {
		b.m.Convict(b, idOf(oldest+i%2), letters(255-i))
	}
	b.endEntry()

	if b.m.Card(idOf(oldest)) != nil {
		t.Error("the oldest former node is still a peer")
	}
	if got := len(b.m.former.find(idOf(oldest + 1)).Causes); got != 21 {
		t.Errorf("the next oldest has %d causes, want its removal and 20 offenses", got)
	}
}

// TestWaitingMembersDepartOldestFirst lets four members wait, and then makes room for two of them. Neither their causes
// nor a hold affect the order (spec membership-2).
func TestWaitingMembersDepartOldestFirst(t *testing.T) {
	cases := map[string]struct {
		makeRoom func(*bench)
		want     []int
	}{
		"a removal lowers the floor": {func(b *bench) { b.decide(b.remove(6)) }, []int{1, 3, 4, 5}},
		"two nodes join":             {func(b *bench) { b.decide(b.admit(7), b.admit(8)) }, []int{1, 3, 4, 5, 6, 7, 8}},
		"the oldest is replaced": {
			func(b *bench) { b.decide(b.admit(7), b.replace(2, 8)) }, []int{1, 3, 4, 5, 6, 7, 8},
		},
	}
	for name, c := range cases {
		for cheater := range 4 {
			t.Run(fmt.Sprintf("%s and node%d cheats", name, cheater), func(t *testing.T) {
				b := newBench(t, 7)
				for _, node := range []int{2, 0, 3, 1} {
					b.leave(node)
				}
				b.m.Convict(b, idOf(cheater), "bad_dealing")
				if cheater%2 == 0 {
					b.holdChanges()
				}

				c.makeRoom(b)

				b.wantTargetCommittee(c.want...)
				b.complete()
			})
		}
	}
}

// TestReplacedSeatOnlyCountsAsVacantInSetupWithBonds promotes a spare to a seat whose replacement is still at the gate.
// The real escrow doesn't let any spare in during setup, but this one does.
func TestReplacedSeatOnlyCountsAsVacantInSetupWithBonds(t *testing.T) {
	const replacement = 4
	escrow := func() Gate { return &fakeEscrow{unbonded: []module.MemberID{idOf(replacement)}} }
	cases := map[string]struct {
		start func(testing.TB, int) *bench
		gate  Gate
		want  error
	}{
		"setup with bonds":    {start: newBenchInSetup, gate: escrow()},
		"setup without bonds": {start: newBenchInSetup, gate: listGate{idOf(erin): true}, want: ErrOutdated},
		"after setup":         {start: newBench, gate: escrow(), want: ErrOutdated},
	}
	for name, c := range cases {
		b := c.start(t, 4)
		b.m.SetGate(c.gate)
		b.decide(b.replace(0, replacement), b.admitSpare(erin))
		b.wantError(name, c.want, func() error { return b.m.Check(b, b.promote(erin, 0)) })
	}
}

// TestOnlyActiveNodesReserveTheirKeys admits cards with the keys of a former node. A promotion keeps the spare's stored
// card, so it only needs the same identity (spec membership-2, membership-11).
func TestOnlyActiveNodesReserveTheirKeys(t *testing.T) {
	b := newBenchWithoutNode0(t)
	keys := keysOf(0)
	keys.Identity = keysOf(erin).Identity
	card := must.Get(NewCard(keys, cardOf(erin).Name, 1, nil, zeros))

	b.decide(b.admitSpare(erin))
	b.decide(proposal(AdmitProposal(b.committee.Number, card, "", b.m.SpareSerial(idOf(erin)))))
	b.decide(b.remove(erin))
	b.decide(proposal(AdmitProposal(b.committee.Number, card, "", b.m.SpareSerial(idOf(erin)))))

	b.wantRefusal("the former node", b.admit(0), ErrKeyTaken)
}

// TestLargestFalseProofCountsAgainstItsSender checks that only the log limits a proof's size (spec membership-3).
func TestLargestFalseProofCountsAgainstItsSender(t *testing.T) {
	b := newBench(t, 4)
	directOp := make([]byte, module.MaxDirectOpSize)
	copy(directOp, message{op: opProof, node: idOf(0), offense: letters(255)}.encode())

	b.apply(1, directOp)

	b.wantEvents("ProofRefused node1")
}

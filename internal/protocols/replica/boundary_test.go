package replica

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// The tests in this file reach the log's limits and special cases from both sides, and record their entries.

var longName = "full" + strings.Repeat("!", maxNameSize-4)

// A puppetLog is a state whose modules are puppets, along with the entries that it has been given.
type puppetLog struct {
	*state
	tb           testing.TB
	record       *recording.Log
	observations blobSet
}

// newPuppetLog returns an empty log of n members. The charter also lists the extra modules.
func newPuppetLog(tb testing.TB, n int, extra ...ModuleVersion) *puppetLog {
	setup := recording.Setup{Name: "puppets", Params: [][]byte{memberNumbers(n)}}
	charter := []ModuleVersion{{"plain", 1}, {"roster", 1}, {"full", 1}, {"auto", 2}, {longName, 1}}
	for _, v := range append(charter, extra...) {
		setup.Params = append(setup.Params, UpgradeProposal(v))
	}

	record := cmp.Or(recording.New(tb, setup), &recording.Log{Setup: setup})
	return &puppetLog{state: must.Get(newPuppetState(setup)), tb: tb, record: record, observations: make(blobSet)}
}

func memberNumbers(n int) []byte {
	return xslices.Map(indexes(0, n), func(i int) byte { return byte(i) })
}

// submit applies an encoded entry, and returns its receipts or the reason why it's invalid or halts the log.
func (l *puppetLog) submit(data []byte) ([][]receipt, error) {
	l.record.Entries = append(l.record.Entries, recording.Entry{Data: data, IsRefused: true})
	saved := &l.record.Entries[len(l.record.Entries)-1]

	var entry Entry
	if err := codec.Parse(data, entry.layout); err != nil {
		return nil, err
	}
	if err := l.validate(&entry); err != nil {
		return nil, err
	}

	for _, d := range l.decisions(entry.Commands) {
		saved.Observations = append(saved.Observations, l.observations[d.observation])
	}
	x, err := l.apply(&entry, l.observations)
	if err != nil {
		return nil, err
	}
	saved.IsRefused = false
	saved.State = recording.Short(l.hash)
	return x.receipts, nil
}

// entry numbers and signs the commands, and returns them as the next entry.
func (l *puppetLog) entry(commands ...Command) *Entry {
	for i := range commands {
		cmd := &commands[i]
		cmd.Seq = l.seqs[cmd.Author] + 1
		cmd.Ops = withContent(l.state, cmd.Ops)
		l.sign(cmd)
	}
	return &Entry{PrevState: l.hash, NextCommittee: l.next.ID, Commands: commands}
}

func (l *puppetLog) sign(cmd *Command) {
	cmd.Signature = puppetSign(l.committee.Members[cmd.Author], cmd.preimage(l.committee.ID))
}

// run applies an entry that must succeed. Without commands, it's a closing entry.
func (l *puppetLog) run(commands ...Command) [][]receipt {
	l.tb.Helper()
	receipts, err := l.submit(codec.Write(l.entry(commands...).layout))
	must.Do(l.tb, err)
	return receipts
}

// send applies an author's operations in as few entries as possible, and returns the last one's error. Each command
// ends with a further operation, so the state shows whether a failure skipped the rest.
func (l *puppetLog) send(author int, ops ...Op) error {
	l.tb.Helper()
	var err error
	for len(ops) > 0 {
		count := 1
		for count < len(ops) && sizeOf(ops[:count+1]) < maxOpsSize {
			count++
		}
		receipts := l.run(Command{Author: author, Ops: append(ops[:count:count], tell("plain", "witness"))})
		err = receipts[0][count-1].err
		ops = ops[count:]
	}
	return err
}

// fromAll returns the same command from every member.
func (l *puppetLog) fromAll(cmd Command) []Command {
	return xslices.Map(indexes(0, len(l.seqs)), func(author int) Command {
		cmd.Author = author
		return cmd
	})
}

func (l *puppetLog) observation(name, body string) module.Hash {
	return l.observations.add(encodePayload(name, []byte(body)))
}

// relay returns a guest's direct operation, with a signature for the current committee or an invalid one.
func (l *puppetLog) relay(guest module.MemberID, direct Op, isSigned bool) Op {
	g := guestOp{guest: guest, payload: []byte(direct.Body)}
	if isSigned {
		g.signature = puppetSign(guest, g.preimage(l.committee.ID))
	}
	return newOp(OpRelay, g.layout)
}

func tell(name, body string) Op { return newDirectOp(name, []byte(body)) }
func filled(size int) string    { return strings.Repeat("x", size) }
func announce(ranges ...versionRange) Op {
	return tell(Name, string(codec.Write((*announcement)(&ranges).layout)))
}

func upgradeTo(name string, version uint32) string {
	return string(codec.Write((&ModuleVersion{name, version}).layout))
}

func propose(name, body string, options OpenOptions) []Op {
	return openOps(name, []byte(body), options)
}

// proposeMany opens count different proposals.
func proposeMany(count int) []Op {
	return xslices.Map(indexes(0, count), func(i int) Op { return openOp("plain", fmt.Append(nil, i)) })
}

// TestEntryLimits checks rules replica-1 to replica-3 and membership-6: which entries are valid.
func TestEntryLimits(t *testing.T) {
	l := newPuppetLog(t, 4)
	check := func(name string, want error, entry *Entry, changes ...func(*Entry)) {
		for _, change := range changes {
			change(entry)
		}
		if _, err := l.submit(codec.Write(entry.layout)); !errors.Is(err, want) {
			t.Fatalf("%s: got %v, want %v", name, err, want)
		}
	}
	sized := func(size, observations, ops int) *Entry {
		cmd := Command{Observations: make([]module.Hash, observations), Ops: make([]Op, ops)}
		cmd.Ops[0].Body = filled(size - cmd.size())
		cmd.Ops[ops-1].Kind = OpDirect
		return l.entry(cmd)
	}
	full := func() *Entry { return l.entry(l.fromAll(Command{})...) }

	for _, shape := range [][2]int{{0, 1}, {MaxObservations, 2}, {1, MaxCommandSize/opOverhead - 40}} {
		check("largest command", nil, sized(MaxCommandSize, shape[0], shape[1]))
		check("oversized command", ErrTooLarge, sized(MaxCommandSize+1, shape[0], shape[1]))
	}
	check("too many observations", codec.ErrValue, sized(20_000, MaxObservations+1, 1))
	check("authors out of order", nil, l.entry(Command{Author: 3, Nonce: math.MaxUint64}, Command{Author: 1}))
	check("no commands", errCommandCount, l.entry())
	check("early closing entry", errWrongHash, l.entry(), func(e *Entry) { e.NextCommittee = l.committee.ID })
	check("next committee", errWrongHash, full(), func(e *Entry) { e.NextCommittee[31]++ })
	check("wrong state", errWrongHash, full(), func(e *Entry) { e.PrevState[31]++ })
	check("no state", errWrongHash, full(), func(e *Entry) { e.PrevState = module.Hash{} })

	for i := range 4 {
		check("unknown author", errBadSignature, full(), func(e *Entry) { e.Commands[i].Author = 4 })
		check("changed nonce", errBadSignature, full(), func(e *Entry) { e.Commands[i].Nonce++ })
		check("repeated command", errDuplicateAuthor, full(), func(e *Entry) {
			e.Commands = append(e.Commands, e.Commands[i])
		})
		check("consecutive commands", errDuplicateAuthor, l.entry(Command{Author: i}), func(e *Entry) {
			e.Commands = append(e.Commands, Command{Author: i, Seq: l.seqs[i] + 2})
			l.sign(&e.Commands[1])
		})
		for _, seq := range []uint64{0, l.seqs[i], l.seqs[i] + 2} {
			check("wrong sequence number", errWrongSeq, full(), func(e *Entry) {
				e.Commands[i].Seq = seq
				l.sign(&e.Commands[i])
			})
		}
	}

	data := codec.Write(full().layout)
	for _, damaged := range [][]byte{nil, data[:len(data)-1], append(data, 0)} {
		if _, err := l.submit(damaged); !errors.Is(err, codec.ErrShort) {
			t.Errorf("%d of an entry's %d bytes: got %v, want %v", len(damaged), len(data), err, codec.ErrShort)
		}
	}

	must.Do(t, l.send(0, tell("roster", "appoint "+string(memberNumbers(4)))))
	stale := Command{Seq: 1}
	l.sign(&stale)
	check("closing entry with commands", errCommandCount, full())
	check("ignored handover", errWrongHash, full(), func(e *Entry) { e.NextCommittee = module.Hash{} })
	check("wrong successor", errWrongHash, l.entry(), func(e *Entry) { e.NextCommittee[31]++ })
	check("closing entry", nil, l.entry())
	check("earlier committee", errBadSignature, l.entry(), func(e *Entry) { e.Commands = []Command{stale} })
	check("new committee", nil, full())
}

// TestOperationLimits checks rules replica-3, replica-4, replica-13 and upgrades-1: which operations are skipped.
func TestOperationLimits(t *testing.T) {
	relay := newPuppetLog(t, 1).relay
	guest := func(name string, size int, isSigned bool) []Op {
		return []Op{relay("guest", tell(name, filled(size)), isSigned)}
	}
	opened := func(o opening) []Op { return []Op{newOp(OpOpen, o.layout)} }
	parted := func(index, size int) Op { return newOp(OpPart, (&part{index, []byte(filled(size))}).layout) }
	sized := func(size int) []Op { return propose("plain", filled(size), OpenOptions{}) }
	due := func(name string, deadline protocols.UnixMilli) []Op {
		return propose(name, "", OpenOptions{deadline: deadline})
	}
	announced := func(count int, name string) []Op {
		return []Op{announce(slices.Repeat([]versionRange{{name, 1, 2}}, count)...)}
	}
	upgrades := func(names ...string) (ops []Op) {
		for i, name := range names {
			ops = append(ops, propose(Name, upgradeTo(name, 2), OpenOptions{Key: fmt.Sprint(i)})...)
		}
		return ops
	}
	large := sized(2*chunkSize + 1) // two parts and an opening
	chunk := []module.Hash{hashBlob([]byte(filled(chunkSize)))}
	most := proposeMany(MaxOpenProposals)
	copied := append(sized(1), propose("plain", "x", OpenOptions{Key: "copy"})...)
	mixed := append(copied, openOp("auto", []byte("x")))
	approval := propose("plain", filled(2*chunkSize+1), OpenOptions{Support: Cosponsor})
	withdraw := []Op{proposalOp(OpWithdraw, 1)}

	tests := []struct {
		name        string
		before, ops []Op
		want        error // for the last operation
	}{
		{"largest direct operation", nil, []Op{tell(longName, filled(MaxDirectOpSize))}, nil},
		{"oversized direct operation", nil, []Op{tell("full", filled(MaxDirectOpSize+1))}, ErrTooLarge},
		{"largest guest operation", nil, guest(longName, MaxGuestOpSize, true), nil},
		{"oversized guest operation", nil, guest("full", MaxGuestOpSize+1, true), ErrTooLarge},
		{"largest forged relay", nil, guest("full", MaxGuestOpSize+maxNameSize-4, false), module.ErrForged},
		{"oversized forged relay", nil, guest(longName, MaxGuestOpSize+1, false), ErrMalformed},
		{"many relays", nil, slices.Repeat(guest("full", 1, true), 300), nil},

		{"longest key", nil, propose("plain", "", OpenOptions{Key: filled(MaxKeySize)}), nil},
		{"oversized key", nil, propose("plain", "", OpenOptions{Key: filled(MaxKeySize + 1)}), ErrMalformed},
		{"earliest deadline", nil, due("auto", 1), nil},
		{"latest deadline", nil, due("auto", math.MaxInt64), nil},
		{"negative deadline", nil, due("auto", -1), ErrMalformed},
		{"operator's deadline", nil, due("plain", 1), ErrMalformed},
		{"unknown support", nil, propose("plain", "", OpenOptions{Support: CosponsorAndVote + 1}), ErrMalformed},

		{"longest tail", nil, sized(chunkSize), nil},
		{"oversized tail", nil, opened(opening{module: "plain", tail: []byte(filled(chunkSize + 1))}), ErrMalformed},
		{"no tail", large[:1], opened(opening{module: "plain", parts: chunk}), nil},
		{"same content without a tail", append(sized(chunkSize), large[0]),
			opened(opening{module: "plain", parts: chunk}), ErrAlreadyOpen},
		{"automatic proposal in parts", nil, propose("auto", filled(chunkSize+1), OpenOptions{deadline: 1}), nil},
		{"short part", large[:1], []Op{parted(1, chunkSize-1)}, ErrMalformed},
		{"long part", large[:1], []Op{parted(1, chunkSize+1)}, ErrMalformed},
		{"no first part", nil, large[1:2], ErrMissingPart},
		{"skipped part", large[:1], []Op{parted(2, chunkSize)}, ErrMissingPart},
		{"repeated part", large[:2], large[1:2], ErrMissingPart},
		{"starting over", large[:2], large, nil},
		{"no parts", nil, large[2:], ErrMissingPart},
		{"too few parts", large[:1], large[2:], ErrMissingPart},
		{"too many parts", large[:2], opened(opening{module: "plain", parts: chunk}), ErrMissingPart},
		{"other parts", large[:1], opened(opening{module: "plain", parts: []module.Hash{{}}}), ErrMissingPart},
		{"small proposal between parts", large[:2], append(sized(1), large[2]), ErrMissingPart},
		{"refused proposal between parts", large[:2], append(due("plain", 1), large[2]), ErrMissingPart},
		{"malformed proposal between parts", large[:2], append(due("auto", -1), large[2]), nil},
		{"forgery between parts", large[:2], []Op{tell("plain", "forged"), large[2]}, ErrAfterForgery},

		{"approval in parts", large, approval, nil},
		{"same parts with another tail", sized(2*chunkSize + 2), approval, nil},
		{"same tail with other parts", sized(chunkSize + 1), approval, nil},

		{"too many proposals", most, sized(0), ErrOverQuota},
		{"too many with an automatic one", most, due("auto", 0), ErrOverQuota},
		{"too many of every kind", slices.Concat(mixed, most[3:]), append(withdraw, sized(0)...), ErrOverQuota},
		{"too many for a part", most, large[:1], ErrOverQuota},
		{"withdrawal in an earlier entry", slices.Concat(most, withdraw), sized(0), nil},
		{"approval needs no quota", most, propose("plain", "7", OpenOptions{Support: Cosponsor}), nil},
		{"too many bytes", append(sized(MaxOpenBytes), sized(0)...), sized(1), ErrOverQuota},
		{"too many bytes of every kind", slices.Concat(mixed, sized(MaxOpenBytes-3)),
			append(withdraw, propose("full", "x", OpenOptions{})...), ErrOverQuota},
		{"last part that fits", sized(MaxOpenBytes - 2*chunkSize), large[:2], nil},
		{"part that doesn't fit", sized(MaxOpenBytes - 2*chunkSize + 1), large[:2], ErrOverQuota},
		{"many system proposals", slices.Repeat([]Op{tell("full", "open")}, MaxOpenProposals+1), sized(0), nil},
		{"large system proposal", nil, []Op{tell("full", "open "+filled(chunkSize+1))}, nil},

		{"empty announcement", announced(1, "full"), announced(0, ""), nil},
		{"longest announcement", nil, announced(maxModules, longName), nil},
		{"oversized announcement", announced(1, "full"), announced(maxModules+1, "full"), ErrMalformed},
		{"announcement without a name", announced(1, "full"), announced(1, ""), ErrMalformed},
		{"upgrade of the built-in module", announced(1, Name), upgrades(Name), nil},
		{"upgrades in one entry", []Op{announce(versionRange{"full", 1, 2}, versionRange{"roster", 1, 2})},
			upgrades("full", "roster"), nil},
		{"upgrade decided twice", announced(1, "full"), upgrades("full", "full"), nil},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newPuppetLog(t, 1)
			must.Do(t, l.send(0, tt.before...))
			if err := l.send(0, tt.ops...); !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}

			// A replay restores the snapshot at this slot. The votes then show that it kept the proposals' content. We
			// can't vote for the built-in module's upgrade, because whether that halts depends on the release.
			for l.slot%recording.ReloadEvery != 0 && l.proposals.lastID < MaxOpenProposals {
				l.run(Command{})
			}
			if p := l.proposals.find(1); p != nil && string(p.body.data) != upgradeTo(Name, 2) {
				l.run(Command{Ops: []Op{proposalOp(OpYes, 1), proposalOp(OpYes, 2)}})
			}
		})
	}
}

// TestHandoverRecountsVotes checks rules membership-2 and membership-6. Members 1 and 2 of four have voted for member
// 0's proposal, which is enough in a committee of three.
func TestHandoverRecountsVotes(t *testing.T) {
	tests := []struct {
		name       string
		ops        []Op
		next       string
		isApproved bool
	}{
		{"author stays", []Op{openOp("full", []byte("keep a"))}, "\x02\x01\x00", true},
		{"author leaves", []Op{openOp("full", []byte("keep a"))}, "\x01\x02\x03", false},
		{"voter leaves", []Op{openOp("full", []byte("keep a"))}, "\x00\x01\x03", false},
		{"membership change", []Op{openOp("roster", []byte("keep a"))}, "\x00\x01\x02", false},
		{"system proposal", []Op{tell("full", "open keep a")}, "\x01\x02\x03", true},
		{"withdrawn", []Op{tell("full", "open keep a"), tell("full", "OnHandover withdraw 1")}, "\x01\x02", false},
		{"everyone leaves", []Op{tell("full", "open keep a")}, "\x04\x05", false},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newPuppetLog(t, 4)
			must.Do(t, l.send(0, tt.ops...))
			must.Do(t, l.send(1, proposalOp(OpYes, 1)))
			must.Do(t, l.send(2, proposalOp(OpYes, 1), tell("roster", "appoint "+tt.next)))

			l.run()
			if got := l.blobs.has(hashBlob([]byte("a"))); got != tt.isApproved {
				t.Errorf("approved = %t, want %t", got, tt.isApproved)
			}
		})
	}
}

// TestOrphansNeedAnHeirWithQuota checks rule membership-6. Member 0 leaves three proposals of one byte each behind,
// which members 2 and 1 have cosponsored in that order. The first one lapses, but still takes up its heir's quota.
func TestOrphansNeedAnHeirWithQuota(t *testing.T) {
	sized := func(size int) []Op { return propose("plain", filled(size), OpenOptions{}) }
	tests := []struct {
		name string
		ops  []Op   // from member 2
		want []byte // the heirs of the other two
	}{
		{"room for two proposals", proposeMany(MaxOpenProposals - 2), []byte{2, 1}},
		{"no room", proposeMany(MaxOpenProposals), []byte{1, 1}},
		{"room for two bytes", sized(MaxOpenBytes - 2), []byte{2, 1}},
		{"parts don't count", sized(MaxOpenBytes + 1)[:MaxOpenBytes/chunkSize], []byte{2, 2}},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newPuppetLog(t, 4)
			must.Do(t, l.send(2, tt.ops...))
			for _, name := range []string{"roster", "full", "plain"} {
				must.Do(t, l.send(0, openOp(name, []byte("a"))))
				must.Do(t, l.send(2, proposalOp(OpCosponsor, l.proposals.lastID)))
				must.Do(t, l.send(1, proposalOp(OpCosponsor, l.proposals.lastID)))
			}
			must.Do(t, l.send(0, sized(2 * chunkSize)[0]))

			must.Do(t, l.send(3, tell("roster", "appoint \x01\x02\x03")))
			l.run()
			last := l.proposals.lastID
			got := []module.MemberID{l.proposals.find(last - 1).author, l.proposals.find(last).author}
			if want := puppetMembers(tt.want); !slices.Equal(got, want) {
				t.Errorf("heirs = %q, want %q", got, want)
			}

			// The member that left has lost its part, even if it returns.
			must.Do(t, l.send(0, tell("roster", "appoint \x00\x01\x02")))
			l.run()
			if err := l.send(0, sized(2 * chunkSize)[1]); !errors.Is(err, ErrMissingPart) {
				t.Errorf("opening after a return: got %v, want %v", err, ErrMissingPart)
			}
		})
	}
}

// TestThresholdsAtEverySize checks rules replica-4, replica-5 and upgrades-2, by adding one member's votes at a time.
func TestThresholdsAtEverySize(t *testing.T) {
	for _, n := range append(indexes(1, level.Pick(11, 11, 33)), protocols.MaxMembers) {
		l := newPuppetLog(t, n)
		must.Do(t, l.send(0, proposeMany(2)...))
		fact := []module.Hash{l.observation("full", "keep a")}
		upgrade := []module.Hash{l.observation(Name, upgradeTo("full", 2))}
		ops := []Op{
			proposalOp(OpYes, 1), proposalOp(OpNo, 2),
			announce(versionRange{"roster", 2, 2}), openOp(Name, []byte(upgradeTo("roster", 2))),
		}

		for i := range n {
			l.run(Command{Author: i, Observations: fact, Ops: ops})

			isQuorum := 3*(i+1) >= 2*n
			got := [...]bool{
				l.proposals.find(1) == nil, l.proposals.find(2) == nil,
				l.blobs.has(hashBlob([]byte("a"))), l.proposals.lastID > 2,
			}
			if want := [...]bool{isQuorum, 3*(i+1) > n, isQuorum, isQuorum}; got != want {
				t.Errorf("%d of %d: approved, refused, observed and upgrade opened = %v, want %v", i+1, n, got, want)
			}
		}

		for _, announcers := range []int{n - 1, n} {
			commands := l.fromAll(Command{Observations: upgrade})
			for i := range announcers {
				commands[i].Ops = []Op{announce(versionRange{"full", 1, 2})}
			}
			l.run(commands...)
			if got, want := l.versions.of("full") == 2, announcers == n; got != want {
				t.Errorf("%d of %d announcements: upgraded = %t, want %t", announcers, n, got, want)
			}
		}
	}
}

// TestLimitsOfModules checks rules replica-5, replica-10 and upgrades-3: what a module can do without halting the log.
func TestLimitsOfModules(t *testing.T) {
	tests := []struct {
		name, module string
		bodies       []string // observed in one entry
		want         error
	}{
		{"most observations", "plain", xslices.Map(indexes(0, MaxObservations), filled), nil},
		{"largest observation", longName, []string{filled(module.MaxBlobSize)}, nil},
		{"largest blob", "full", []string{"keep " + filled(module.MaxBlobSize)}, nil},
		{"oversized blob", "full", []string{"put " + filled(module.MaxBlobSize+1)}, ErrPanic},
		{"blob listed before it's stored", "full", []string{"list a", "put a"}, nil},
		{"blob that's never stored", "full", []string{"list a"}, ErrPanic},
		{"panic", "full", []string{"panic"}, ErrPanic},
		{"largest committee", "roster", []string{"appoint " + string(memberNumbers(protocols.MaxMembers))}, nil},
		{"newest version", Name, []string{upgradeTo("full 999", 1000)}, nil},
		{"unsupported version", Name, []string{upgradeTo("full 1000", 1001)}, ErrVersion},
		{"unversioned module", Name, []string{upgradeTo("plain", 2)}, ErrVersion},
	}
	extra := []ModuleVersion{{"full 999", 999}, {Name, 1}, {"full 1000", 1000}}
	for i := range maxModules - 8 { // This makes the charter as long as it can be.
		extra = append(extra, ModuleVersion{filled(i + 1), 1})
	}
	support := announce(announcement{{"full 999", 0, 1000}, {"full 1000", 1, 1001}, {"plain", 1, 2}}...)

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newPuppetLog(t, 1, extra...)
			cmd := Command{Ops: []Op{support}}
			for _, body := range tt.bodies {
				cmd.Observations = append(cmd.Observations, l.observation(tt.module, body))
			}

			_, err := l.submit(codec.Write(l.entry(cmd).layout))
			if !errors.Is(err, tt.want) {
				t.Errorf("got %v, want %v", err, tt.want)
			}
			if err == nil && l.isClosing() {
				l.run()
			}
		})
	}
}

// TestRandomEntriesSurviveSnapshots checks rules replica-3 and replica-9: no operation halts the log, and a node that
// keeps restoring its snapshot reaches the same states.
func TestRandomEntriesSurviveSnapshots(t *testing.T) {
	for seed := range level.Seeds(level.Pick(4, 30, 200)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := puppetWalk{puppetLog: newPuppetLog(t, 1+rng.IntN(10)), rng: rng}
		for range 50 {
			w.step()
		}
		if err := ReplayPuppets(w.record); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// A puppetWalk makes random entries. It draws from a few values at a time, so that they often collide.
type puppetWalk struct {
	*puppetLog
	rng   *rand.Rand
	facts []module.Hash // what the members currently observe
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

func (w *puppetWalk) step() {
	if w.isClosing() {
		w.run()
		return
	}

	w.facts = append(w.facts[max(0, len(w.facts)-3):], w.fact())
	shared := []Op{w.op(), w.announcement()} // Members often agree.
	if len(w.proposals.open) > 0 {
		shared = append(shared, oneOf(w.rng, w.proposals.open...).op(oneOf(w.rng, OpYes, OpYes, OpNo, OpCosponsor)))
	}

	var commands []Command
	for _, author := range w.rng.Perm(len(w.seqs))[w.rng.IntN(len(w.seqs)):] {
		cmd := Command{Author: author, Nonce: w.rng.Uint64N(2)}
		for range w.rng.IntN(8) {
			cmd.Observations = append(cmd.Observations, oneOf(w.rng, w.facts...))
		}
		for range w.rng.IntN(7) {
			cmd.Ops = append(cmd.Ops, oneOf(w.rng, w.op(), oneOf(w.rng, shared...)))
		}
		commands = append(commands, cmd)
	}
	w.run(commands...)
}

func (w *puppetWalk) name() string {
	if w.rng.IntN(15) == 0 {
		return oneOf(w.rng, "", "Full", "full ", Name, longName)
	}
	return oneOf(w.rng, "plain", "roster", "full", "full", "auto")
}

// id returns the ID of a proposal that's probably open, or about to be.
func (w *puppetWalk) id() module.ProposalID {
	if len(w.proposals.open) == 0 || w.rng.IntN(4) == 0 {
		return max(w.proposals.lastID+3, 5) - module.ProposalID(w.rng.IntN(6))
	}
	return oneOf(w.rng, w.proposals.open[max(0, len(w.proposals.open)-6):]...).id
}

func (w *puppetWalk) body() string {
	switch w.rng.IntN(12) {
	case 0:
		return oneOf(w.rng, "refuse", "forged", "decided", "toss", "guests off", "guests on", "guests on")
	case 1, 2:
		return oneOf(w.rng, "EndEntry ", "EndEntry ", "OnHandover ", "Upgrade ") + w.body()
	case 3:
		return "open " + w.body()
	case 4, 5:
		return fmt.Sprint("withdraw ", w.id())
	case 6:
		return oneOf(w.rng, "keep ", "put ", "drop ", "drop ") + oneOf(w.rng, "", "a", "b")
	case 7:
		numbers := memberNumbers(len(w.seqs) + 1)
		w.rng.Shuffle(len(numbers), func(i, j int) { numbers[i], numbers[j] = numbers[j], numbers[i] })
		return "appoint " + string(numbers[min(w.rng.IntN(3), len(numbers)):])
	}
	return oneOf(w.rng, "", "a", "toss")
}

// version returns a module and a version that's close to its next one.
func (w *puppetWalk) version() (string, uint32) {
	name := oneOf(w.rng, "full", "full", "auto", "auto", "roster", "unknown")
	return name, w.versions.of(name) + oneOf[uint32](w.rng, 0, 1, 1, 1, 1, 2)
}

func (w *puppetWalk) announcement() Op {
	var ranges []versionRange
	for range 2 + w.rng.IntN(4) {
		name, version := w.version()
		ranges = append(ranges, versionRange{name, oneOf(w.rng, 0, 1, version, version+1), version + w.rng.Uint32N(4)})
	}
	return announce(ranges...)
}

func (w *puppetWalk) fact() module.Hash {
	switch w.rng.IntN(10) {
	case 0:
		return w.observations.add([]byte(oneOf(w.rng, "", "\x05full")))
	case 1, 2, 3:
		return w.observation(Name, upgradeTo(w.version()))
	}
	return w.observation(w.name(), w.body())
}

func (w *puppetWalk) op() Op {
	options := OpenOptions{
		Support:  oneOf(w.rng, noSupport, noSupport, Cosponsor, CosponsorAndVote),
		Key:      oneOf(w.rng, "", "", "k", "K", "\x00\xff"),
		deadline: oneOf[protocols.UnixMilli](w.rng, 0, 0, 0, 0, 0, 0, 1, 2),
	}

	switch w.rng.IntN(16) {
	case 0, 1, 2:
		return tell(w.name(), w.body())
	case 3:
		guest := oneOf(w.rng, "guest", "guest", "stranger", "", w.committee.Members[0])
		return w.relay(guest, oneOf(w.rng, tell(w.name(), w.body()), w.op()), w.rng.IntN(4) > 0)
	case 4, 5:
		return propose(w.name(), oneOf(w.rng, w.body(), w.body(), w.body(), "panic"), options)[0]
	case 6:
		return propose(Name, upgradeTo(w.version())+oneOf(w.rng, "", "", "", "x"), options)[0]
	case 7, 8:
		if p := w.proposals.find(w.id()); p != nil {
			return propose(oneOf(w.rng, p.module, p.module, w.name()), string(p.body.data), options)[0]
		}
	case 9:
		op := w.op()
		return oneOf(w.rng, Op{op.Kind, op.Body + "x"}, Op{op.Kind, op.Body[:max(1, len(op.Body))-1]},
			Op{OpKind(w.rng.IntN(12)), op.Body})
	}
	return proposalOp(oneOf(w.rng, OpYes, OpYes, OpNo, OpRetract, OpCosponsor, OpWithdraw, OpWithdraw), w.id())
}

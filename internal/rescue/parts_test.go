package rescue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func lineOf(part Part) []byte { return append(must.Get(json.Marshal(part)), '\n') }

// transcriptOf returns a transcript in which no part found anything.
func transcriptOf(parts ...Part) []byte {
	var text []byte
	for _, part := range parts {
		text = slices.Concat(text, lineOf(part), scanText())
	}
	return text
}

// withKeys returns a federation with one treasury key for each count of receiving addresses. The keys have no records.
func withKeys(counts ...uint32) *Federation {
	file := *federation().File
	file.Keys = nil
	for i, count := range counts {
		key := federation().File.Keys[currentKey]
		key.Name = fmt.Sprint("treasury/", i+1)
		public := hostOf(key.Name).Public()
		key.Public = public[:]
		key.Branches = []recovery.Branch{{Number: bitcoin.Receive, Count: count}}
		file.Keys = append(file.Keys, key)
	}
	return must.Get(Open(&file))
}

// coverage returns the number of addresses that parts cover for each descriptor. It fails the test if ranges overlap or
// leave a gap, or if a part is too large.
func coverage(t *testing.T, parts []Part, partSize uint32) map[string]uint32 {
	t.Helper()
	covered := make(map[string]uint32)
	for i, part := range parts {
		var addresses uint32
		for _, d := range part[1:] {
			if d.Range[0] != covered[d.Text] || d.size() > maxRange {
				t.Fatalf("part %d has the range %v, want one of at most %d addresses from %d",
					i+1, *d.Range, maxRange, covered[d.Text])
			}
			covered[d.Text] += d.size()
			addresses += d.size()
		}
		if addresses == 0 || addresses > partSize {
			t.Fatalf("part %d has %d addresses, want 1 to %d", i+1, addresses, partSize)
		}
	}
	return covered
}

// This test checks rules rescue-1 and rescue-8.
func TestPartsCoverEveryBranchExactlyOnce(t *testing.T) {
	const addressesAtGap100 = 4 * (1200 + 110 + 101 + 3)
	cases := []struct {
		gapLimit, partSize uint32
		wantParts          int
	}{
		{DefaultGapLimit, MaxPartSize, 1},
		{100, addressesAtGap100, 1},
		{100, addressesAtGap100 - 1, 2},
		{100, 1, addressesAtGap100},
		{1_500_000, MaxPartSize, 13},
	}

	for _, c := range cases {
		parts := must.Get(federation().FundParts(c.gapLimit, c.partSize))
		if len(parts) != c.wantParts {
			t.Errorf("%+v: got %d parts", c, len(parts))
		}

		covered := coverage(t, parts, c.partSize)
		for _, key := range federation().Keys {
			for branch := range bitcoin.Branches {
				want := c.gapLimit / 100
				if listed, ok := map[bitcoin.Branch]uint32{0: 1100, 1: 10, bitcoin.Pool: 1}[branch]; ok {
					want = listed + c.gapLimit
				}
				if got := covered[key.root.BranchDescriptor(branch)]; got != want {
					t.Errorf("%+v: branch %d of %s is covered up to %d, want %d", c, branch, key.Name, got, want)
				}
			}
		}
	}
}

// This test checks rule rescue-8.
func TestOldFederationIsScannedInPartsFromTheNewestKey(t *testing.T) {
	old := withKeys(slices.Repeat([]uint32{1 << 17}, 101)...)
	parts := must.Get(old.FundParts(DefaultGapLimit, MaxPartSize))

	if got := len(coverage(t, parts, MaxPartSize)); got != 101*int(bitcoin.Branches) || len(parts) != 9 {
		t.Errorf("%d parts cover %d branches, want 9 parts and all branches of 101 keys", len(parts), got)
	}
	if got, want := parts[0][1].Text, old.Keys[100].root.BranchDescriptor(bitcoin.Receive); got != want {
		t.Errorf("the first part starts with %s, want %s", got, want)
	}
	if _, err := old.ReadScan(transcriptOf(parts...), Funds); err != nil {
		t.Errorf("all parts: %v", err)
	}
}

// This test checks rule rescue-8. With a small part size, even a young federation is scanned in parts, so a result on
// its own could be any one of them.
func TestResultWithoutItsPartIsRejected(t *testing.T) {
	b := newBonded()
	result := scanText(utxoAt(appKey, bitcoin.Receive, 0, 1000))
	lists := map[Target][]Part{
		Funds: must.Get(b.FundParts(DefaultGapLimit, MaxPartSize)),
		Bonds: must.Get(b.BondParts(MaxPartSize)),
	}
	readers := map[string]func([]byte, Target) (*Scan, error){"complete": b.ReadScan, "partial": b.ReadPartialScan}

	for target, parts := range lists {
		for name, read := range readers {
			if _, err := read(result, target); !errors.Is(err, ErrScan) {
				t.Errorf("%s scan of target %d without the part: got %v, want %v", name, target, err, ErrScan)
			}
			if _, err := read(slices.Concat(lineOf(parts[0]), result), target); err != nil {
				t.Errorf("%s scan of target %d with its only part: %v", name, target, err)
			}
		}
	}
}

// This test checks rule rescue-1.
func TestOnlyKeysStillInUseAreScannedAsDeeplyAsTheBusiest(t *testing.T) {
	const quiet, busy = 1 << 10, 1 << 17
	keys := []struct {
		name                     string
		listed, want             uint32
		isTreasury, isSuperseded bool
	}{
		{"superseded before the busy key", quiet, quiet, true, true},
		{"busy", busy, busy, true, true},
		{"superseded after the busy key", quiet, quiet, true, true},
		{"current", quiet, busy, true, false},
		{"not usable yet", quiet, busy, true, false},
		{"application key", quiet, quiet, false, false},
	}
	var counts []uint32
	for _, key := range keys {
		counts = append(counts, key.listed)
	}
	file := withKeys(counts...).File
	for i, key := range keys {
		file.Keys[i].Treasury = key.isTreasury
		file.Keys[i].Superseded = key.isSuperseded
	}

	f := must.Get(Open(file))
	covered := coverage(t, must.Get(f.FundParts(DefaultGapLimit, MaxPartSize)), MaxPartSize)
	for i, key := range keys {
		got := covered[f.Keys[i].root.BranchDescriptor(bitcoin.Receive)]
		if want := key.want + DefaultGapLimit; got != want {
			t.Errorf("%s: %d addresses are scanned, want %d", key.name, got, want)
		}
	}
}

func TestForgedCountsDoNotExhaustMemory(t *testing.T) {
	forged := withKeys(slices.Repeat([]uint32{1 << 31}, 10)...)
	if _, err := forged.FundParts(DefaultGapLimit, MaxPartSize); !errors.Is(err, ErrTooManyParts) {
		t.Errorf("got %v, want %v", err, ErrTooManyParts)
	}
}

// This test checks rule rescue-8.
func TestBondsAreSplitIntoParts(t *testing.T) {
	b := newBonded()
	whole := must.Get(b.BondParts(MaxPartSize))
	parts := must.Get(b.BondParts(100))
	var joined []Descriptor
	for _, part := range parts {
		joined = append(joined, part[1:]...)
	}
	if len(whole) != 1 || len(parts) != 4 || !slices.Equal(joined, whole[0][1:]) {
		t.Errorf("%d parts have %d descriptors, want 4 parts with all %d", len(parts), len(joined), len(whole[0])-1)
	}

	if _, err := b.ReadScan(transcriptOf(parts...), Bonds); err != nil {
		t.Errorf("all parts: %v", err)
	}
	if _, err := b.ReadScan(transcriptOf(parts[:3]...), Bonds); !errors.Is(err, ErrParts) {
		t.Errorf("without the last part: got %v, want %v", err, ErrParts)
	}
	if _, err := b.ReadScan(transcriptOf(parts...), Funds); !errors.Is(err, ErrOtherList) {
		t.Errorf("as a scan for the other funds: got %v, want %v", err, ErrOtherList)
	}

	many := must.Get(split(make([]Descriptor, maxDescriptors+1), MaxPartSize))
	if len(many) != 2 || len(many[1]) != 1 {
		t.Errorf("%d descriptors make %d parts, want a full part and one descriptor", maxDescriptors+1, len(many))
	}
}

// This test checks rule rescue-8.
func TestOnlyACompleteTranscriptIsAccepted(t *testing.T) {
	const partSize = 2000
	parts := must.Get(federation().FundParts(100, partSize))
	if len(parts) != 3 {
		t.Fatalf("got %d parts, want 3", len(parts))
	}
	line := func(i int) string { return string(lineOf(parts[i])) }
	firstResult := string(scanText(utxoAt(retiredKey, bitcoin.Receive, 0, 1000)))
	empty := string(scanText())
	one := line(0) + firstResult
	two := line(1) + empty
	three := line(2) + string(scanText(utxoAt(appKey, bitcoin.Change, 0, 20)))

	edit := func(text, from, to string) string {
		if !strings.Contains(text, from) {
			t.Fatalf("%q doesn't contain %q", text, from)
		}
		return strings.Replace(text, from, to, 1)
	}
	deeper := string(transcriptOf(must.Get(federation().FundParts(101, partSize))[1]))
	before, _ := federations()
	outdated := string(transcriptOf(must.Get(before.FundParts(100, partSize))...))
	unlabeled := string(transcriptOf(parts[1][1:]))
	shortened := string(transcriptOf(parts[1][:len(parts[1])-1]))

	cases := []struct {
		name, text string
		want       error
		message    string
	}{
		{"complete", one + two + three, nil, ""},
		{"in another order", three + "\r\n" + one + two, nil, ""},

		{"first part missing", two + three, ErrParts, "part 1 of 3 is missing"},
		{"empty part missing", one + three, ErrParts, "part 2 of 3 is missing"},
		{"last part missing", one + two, ErrParts, "part 3 of 3 is missing"},
		{"call failed", one + line(1) + three, ErrParts, "part 2 of 3: it has no result"},
		{"last call failed", one + two + line(2), ErrParts, "part 3 of 3: it has no result"},
		{"error message saved", one + line(1) + "error code: -8\n" + three, ErrParts, "part 2 of 3: its result is"},
		{"aborted", one + edit(two, `"success": true`, `"success": false`) + three, ErrParts, "didn't finish"},
		{"null result", one + line(1) + "null" + three, ErrParts, "part 2 of 3"},
		{"no list of UTXOs", one + edit(two, "unspents", "other") + three, ErrParts, "part 2 of 3"},
		{"no block hash", strings.ReplaceAll(one+two+three, tipHash, ""), ErrParts, "bestblock"},
		{"part twice", one + two + two + three, ErrParts, "part 2 of 3 appears twice"},
		{"part twice in place of another", one + two + two, ErrParts, "part 2 of 3 appears twice"},
		{"all parts before one result", line(0) + line(1) + line(2) + empty, ErrParts, "part 1 of 3: it has no result"},
		{"result twice", one + two + empty + three, ErrParts, "expected descriptors"},
		{"another part's result", one + line(1) + firstResult + three, ErrParts, "listed twice"},
		{"results without their parts", firstResult + empty + empty, ErrScan, ""},

		{"part with another gap limit", one + deeper + three, ErrOtherList, "different lists"},
		{"another recovery file", outdated, ErrOtherList, "checksum"},
		{"label removed", one + unlabeled + three, ErrOtherList, "no label"},
		{"descriptor removed", one + shortened + three, ErrOtherList, "edited"},

		{"new block", one + two + edit(three, `"height": 1000`, `"height": 1001`), ErrTipMoved, "height 1001"},
		{"reorg to the same height", one + edit(two, tipHash, "ff") + three, ErrTipMoved, "part 2 of 3"},
	}

	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			scan, err := federation().ReadScan([]byte(c.text), Funds)
			if !errors.Is(err, c.want) || (err != nil && !strings.Contains(err.Error(), c.message)) {
				t.Fatalf("got %v, want %v with %q", err, c.want, c.message)
			}
			if err == nil && (scan.Total() != 1020 || scan.Height != tipHeight) {
				t.Errorf("got %v at height %d, want 1020 sat at height %d", scan.Total(), scan.Height, tipHeight)
			}
		})
	}
}

func TestTruncatedTranscriptIsRejected(t *testing.T) {
	f := withKeys(100)
	text := bytes.TrimSpace(transcriptOf(must.Get(f.FundParts(0, 60))...))
	if _, err := f.ReadScan(text, Funds); err != nil {
		t.Fatalf("the whole transcript: %v", err)
	}

	for size := range len(text) {
		if _, err := f.ReadScan(text[:size], Funds); err == nil {
			t.Fatalf("the first %d of %d bytes were accepted", size, len(text))
		}
	}
}

// This test checks rule rescue-8. The federation fits in one part by default, so only the transcript shows that parts
// are missing.
func TestPartialScanMustBeAskedFor(t *testing.T) {
	parts := must.Get(federation().FundParts(100, 1500))
	result := scanText(utxoAt(appKey, bitcoin.Receive, 0, 1000))
	first := slices.Concat(lineOf(parts[0]), result)
	if _, err := federation().ReadScan(first, Funds); !errors.Is(err, ErrParts) {
		t.Errorf("as a complete scan: got %v, want %v", err, ErrParts)
	}

	cases := []struct {
		name   string
		text   []byte
		target Target
		want   error
	}{
		{"first part", first, Funds, nil},
		{"first and last part", slices.Concat(first, transcriptOf(parts[2])), Funds, nil},
		{"result on its own", result, Funds, ErrScan},
		{"call failed", lineOf(parts[0]), Funds, ErrParts},
		{"part twice", slices.Concat(first, first), Funds, ErrParts},
		{"wrong target", first, Bonds, ErrOtherList},
	}
	for _, c := range cases {
		scan, err := federation().ReadPartialScan(c.text, c.target)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		} else if err == nil && scan.Total() != 1000 {
			t.Errorf("%s: got %v, want 1000 sat", c.name, scan.Total())
		}
	}
}

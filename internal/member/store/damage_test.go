package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

const sectorSize = 512

// isRefusal reports whether err is a corruption error with a hint.
func isRefusal(err error) bool { return errors.Is(err, ErrCorrupt) && hint.Of(err) != "" }

// dump returns every entry except the summary, which changes with each commit.
func dump(t testing.TB, s *Store) map[string]string {
	t.Helper()
	all := make(map[string]string)
	must.Do(t, s.view(func(tx *bolt.Tx) error {
		for _, bucket := range buckets {
			records, err := load(tx, bucket)
			if err != nil {
				return err
			}
			for _, r := range records {
				all[bucket+"/"+r.Key] = string(r.Value)
			}
		}
		return nil
	}))
	delete(all, bucketMeta+"/"+keySummary)
	return all
}

// sample is a small database with every kind of page: branch, leaf, overflow, inline bucket, and free pages that
// still hold older records. Its last commit withdraws an approval.
type sample struct {
	previous, image []byte // the file before and after the last commit
	before, want    map[string]string
	rewrite         []protocols.Record // touches every leaf of the records
	rewritten       map[string]string  // the entries after rewrite

	dir               string // where damaged copies are tried
	refused, harmless int
}

func newSample(t testing.TB) *sample {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	x := &sample{dir: t.TempDir()}
	first := append(put("approval", "pay the list"), put("large", strings.Repeat("L", pageSize+100))...)
	for i := range 16 {
		key := fmt.Sprintf("vote/%02d", i)
		first = append(first, put(key, strings.Repeat(key, 50))...)
		if i%2 == 0 {
			x.rewrite = append(x.rewrite, put(key, "changed")...)
		}
	}
	x.rewrite = append(x.rewrite, protocols.Record{Key: "large"})

	must.Do(t, s.SavePeer("bob", []byte("/ip4/127.0.0.1/tcp/1")))
	must.Do(t, s.Write(first))
	must.Do(t, s.Write(put("vote/15", "second round")))
	x.before = dump(t, s)
	x.previous = image(t, dir)

	must.Do(t, s.Write([]protocols.Record{{Key: "approval"}}))
	x.want = dump(t, s)
	x.image = image(t, dir)
	must.Do(t, s.view(func(tx *bolt.Tx) error {
		if stats := tx.Bucket([]byte(bucketRecords)).Stats(); stats.BranchPageN == 0 || stats.LeafOverflowN == 0 {
			return fmt.Errorf("the sample is missing a branch or overflow page: %+v", stats)
		}
		x.image = x.image[:tx.Size()+pageSize] // one page of the unused end is enough
		return nil
	}))

	must.Do(t, s.Write(x.rewrite))
	x.rewritten = dump(t, s)
	return x
}

// try opens a damaged file. The file must either be rejected and left unchanged, or contain exactly the committed
// entries. If it opens, it must also survive further commits, which free and reuse pages.
func (x *sample) try(t *testing.T, damage string, damaged []byte) {
	t.Helper()
	must.Do(t, os.WriteFile(filepath.Join(x.dir, File), damaged, 0o600))
	s, err := Open(x.dir, alice)
	if err != nil {
		x.refused++
		if !isRefusal(err) {
			t.Fatalf("%s: Open: %v; want %v with a hint", damage, err, ErrCorrupt)
		}
		if !bytes.Equal(image(t, x.dir), damaged) {
			t.Fatalf("%s: Open changed the file that it refused", damage)
		}
		return
	}

	x.harmless++
	if got := dump(t, s); !maps.Equal(got, x.want) {
		t.Fatalf("%s: opened with entries %.20q, want %.20q", damage, got, x.want)
	}

	if err := s.Write(x.rewrite); err != nil {
		t.Fatalf("%s: opened, but the next write failed: %v", damage, err)
	}
	got := dump(t, s)
	must.Do(t, s.Close())
	if _, err := Read(x.dir); err != nil || !maps.Equal(got, x.rewritten) {
		t.Fatalf("%s: after the next write: %v, entries %.20q; want %.20q", damage, err, got, x.rewritten)
	}
}

// report fails unless both outcomes occurred, since the test would otherwise prove less than it claims.
func (x *sample) report(t *testing.T) {
	t.Helper()
	t.Logf("%d bytes: %d cases refused, %d harmless", len(x.image), x.refused, x.harmless)
	if x.refused == 0 || x.harmless == 0 {
		t.Error("want both refused and harmless cases")
	}
}

func TestZeroedSectorIsRefusedOrHarmless(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	x := newSample(t)
	for _, size := range []int{sectorSize, pageSize} {
		for at := 0; at < len(x.image); at += size {
			damaged := bytes.Clone(x.image)
			clear(damaged[at : at+size])
			x.try(t, fmt.Sprintf("%d zeros at %d", size, at), damaged)
		}
	}
	x.report(t)
}

func TestTruncationIsRefusedOrHarmless(t *testing.T) {
	x := newSample(t)
	for at := 0; at < len(x.image); at += sectorSize {
		x.try(t, fmt.Sprintf("truncated to %d", at), x.image[:at])
		x.try(t, fmt.Sprintf("truncated to %d", at+sectorSize-1), x.image[:at+sectorSize-1])
	}
	x.report(t)
}

// structure marks the bytes that bbolt interprets: meta pages, page headers, elements, branch keys, and the top-level
// page with its inline buckets.
func (x *sample) structure(t *testing.T) []bool {
	marked := make([]bool, len(x.image))
	mark := func(page uint64, size int) {
		for i := range size {
			marked[int(page)*pageSize+i] = true
		}
	}
	const metaSize = 80
	mark(0, metaSize)
	mark(1, metaSize)
	must.Do(t, viewChecked(filepath.Join(dirWith(t, x.image), File), func(tx *bolt.Tx) error {
		page := func(id uint64) []byte { return x.image[id*pageSize:][:pageSize] }
		root, branch := uint64(tx.Cursor().Bucket().Root()), uint64(tx.Bucket([]byte(bucketRecords)).Root())
		mark(root, len(bytes.TrimRight(page(root), "\x00")))
		mark(branch, len(bytes.TrimRight(page(branch), "\x00")))
		for i := range int(native.Uint16(page(branch)[10:])) {
			leaf := native.Uint64(page(branch)[pageHeaderSize+i*elementSize+8:])
			mark(leaf, pageHeaderSize+int(native.Uint16(page(leaf)[10:]))*elementSize)
		}
		return nil
	}))
	return marked
}

// By default this flips one bit in every sector and in every third byte of the structure. At level long it flips one
// bit in every 31st byte, and every bit of the structure.
func TestFlippedBitIsRefusedOrHarmless(t *testing.T) {
	t.Parallel()
	x := newSample(t)
	isLong := level.AtLeast(level.Long)

	for at, isStructure := range x.structure(t) {
		standsForSector := at%(sectorSize-1) == 0
		standsForStructure := isStructure && at%3 == 0
		isSampled := standsForSector || standsForStructure || (isLong && at%31 == 0)
		for bit := range 8 {
			if (isSampled && bit == at/3%8) || (isLong && isStructure) {
				damaged := bytes.Clone(x.image)
				damaged[at] ^= 1 << bit
				x.try(t, fmt.Sprintf("bit %d of byte %d flipped", bit, at), damaged)
			}
		}
	}
	x.report(t)
}

// A disk may acknowledge a write and drop it, or put it in the wrong place. Both leave a well-formed page.
func TestLostOrMisplacedPageIsRefusedOrHarmless(t *testing.T) {
	x := newSample(t)
	for to := 0; to < len(x.image); to += pageSize {
		sources := map[string][]byte{"its previous content": x.previous[min(to, len(x.previous)):]}
		for from := 0; from < len(x.image); from += pageSize {
			if level.AtLeast(level.Long) || from == to+pageSize {
				sources[fmt.Sprint("page ", from/pageSize)] = x.image[from:]
			}
		}
		for name, source := range sources {
			damaged := bytes.Clone(x.image)
			copy(damaged[to:to+pageSize], source)
			x.try(t, fmt.Sprintf("page %d replaced by %s", to/pageSize, name), damaged)
		}
	}
	x.report(t)
}

// If a leaf write is lost, each remaining entry still has a valid checksum.
func TestMissingOrOutdatedEntryIsRefused(t *testing.T) {
	tests := map[string]entry{
		"missing":     newEntry(bucketRecords, "vote", nil),
		"outdated":    newEntry(bucketRecords, "vote", []byte("first")),
		"resurrected": newEntry(bucketRecords, "approval", []byte("yes")),
	}
	for name, e := range tests {
		dir := t.TempDir()
		s := mustOpen(t, dir)
		must.Do(t, s.Write(append(put("vote", "first"), put("approval", "yes")...)))
		must.Do(t, s.Write(append(put("vote", "second"), protocols.Record{Key: "approval"})))
		must.Do(t, s.file.commit(func(tx *bolt.Tx) error {
			_, err := putEntries(tx, []entry{e}, 0) // the summary keeps its sum
			return errors.Join(err, apply(tx, nil))
		}))
		if _, err := Open(dirWith(t, image(t, dir)), alice); !isRefusal(err) {
			t.Errorf("Open with a %s entry: %v, want %v", name, err, ErrCorrupt)
		}
	}
}

// If a commit only changes the top-level page and the disk loses that write, the page contains a complete older state.
func TestLostWriteOfTheRootPageIsRefused(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	must.Do(t, errors.Join(s.Write(put("approval", "yes")), s.Write(put("approval", "yes, again"))))
	previous := image(t, dir)
	must.Do(t, s.Write(put("approval", "withdrawn")))
	damaged := slices.Concat(image(t, dir)[:metaPages*pageSize], previous[metaPages*pageSize:])
	if _, err := Open(dirWith(t, damaged), alice); !isRefusal(err) {
		t.Errorf("Open: %v, want %v", err, ErrCorrupt)
	}
}

// A commit writes its pages, then one meta page, then the other, syncing after each step.
func TestPowerFailureDuringACommitStillStarts(t *testing.T) {
	x := newSample(t)
	const txIDOffset = 64
	first, second := 0, pageSize
	if native.Uint64(x.image[first+txIDOffset:]) > native.Uint64(x.image[second+txIDOffset:]) {
		first, second = second, first
	}

	disk := append(bytes.Clone(x.previous), make([]byte, len(x.image))...)
	try := func(when string, allowed ...map[string]string) {
		s, err := Open(dirWith(t, disk), alice)
		if err != nil {
			t.Fatalf("power failure %s: %v; want it to open", when, err)
		}
		got := dump(t, s)
		must.Do(t, s.Close())
		if !slices.ContainsFunc(allowed, func(want map[string]string) bool { return maps.Equal(got, want) }) {
			t.Fatalf("power failure %s: entries %.20q, want one of %.20q", when, got, allowed)
		}
	}
	tear := func(at, step int, allowed ...map[string]string) {
		if bytes.Equal(disk[at:at+pageSize], x.image[at:at+pageSize]) {
			return
		}
		for done := 0; !bytes.Equal(disk[at:at+pageSize], x.image[at:at+pageSize]); done += step {
			copy(disk[at+done:], x.image[at+done:at+done+step])
			try(fmt.Sprintf("after %d bytes of page %d", done+step, at/pageSize), allowed...)
		}
		copy(disk[at:], bytes.Repeat([]byte{0xa5}, pageSize))
		try(fmt.Sprintf("that leaves garbage in page %d", at/pageSize), allowed...)
		copy(disk[at:], x.image[at:at+pageSize])
	}

	for at := metaPages * pageSize; at < len(x.image); at += pageSize {
		tear(at, sectorSize, x.before)
	}

	tear(first, 8, x.before, x.want)
	tear(second, 8, x.want)
}

// The node acts on the contents once Open returns, so damage to another meta page must not change them.
func TestOpenRepairsADamagedMetaPage(t *testing.T) {
	x := newSample(t)
	for page := range metaPages {
		damaged := bytes.Clone(x.image)
		clear(damaged[page*pageSize:][:pageSize])
		dir := dirWith(t, damaged)
		mustOpen(t, dir)
		damaged = image(t, dir)
		clear(damaged[(1-page)*pageSize:][:pageSize])
		x.try(t, "the other meta page zeroed after a start", damaged)
	}
	if x.refused > 0 {
		t.Errorf("%d of %d files were refused, want none", x.refused, metaPages)
	}
}

func TestFileChangedWhileOpenStopsTheStore(t *testing.T) {
	overwrite := func(path string, at int, data []byte) error {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(data, int64(at))
		return errors.Join(err, f.Close())
	}
	changes := map[string]func(path string, older []byte) error{
		"deleted":           func(path string, _ []byte) error { return os.Remove(path) },
		"directory deleted": func(path string, _ []byte) error { return os.RemoveAll(filepath.Dir(path)) },
		"emptied":           func(path string, _ []byte) error { return os.Truncate(path, 0) },
		"truncated":         func(path string, _ []byte) error { return os.Truncate(path, metaPages*pageSize) },
		"overwritten":       func(path string, older []byte) error { return overwrite(path, 0, older) },
		"zeroed": func(path string, older []byte) error {
			return overwrite(path, 0, make([]byte, len(older)))
		},
		"replaced": func(path string, older []byte) error {
			return errors.Join(os.WriteFile(path+".new", older, 0o600), os.Rename(path+".new", path))
		},
	}
	calls := map[string]func(*Store) error{
		"Write":     func(s *Store) error { return s.Write(put("a", "3")) },
		"idle Sync": (*Store).Sync,
	}

	for name, change := range changes {
		for call, notice := range calls {
			t.Run(name+"/"+call, func(t *testing.T) {
				dir := t.TempDir()
				s := mustOpen(t, dir)
				older := image(t, dir)
				must.Do(t, s.Write(put("a", "2")))

				must.Do(t, change(filepath.Join(dir, File), older))
				for _, err := range []error{notice(s), s.Write(putDeferred("a", "4")), s.Close()} {
					if !isRefusal(err) {
						t.Errorf("got %v, want %v with a hint", err, ErrCorrupt)
					}
				}
			})
		}
	}
}

func TestTruncationDuringAReadIsAnErrorAndNoCrash(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	err := s.view(func(tx *bolt.Tx) error {
		must.Do(t, os.Truncate(filepath.Join(dir, File), 0))
		_, err := load(tx, bucketRecords) // SIGBUS
		return err
	})
	for _, err := range []error{err, s.Sync(), s.Close()} {
		if !isRefusal(err) {
			t.Errorf("got %v, want %v with a hint", err, ErrCorrupt)
		}
	}
}

// FuzzOpenDamaged overwrites any part of the sample with any bytes.
func FuzzOpenDamaged(f *testing.F) {
	x := newSample(f)
	f.Fuzz(func(t *testing.T, page uint8, offset uint16, data []byte) {
		damaged := bytes.Clone(x.image)
		copy(damaged[(int(page)*pageSize+int(offset)%pageSize)%len(damaged):], data)
		x.try(t, "overwritten", damaged)
	})
}

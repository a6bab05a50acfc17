package overlay

import (
	"crypto/ed25519"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// unsigned returns a flood, or a link state if it's addressed to everyone. A Queue doesn't check signatures.
func unsigned(src, dst uint16, seq uint64, size int) []byte {
	f := frame{kind: kindFlood, src: src, dst: dst, incarnation: 1, seq: seq, body: make([]byte, size)}
	if dst == allMembers {
		f.kind = kindLinkState
	}
	return append(f.encode(), make([]byte, ed25519.SignatureSize)...)
}

// popAll empties a queue, and returns the sequence numbers of its frames.
func popAll(q *Queue, now protocols.Time) (seqs []uint64) {
	for {
		frames, _ := q.Pop(now)
		if len(frames) == 0 {
			return seqs
		}
		for _, raw := range frames {
			f, _ := decode(raw)
			seqs = append(seqs, f.seq)
		}
	}
}

// Mallory overfills a queue while alice's frames for bob are in the middle of it. They're sent early, and none are
// lost.
func TestQueueKeepsAFloodFromOtherFrames(t *testing.T) {
	const alice, bob, mallory, junk, count = 0, 1, 2, 1_000, 2 * maxQueued / MaxBody
	attacks := map[string]func(i uint16) []byte{
		"her own frames":    func(uint16) []byte { return unsigned(mallory, bob, junk, MaxBody) },
		"many destinations": func(i uint16) []byte { return unsigned(mallory, 3+i%100, junk, MaxBody) },
		"alice's replies":   func(uint16) []byte { return unsigned(alice, mallory, junk, MaxBody) },
	}

	for name, attack := range attacks {
		for waited, mostBytes := range map[protocols.Time]int{maxWait - 1: maxQueued, maxWait: shortBacklog} {
			var q Queue
			for i := range uint16(count) {
				if i == 10 {
					q.Push(0, unsigned(alice, bob, 1, 4_000))
					q.Push(0, unsigned(alice, bob, 2, 4_000))
				}
				q.Push(0, attack(i))
			}

			got := popAll(&q, waited)
			if first, second := slices.Index(got, 1), slices.Index(got, 2); first < 0 || second < first || second > 3 {
				t.Errorf("%s, %d ms: alice's frames are at index %d and %d, want 0 to 3", name, waited, first, second)
			}
			if kept := (len(got) - 2) * MaxBody; kept > mostBytes || kept < mostBytes/2 {
				t.Errorf("%s, %d ms: %d bytes of the flood were sent, want nearly %d", name, waited, kept, mostBytes)
			}
			if q.bytes != 0 {
				t.Errorf("%s, %d ms: the empty queue counts %d bytes", name, waited, q.bytes)
			}
		}
	}
}

// The replies that mallory provoked from alice are overdue. That must not cost alice her fresh burst for bob.
func TestOverdueRepliesDisplaceOnlyEachOther(t *testing.T) {
	const alice, bob, mallory, reply, burst, count = 0, 1, 2, 1, 2, 10
	var q Queue
	for range count {
		q.Push(0, unsigned(alice, mallory, reply, MaxBody))
	}
	for range count {
		q.Push(maxWait-1, unsigned(alice, bob, burst, MaxBody))
	}

	left := make(map[uint64]int)
	for _, seq := range popAll(&q, maxWait) {
		left[seq]++
	}
	if left[burst] != count {
		t.Errorf("%d frames were sent to bob, want all %d", left[burst], count)
	}
	if want := shortBacklog / MaxFrame; left[reply] != want {
		t.Errorf("%d frames were sent to mallory, want %d", left[reply], want)
	}
}

// A source resends a two-piece packet to each of ten destinations until both pieces of one copy have been sent.
func TestThinLinkCompletesLargePackets(t *testing.T) {
	const source, destinations, repeatEvery = 99, 10, 30_000
	for _, turnEvery := range []protocols.Time{1_000, 6_000, 12_000} {
		var q Queue
		pieces := make(map[[2]uint64]int) // by destination and copy
		isComplete := make(map[uint16]bool)

		for now := protocols.Time(0); now < 20*repeatEvery; now += 1_000 {
			for dst := range uint16(destinations) {
				if now%repeatEvery == 0 && !isComplete[dst] {
					q.Push(now, unsigned(source, dst, uint64(now+1), MaxBody))
					q.Push(now, unsigned(source, dst, uint64(now+1), 4_200))
				}
			}
			if now%turnEvery != 0 {
				continue
			}
			frames, _ := q.Pop(now)
			for _, raw := range frames {
				f, _ := decode(raw)
				packet := [2]uint64{uint64(f.dst), f.seq}
				pieces[packet]++
				if pieces[packet] == 2 {
					isComplete[f.dst] = true
				}
			}
		}

		if got := len(isComplete); got != destinations {
			t.Errorf("a turn every %d ms completes %d packets, want %d", turnEvery, got, destinations)
		}
	}
}

// The newest frame and the link state are the largest in a backlog that gets trimmed, so they'd be the first to go.
func TestQueueKeepsTheNewestFrameAndLinkState(t *testing.T) {
	const oldLinks, newest, newLinks, otherRoster, small = 1, 2, 3, 4, 5
	var q Queue
	q.Push(0, unsigned(0, allMembers, oldLinks, 700))
	for dst := range uint16(200) {
		q.Push(0, unsigned(0, 2+dst, small, 300))
	}
	q.Push(0, unsigned(0, 1, newest, MaxBody))
	q.Push(0, unsigned(0, allMembers, newLinks, 700))
	other := unsigned(0, allMembers, otherRoster, 700)
	other[2]++
	q.Push(0, other)

	got := popAll(&q, maxWait)
	if len(got) > 100 {
		t.Errorf("%d frames were sent, want the backlog trimmed", len(got))
	}
	slices.Sort(got)
	got = slices.Compact(got)
	if want := []uint64{newest, newLinks, otherRoster, small}; !slices.Equal(got, want) {
		t.Errorf("sent frames %v, want %v", got, want)
	}
}

func TestSmallFramesShareATurn(t *testing.T) {
	var q Queue
	for range 3 {
		q.Push(0, unsigned(0, 2, 1, MaxBody))
		q.Push(0, unsigned(1, 2, 2, 300))
	}
	if got, want := popAll(&q, 0), []uint64{1, 2, 2, 2, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("frame order = %v, want %v", got, want)
	}
}

func TestNewSourceFollowsThePresentTurn(t *testing.T) {
	var q Queue
	q.Push(0, unsigned(0, 2, 1, MaxBody))
	q.Push(0, unsigned(0, 2, 1, MaxBody))
	q.Pop(0)
	q.Push(0, unsigned(1, 2, 2, 300))
	if got, want := popAll(&q, 0), []uint64{2, 1}; !slices.Equal(got, want) {
		t.Errorf("frame order = %v, want %v", got, want)
	}
}

func TestOnlySmallBacklogsPassBetweenWindows(t *testing.T) {
	var q Queue
	for range 20 {
		q.Push(0, unsigned(0, 9, 1, 300))
	}
	first := unsigned(1, 9, 2, Allowance/2)
	q.Push(0, first)
	q.Push(0, unsigned(2, 9, 3, Allowance/2))

	frames, left := q.PopSmall(Allowance)
	if len(frames) != 1 || !slices.Equal(frames[0], first) || left != Allowance-len(first) {
		t.Errorf("%d frames passed and %d bytes remain, want only the frame from source 1", len(frames), left)
	}
}

// Alice is first in the queue and has more destinations, but Mallory has queued more bytes, so only Mallory's frames
// should be dropped.
func TestFullQueueShedsTheSourceWithTheMostBytes(t *testing.T) {
	const alice, bob, carol, mallory = 0, 1, 2, 3
	const junk = 1_000 // sequence number of Mallory's frames
	var q Queue
	q.Push(0, unsigned(alice, bob, 1, 300))
	q.Push(0, unsigned(alice, carol, 2, 300))

	dropped := 0
	for range 2 * maxQueued / MaxBody {
		dropped += q.Push(0, unsigned(mallory, bob, junk, MaxBody))
	}
	if dropped == 0 {
		t.Fatal("no frames were dropped, want the queue to overflow")
	}

	got := slices.DeleteFunc(popAll(&q, 0), func(seq uint64) bool { return seq == junk })
	if want := []uint64{1, 2}; !slices.Equal(got, want) {
		t.Errorf("frames delivered for Alice = %v, want %v", got, want)
	}
}

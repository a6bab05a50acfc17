package sim

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// Knobs is everything that is drawn from a seed before a world begins. A failing
// seed prints them: a number alone explains nothing. Times are virtual
// milliseconds, rates are probabilities.
type Knobs struct {
	N, T int

	// Small has the seed draw fewer members and less to do, so that a campaign sees more worlds.
	Small bool

	// Graph says who has a connection with whom, see graph.go; empty: all, and no
	// overlay.
	Graph string

	// Network.
	Latency, Jitter int64   // of one frame; each link has its own latency between 1 and this, any order of magnitude alike
	Detect          int64   // until a process notices that a connection came or went
	Loss, Dup, Swap float64 // per frame; Swap lets it overtake others of its stream
	Late            bool    // frames of a dead connection may still arrive
	Cuts            int     // partitions during the fault period

	// Processes.
	CrashRate float64 // per commit, at a random effect boundary
	Crashes   int     // at most, over all members
	Downtime  int64   // until a crashed member starts again
	Batch     int64   // how long inputs wait to share a commit
	JobTime   int64   // of a slow computation
	Silence   int64   // until key generation votes against a silent member

	// Disks. At most f members, the faulty ones included, have one that forgets.
	Forget   int     // this many honest members
	Unsynced float64 // per crash of theirs: the last batches are lost
	Restored float64 // per crash of theirs: the image is an older one

	// Chain.
	BlockTime     int64
	NodeLag       int64  // until a member's node knows a new tip
	Reorgs        int    // of 1 to 6 blocks
	DeepReorgs    int    // of 7 to 12
	DoubleSpends  int    // payments to the federation taken back in a reorg
	Confirmations uint32 // that policy asks of coins
	Price         int64  // sat/vB that blocks ask for at most

	// Workload.
	Keys, Lists, Fundings int
	Mistakes              float64 // how often an operator changes its mind about a list
	Messages              int     // signed with a key outside Bitcoin, see suite.go
	Versions              int     // of one payment by PSBT, see wallet.go; never drawn

	Pool int // how many blocks of a mining pool pay the federation, see pool.go; 0: no pool

	// Adversaries are the kinds of the faulty members, joined by "+". The list
	// adversary.go has them.
	Adversaries string
	Early       bool // they are there before the keys
	Conspire    bool // they share victims and halves
	Adaptive    bool // whom they corrupt is chosen by what happens: see world.tempt

	// Epochs makes another world, with bonds and members that come and go: see
	// epochs.go. What follows matters only there, and some of the above does not.
	Epochs bool
	Joins  int // strangers that apply
	Leaves int // members that ask to leave
	Mutes  int // members that stop permanently, and are expelled
	Renews int // wishes to renew the epoch
	// Storm cuts members off from each other when the next epoch comes to that stage
	// (membership.Stage); 0: never.
	Storm int
	// Intruders are strangers that apply and cheat, see hostile.
	Intruders int
	// Founding has the faulty members be there from the start: they may stop the founding,
	// and must not harm it.
	Founding bool
	// Absent is the stage of the next epoch at which a member goes away, until the others
	// have forgotten how the epoch that it knows ended; 0: nobody does.
	Absent int

	FaultTime int64 // length of the fault period
	CalmTime  int64 // after it, within which everything must be done
}

// faulty counts the members that the adversary has, or will have.
func (k Knobs) faulty() int { return len(k.kinds()) }

// kinds are those of the faulty members.
func (k Knobs) kinds() []string {
	if k.Adversaries == "" {
		return nil
	}
	return strings.Split(k.Adversaries, "+")
}

// knobsOf are the knobs of a world: those that the seed draws, but for what a list says.
func knobsOf(seed uint64, list string) (Knobs, error) {
	var asked Knobs
	err := asked.set(list)
	k := draw(seed, asked.Small)
	if err == nil {
		err = k.set(list)
	}
	switch {
	case err != nil:
	case k.Epochs:
		k.changing(seed)
		err = k.set(list)
		k.N, k.Graph, k.Pool = max(k.N, 4), "", 0
	case k.Graph != "":
		k.forwarding(seed)
	}
	k.Forget = max(0, min(k.Forget, protocols.MaxFaulty(k.N)-k.faulty())) // in a world with other knobs than those drawn
	return k, err
}

// dice draw one knob of a seed. Each knob has a stream of its own, so that a new knob changes no old world.
type dice struct{ *rand.Rand }

func roll(seed uint64, knob string) dice {
	return dice{rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendf(nil, "%s %d", knob, seed))))}
}

// one is true in one of so many worlds.
func (d dice) one(of int) bool { return d.IntN(of) == 0 }

func (d dice) between(low, high int64) int64 { return low + d.Int64N(high-low+1) }

// chance is 0 in half of the worlds, so that faults are also seen alone.
func (d dice) chance(most float64) float64 {
	if d.one(2) {
		return 0
	}
	return d.Float64() * most
}

// rare is 1 to most in one of so many worlds, and 0 in the others.
func (d dice) rare(of, most int) int {
	if !d.one(of) {
		return 0
	}
	return 1 + d.IntN(most)
}

func pick[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

func draw(seed uint64, small bool) Knobs {
	of := func(knob string) dice { return roll(seed, knob) }
	sizes, batches := []int{4, 4, 4, 4, 4, 4, 4, 5, 5, 5, 6, 7, 7, 1, 2, 3}, []int64{0, 0, 5, 50}
	if small {
		sizes, batches = []int{4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5, 1, 2, 3}, []int64{0, 50, 5, 50}
	}
	size := of("N")
	k := Knobs{
		N:       pick(size, sizes...),
		Latency: pick[int64](of("Latency"), 1, 20, 100, 400, 1500), Jitter: of("Jitter").between(0, 200), Detect: of("Detect").between(10, 5000),
		Loss: of("Loss").chance(0.2), Dup: of("Dup").chance(0.2), Swap: of("Swap").chance(0.3), Late: of("Late").one(2), Cuts: of("Cuts").IntN(6),
		CrashRate: of("CrashRate").chance(0.06), Crashes: of("Crashes").IntN(16), Downtime: of("Downtime").between(10, 40_000),
		Batch: pick(of("Batch"), batches...), JobTime: pick[int64](of("JobTime"), 0, 10, 500, 5000),
		Silence:  pick[int64](of("Silence"), 20_000, 60_000, 60_000, 120_000),
		Unsynced: of("Unsynced").chance(1), Restored: of("Restored").chance(1),
		BlockTime: of("BlockTime").between(4_000, 20_000), NodeLag: of("NodeLag").between(10, 6_000),
		Reorgs: of("Reorgs").IntN(5), DeepReorgs: of("DeepReorgs").rare(12, 1), DoubleSpends: of("DoubleSpends").rare(4, 2),
		Confirmations: uint32(of("Confirmations").between(1, 3)), Price: pick[int64](of("Price"), 1, 5, 40),
		Keys: 1 + of("Keys").rare(8, 1), Lists: 1 + of("Lists").IntN(3), Fundings: 2 + of("Fundings").IntN(4), Mistakes: of("Mistakes").chance(0.8),
		Messages: of("Messages").rare(6, 2), Pool: of("Pool").rare(16, 5),
		Early: of("Early").one(3), Conspire: of("Conspire").one(2), Adaptive: of("Adaptive").one(4),
		Joins: of("Joins").IntN(3), Leaves: of("Leaves").IntN(2), Mutes: of("Mutes").rare(3, 1), Renews: of("Renews").IntN(2),
		Storm: of("Storm").IntN(5), Intruders: of("Intruders").rare(3, 2),
		FaultTime: of("FaultTime").between(60_000, 180_000), CalmTime: 900_000,
	}
	if small {
		k.Messages = of("Messages").rare(24, 2) // this cryptography has no cheap stand-in
	} else if size.one(48) {
		k.N = 10
	}
	if k.DoubleSpends > 0 {
		// A payment waits until the one that it would take the place of can never confirm.
		k.CalmTime += 120 * k.BlockTime
	}
	f := protocols.MaxFaulty(k.N)
	if r := of("Adversaries"); f > 0 && !r.one(3) {
		var kinds []string
		for range 1 + r.IntN(f) {
			kinds = append(kinds, pick(r, adversaries...))
		}
		k.Adversaries = strings.Join(kinds, "+")
	}
	if r, spare := of("Forget"), f-k.faulty(); spare > 0 && r.one(2) {
		k.Forget = 1 + r.IntN(spare)
	}
	// The faulty ones must be too few to sign, the others that remember enough.
	low, high := k.faulty()+1, k.N-k.faulty()-k.Forget
	k.T = min(2*k.N/3+1, high)
	if r := of("T"); r.one(4) {
		k.T = low + r.IntN(high-low+1)
	}
	if r := of("Graph"); k.N > 3 && r.one(16) {
		k.Graph = pick(r, graphs...)
	}
	return k
}

// String lists the knobs as set reads them.
func (k Knobs) String() string { return k.from(Knobs{}) }

// from lists the knobs that differ from others, as set reads them.
func (k Knobs) from(base Knobs) string {
	v, b := reflect.ValueOf(k), reflect.ValueOf(base)
	var out []string
	for i := range v.NumField() {
		if !v.Field(i).Equal(b.Field(i)) {
			out = append(out, fmt.Sprintf("%s=%v", v.Type().Field(i).Name, v.Field(i)))
		}
	}
	return strings.Join(out, ",")
}

// set changes the knobs named in a list "Loss=0,N=4".
func (k *Knobs) set(list string) error {
	for _, item := range strings.Split(list, ",") {
		if item == "" {
			continue
		}
		name, text, _ := strings.Cut(item, "=")
		f := reflect.ValueOf(k).Elem().FieldByName(name)
		if !f.IsValid() {
			return fmt.Errorf("there is no knob %q", name)
		}
		var err error
		switch f.Kind() {
		case reflect.Int, reflect.Int64:
			var n int64
			n, err = strconv.ParseInt(text, 10, 64)
			f.SetInt(n)
		case reflect.Uint32:
			var n uint64
			n, err = strconv.ParseUint(text, 10, 32)
			f.SetUint(n)
		case reflect.Float64:
			var x float64
			x, err = strconv.ParseFloat(text, 64)
			f.SetFloat(x)
		case reflect.Bool:
			var b bool
			b, err = strconv.ParseBool(text)
			f.SetBool(b)
		case reflect.String:
			f.SetString(text)
		}
		if err != nil {
			return fmt.Errorf("knob %s: %w", name, err)
		}
	}
	return nil
}

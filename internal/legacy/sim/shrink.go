package sim

import (
	"errors"
	"fmt"
	"strings"
)

// shrink looks for a smaller world that breaks the same invariant: it turns off
// one fault after another and makes the rest smaller, as long as that helps,
// but at most so many worlds. It returns the knobs that differ from those of the seed.
func shrink(seed uint64, list string, failure error, most int) (smallest string, tried int) {
	var want *Violation
	if !errors.As(failure, &want) {
		return list, 0
	}
	best, err := knobsOf(seed, list)
	if err != nil {
		return list, 0
	}
	base := ""
	for _, kind := range []string{"Small=true", "Epochs=true"} {
		if strings.Contains(list, kind) {
			base += kind + ","
		}
	}
	drawn, _ := knobsOf(seed, base)
	differ := func(k Knobs) string { return strings.Trim(base+k.from(drawn), ",") }
	for progress := true; progress && tried < most; {
		progress = false
		for _, change := range smaller(best) {
			next := best
			if err := next.set(change); err != nil {
				panic(err) // the changes are spelled right
			}
			if next == best || !next.Epochs && next.T > next.N-next.faulty() {
				continue
			}
			tried++
			var got *Violation
			if errors.As(Run(seed, Options{Knobs: differ(next)}).Err, &got) && got.Invariant == want.Invariant {
				best, progress = next, true
			}
		}
	}
	return differ(best), tried
}

// smaller lists changes that make a world simpler, the greatest first.
func smaller(k Knobs) (changes []string) {
	change := func(format string, args ...any) { changes = append(changes, fmt.Sprintf(format, args...)) }
	if kinds := k.kinds(); len(kinds) > 0 {
		change("Adversaries=,Early=false,Conspire=false,Adaptive=false")
		for i := range kinds {
			change("Adversaries=%s", strings.Join(append(append([]string{}, kinds[:i]...), kinds[i+1:]...), "+"))
		}
	}
	if k.Epochs {
		for _, off := range []string{"Joins=0", "Leaves=0", "Mutes=0", "Renews=0", "Storm=0", "Intruders=0", "Absent=0", "Founding=false", "N=4", "N=5"} {
			change("%s", off)
		}
	}
	for _, n := range []int{1, 4, 7} {
		if n < k.N && !k.Epochs {
			change("N=%d,T=%d", n, min(2*n/3+1, n-k.faulty()))
		}
	}
	for _, off := range []string{
		"Pool=0", "Graph=", "CrashRate=0,Crashes=0", "Cuts=0", "Loss=0", "Dup=0", "Swap=0", "Late=false", "Forget=0,Unsynced=0,Restored=0",
		"Reorgs=0", "DeepReorgs=0", "DoubleSpends=0", "Mistakes=0", "Price=1", "Keys=1", "Lists=1", "Fundings=2",
		"Jitter=0", "Latency=1", "Detect=10", "Batch=0", "JobTime=0", "NodeLag=10", "Confirmations=1", "Conspire=false", "Adaptive=false",
		"Early=false", "Downtime=10", "BlockTime=10000", "Silence=60000",
	} {
		change("%s", off)
	}
	if k.FaultTime > 15_000 {
		change("FaultTime=%d", k.FaultTime/2)
	}
	if k.Crashes > 1 {
		change("Crashes=%d", k.Crashes/2)
	}
	if k.Cuts > 1 {
		change("Cuts=1")
	}
	if k.Pool > 1 {
		change("Pool=1")
	}
	if k.Reorgs > 1 {
		change("Reorgs=1")
	}
	return changes
}

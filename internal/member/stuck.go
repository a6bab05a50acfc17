package member

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// A wait is stuck if it has named the same member in all samples for stuckAfter. Times are in milliseconds.
const (
	sampleEvery protocols.Time = 20_000
	stuckAfter  protocols.Time = 60_000
)

// A Debt is a step that a member owes.
type Debt struct {
	Reason string
	Member module.MemberID
	Height bitcoin.Height // the state's tip if the step is the next block, so that each block counts as progress
	Task   module.Hash    // the signing task if the step is a signature, for the same reason
	slot   uint64         // the open slot if the step is to vote again, for the same reason
}

// A debtWatch tells work that is stuck from work in progress (R10). It only changes the status. Only sample writes it.
type debtWatch struct {
	since map[Debt]protocols.Time // the debts of the last sample, and when each was first seen
	next  protocols.Time          // when the next sample is due
}

// sample notes the present debts if that is due. The loop calls it, so the first report of the day knows their age.
func (w *debtWatch) sample(t Turn) {
	if t.Now < w.next {
		return
	}
	since := make(map[Debt]protocols.Time)
	for _, d := range t.debts(t.waits()) {
		if since[d] = w.since[d]; since[d] == 0 {
			since[d] = t.Now
		}
	}
	w.since, w.next = since, t.Now+sampleEvery
}

// stuck returns the value of Report.Stuck.
func (w *debtWatch) stuck(t Turn, waits []Wait) map[string][]module.MemberID {
	stuck := make(map[string][]module.MemberID)
	for _, d := range t.debts(waits) {
		if since, ok := w.since[d]; ok && t.Now-since >= stuckAfter {
			stuck[d.Reason] = append(stuck[d.Reason], d.Member)
		}
	}
	return stuck
}

// debts returns who owes what in the work that the log has decided. Requests to sign create no debts, because honest
// members may refuse them, and their proposer could then have those members blamed.
func (t Turn) debts(waits []Wait) (debts []Debt) {
	for _, w := range waits {
		d, members := Debt{Reason: w.Reason}, w.Members
		switch w.Reason {
		case replica.WaitVoting:
			if _, isHalted := findWait(waits, replica.WaitQuorum); !isHalted {
				d.slot, members = t.Replica.Slot(), []module.MemberID{t.Self}
			}
		case keys.WaitGeneration, keys.WaitEchoes, keys.WaitDealings, keys.WaitAcks, keys.WaitTranscript:
			if len(members) == 0 {
				members = t.Replica.MissingVoters(keys.Name)
			}
		default:
			continue
		}
		for _, d.Member = range members {
			debts = append(debts, d)
		}
	}
	return slices.Concat(debts, t.SigningDebts(keys.WaitKeyProof, keys.Name), t.ext.Debts(t, waits))
}

// SigningDebts returns the debts in the signing tasks of a module.
func (v view) SigningDebts(reason, moduleName string) (debts []Debt) {
	for task, members := range v.MissingSigners(moduleName) {
		for _, member := range members {
			debts = append(debts, Debt{Reason: reason, Member: member, Task: task})
		}
	}
	return debts
}

package signer

import "testing"

// TestRecoveryFromLostQuietMessages checks rule signer-4. The proposer learns of an approval, and every member
// eventually forgets the signed request, no matter what happens after its quiet end message is lost.
func TestRecoveryFromLostQuietMessages(t *testing.T) {
	events := map[string]func(proposer, approver *node){
		"nothing":               func(_, _ *node) {},
		"the proposer restarts": func(proposer, _ *node) { proposer.restart() },
		"the approver restarts": func(_, approver *node) { approver.restart() },
	}
	for name, afterEnd := range events {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4, 4)
			c.losesQuiet = true
			proposer, approver, late := c.nodes[0], c.nodes[1], c.nodes[2]
			setValidators(hang, c.nodes[2:]...)

			id := proposer.propose(hashRequest("a"))
			c.run(2 * hop)
			if got := proposer.reactor.byID[id].own.verdicts[approver.id].Vote; got != 0 {
				t.Errorf("the proposer has the vote %v before a reminder is due", got)
			}

			c.run(firstReminder)
			if got := proposer.reactor.byID[id].own.verdicts[approver.id].Vote; got != Approve {
				t.Errorf("the proposer has the vote %v, want an approval", got)
			}

			late.do(late.reactor.Verdict(late, late.hanging[0], Verdict{Vote: Approve}))
			c.run(4 * hop)
			proposer.wantState(id, Signed)
			approver.wantState(id, Open)

			afterEnd(proposer, approver)
			c.run(2 * firstReminder)
			for _, n := range c.nodes[1:] {
				n.wantUnknown(id)
			}
		})
	}
}

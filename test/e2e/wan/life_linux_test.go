package wan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// measureLife takes a newly created federation through a signature, a payout and a replacement, printing a table row
// after each step. Costs are averaged over the members that stay.
func (f *federation) measureLife() {
	n := len(f.Members)
	staying := slices.Clone(f.Members[:n-1])
	old := f.Members[n-1]

	fmt.Printf("\n| %d daemons | time | sent per member | CPU time per member | peak memory per member |\n", n)
	fmt.Println("|---|--:|--:|--:|--:|")
	began := f.started
	var sentBefore, usedBefore float64
	report := func(step string) {
		var sent, used, peak float64
		for _, m := range staying {
			sent += float64(f.lab.Sent(m.Name)) / float64(n-1)
			used += m.CPUTime().Seconds() / float64(n-1)
			peak += float64(m.Memory("VmHWM")) / float64(n-1)
		}
		fmt.Printf("| %s | %.1f s | %.0f kB | %.2f s | %.0f MB |\n",
			step, time.Since(began).Seconds(), (sent-sentBefore)/1e3, used-usedBefore, peak/1e6)
		began = time.Now()
		sentBefore = sent
		usedBefore = used
	}

	report("start one at a time, connect and create the federation")

	f.newKey(false)
	report("vote for a key and generate it")

	for range 10 {
		f.sign()
	}
	report("sign ten messages, one at a time")

	f.Fund(1)
	report("follow 101 blocks")

	f.Pay("payout")
	report("approve, sign and confirm a payout")

	f.replace(old)
	f.sign()
	report("replace a member and sign again")

	began = f.started
	sentBefore = 0
	usedBefore = 0
	report("all steps")
}

// replace returns once every member sees that a new member has replaced an old one, and the old one is shut down. The
// new member makes the next signing request.
func (f *federation) replace(old *daemons.Member) {
	f.T.Helper()
	m := f.enroll(joiner)
	m.Run("join", strings.TrimSpace(f.Members[0].Run("member", "invite")))
	admit := &pb.Proposal_AdmitMember{
		Card:      strings.TrimSpace(m.Run("admin", "card")),
		Replaces:  "members/" + old.PeerID().String(),
		Committee: 1,
	}
	b := f.open(&pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admit}})[0]
	m.Start()
	must.Do(f.T, vote(f.context(), b.last, b.proposal))

	f.Members = slices.DeleteFunc(f.Members, func(other *daemons.Member) bool { return other == old })
	f.Members = slices.Insert(f.Members, (f.serial+1)%f.threshold, m)
	isJoiner := func(ref *pb.MemberRef) bool { return ref.DisplayName == joiner }
	for _, m := range f.Members {
		f.poll(m.Name+" has the new committee", func(ctx context.Context) (bool, error) {
			status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
			if slices.ContainsFunc(status.GetCommittee().GetMembers(), isJoiner) {
				return true, nil
			}
			f.rest() // polling often would add to the load
			return false, errors.Join(err, fmt.Errorf("waiting for %v", status.GetWaits()))
		})
	}
	old.Kill()
}

package e2e

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestSparesReplaceAllFoundersUnattended checks rule membership-11 with a death and four leaves. After the admissions,
// the operators don't vote on members or payouts: one member proposes the payouts, and the validators approve them.
func TestSparesReplaceAllFoundersUnattended(t *testing.T) {
	level.Need(t, level.Long)
	t.Parallel()
	h := createHubs(t, "abcde", "wxyz", map[string]string{"member_timeout": `"30s"`, "policy.validator_spends": "true"})
	h.front = h.nodes['e']
	h.newKey("first")
	for _, name := range "wxyz" {
		h.admitSpare(name)
	}
	h.Members = h.Members[4:] // only e
	h.workUntil("the spares are ready", func() bool { return h.readySpares() == 4 })

	h.nodes['a'].Kill()
	h.awaitSuccessor('a')
	h.newKey("after-a-death")

	h.nodes['b'].Run("member", "leave", "--yes")
	h.awaitSeats(strings.ReplaceAll(h.seated, "b", "")) // Four members don't need a spare.
	h.workUntil("three spares still wait", func() bool { return h.readySpares() == 3 })

	for _, leaver := range "cd" {
		h.nodes[leaver].Run("member", "leave", "--yes")
		h.awaitSuccessor(leaver)
	}

	// The clients switch to a former spare, so that the last founder can leave too.
	h.front = h.nodes[rune(h.seated[1])]
	h.Members = []*daemons.Member{h.front}
	h.nodes['e'].Run("member", "leave", "--yes")
	h.awaitSuccessor('e')
	h.newKey("after-the-founders")
	h.work()

	if c := h.status(h.front).Committee; h.seated != "wxyz" || c.Number != 6 {
		t.Errorf("committee %d is %s, want wxyz as committee 6", c.Number, h.seated)
	}
	h.mineUntilSettled()
	h.WantPaidOnce(h.payouts...)
	h.auditBonds()
}

func (h *hubs) admitSpare(name rune) {
	spare := h.nodes[name]
	spare.Run("join", strings.TrimSpace(h.front.Run("member", "invite")))
	spare.Start()
	for _, m := range h.Members {
		m.Run("member", "admit", "--spare", "--yes", spare.Card().String())
	}
	h.deposit(name)
}

func (h *hubs) readySpares() int {
	list, err := h.front.API.ListMembers(h.T.Context(), new(pb.ListMembersRequest))
	h.check("list the members", err)
	return xslices.Count(list.Members, func(m *pb.Member) bool { return m.Spare && !m.SpareNotReady })
}

// awaitSuccessor keeps working until any spare has taken a member's seat.
func (h *hubs) awaitSuccessor(lost rune) {
	var next string
	h.workUntil(string(lost)+" is replaced", func() bool {
		next = letters(h.status(h.front).Committee.Members)
		return !strings.ContainsRune(next, lost)
	})
	if len(next) != len(h.seated) {
		h.T.Fatalf("%s succeeded %s, want one spare in place of %c", next, h.seated, lost)
	}
	h.awaitSeats(next)
}

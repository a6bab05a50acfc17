package server

import (
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestNoticeCommandsAvoidAmbiguousNames(t *testing.T) {
	id := new(membership.Card).NodeID()
	peerID := peer.ID(id).String()
	for name, want := range map[string]string{"dave-2": "dave-2", "reused": peerID} {
		names := map[module.MemberID]string{id: name, "former": "reused"}
		conv := converter{Roster: rpc.Roster{Names: names}, funds: noFunds{}}
		got := conv.notice(membership.Notice{Member: &membership.Card{Name: name}}, nil).Steps[1].Command
		want = "frostfed member admit CARD --replace " + want
		if got != want {
			t.Errorf("command for %q = %q, want %q", name, got, want)
		}
	}
}

func TestNoticeOmitsImpossibleReplacement(t *testing.T) {
	names := map[module.MemberID]string{new(membership.Card).NodeID(): "dave"}
	conv := converter{Roster: rpc.Roster{Names: names, Staying: make([]module.MemberID, 4)}, funds: noFunds{}}
	steps := conv.notice(membership.Notice{Member: &membership.Card{Name: "dave"}, Irreplaceable: true}, nil).Steps
	if len(steps) != 1 || steps[0].Command != "frostfed member remove dave --weaken" {
		t.Errorf("steps = %v, want only the removal", steps)
	}
}

func TestNoticeOmitsRemovalThatAnotherWouldVoid(t *testing.T) {
	conv := converter{Roster: rpc.Roster{Staying: make([]module.MemberID, 7)}, funds: noFunds{}}
	n := conv.notice(membership.Notice{Member: new(membership.Card), RemoveAfter: &membership.Card{Name: "dave"}}, nil)
	if strings.Contains(n.String(), "member remove") || !strings.Contains(n.Text, "decide about dave first") {
		t.Errorf("notice = %v, want the removal postponed", n)
	}
}

// TestNoticeOmitsStepsWithoutEnoughDealers checks rule membership-9: a notice doesn't contradict the diagnosis.
func TestNoticeOmitsStepsWithoutEnoughDealers(t *testing.T) {
	dave := new(membership.Card)
	conv := converter{Roster: rpc.Roster{Names: map[module.MemberID]string{dave.NodeID(): "dave"}}, funds: noFunds{}}
	var report member.Report
	report.Role = member.RoleMember
	report.Notices = []membership.Notice{{Member: dave}}
	report.Waits = []member.Wait{{Wait: module.Wait{Reason: membership.WaitReconfiguration}}}

	report.MissingDealings = keys.MissingDealings{Count: 1, Dealers: []module.MemberID{"erin"}}
	if n := conv.notices(report)[0]; len(n.Steps) == 0 {
		t.Errorf("with enough dealers, notice = %v, want steps", n)
	}

	report.MissingDealings.Dealers = nil
	if n := conv.notices(report)[0]; len(n.Steps) > 0 || !strings.Contains(n.Text, "too few members can reshare") {
		t.Errorf("without enough dealers, notice = %v, want an explanation instead of steps", n)
	}
}

func TestPreviewWarnsIfANewMemberReusesAnAddress(t *testing.T) {
	addrs := []string{"/dns4/example.org/tcp/9470"}
	old := &membership.Card{Name: "dave", Addrs: addrs}
	joiner := &membership.Card{Name: "erin", Addrs: addrs}
	cases := []struct {
		after []*membership.Card
		warns bool
	}{
		{after: []*membership.Card{old, joiner}, warns: true},
		{after: []*membership.Card{joiner}, warns: false},
	}
	for _, c := range cases {
		var p member.Preview
		p.Admit = joiner
		p.Before = []*membership.Card{old}
		p.After = c.after

		got := strings.Join(converter{funds: noFunds{}}.membersPreview(&p).Warnings, " ")
		if strings.Contains(got, "same address") != c.warns {
			t.Errorf("warnings = %q, want one about the address: %t", got, c.warns)
		}
	}
}

func TestNoticeSaysWhatTheSparesWillDo(t *testing.T) {
	card := &membership.Card{Name: "erin"}
	spare := membership.Node{Card: card, Spare: true, SpareSerial: 1}
	promoted := membership.Node{Card: card, SpareSerial: 1}
	const invite = "frostfed member invite"
	promote := "frostfed member admit " + card.String() + " --replace dave"
	cases := map[string]struct {
		pendingMember   member.Peer
		ending, command string
	}{
		"a new member":     {member.Peer{Node: membership.Node{Card: card}}, warnMayBeAttacked, invite},
		"a ready spare":    {member.Peer{Node: spare}, "member_timeout. Ready spares: erin.", promote},
		"an unfit spare":   {member.Peer{Node: spare, SpareNotReady: true}, "No spare is ready.", invite},
		"a promoted spare": {member.Peer{Node: promoted}, warnMayBeAttacked, promote},
	}
	dave := new(membership.Card)
	conv := converter{Roster: rpc.Roster{Names: map[module.MemberID]string{dave.NodeID(): "dave"}}, funds: noFunds{}}

	for name, c := range cases {
		notice := membership.Notice{Member: dave}
		if c.command == promote {
			notice.Spare = card
		}
		n := conv.notice(notice, []member.Peer{c.pendingMember})
		if !strings.HasSuffix(n.Text, c.ending) {
			t.Errorf("with %s the notice is %q, want the ending %q", name, n.Text, c.ending)
		}
		if got := n.Steps[0].Command; got != c.command {
			t.Errorf("with %s the first command is %q, want %q", name, got, c.command)
		}
	}
}

package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
)

// A disturbance starts and ends within one call to happen. All members are running before and after the call.
type disturbance struct {
	name   string
	happen func()
}

func (s *soak) disturbances() []disturbance {
	return []disturbance{
		{"kill one member", func() { s.crash(s.choose(1)) }},
		{"kill all members", func() { s.crash(s.Members) }},
		{"freeze one member", s.freeze},
		{"restore an old copy", s.restoreCopy},
		{"restore a backup", s.restoreBackup},
		{"partition", s.partition},
		{"fee spike", s.spike},
		{"reorganization", func() { s.check("reorganize", s.market.reorganize(s.t.Context(), 1+s.random.IntN(3))) }},
		{"membership change", s.changeMembers},
	}
}

// choose returns n members at random.
func (s *soak) choose(n int) []*daemons.Member {
	return xslices.Map(s.random.Perm(len(s.Members))[:n], func(i int) *daemons.Member { return s.Members[i] })
}

// last lets a disturbance last for up to four blocks, so that it can start and end at any step of a payment.
func (s *soak) last() {
	repeat.Pause(s.t.Context(), time.Duration(s.random.Int64N(int64(4*blockInterval))))
}

func (s *soak) crash(members []*daemons.Member) {
	s.last()
	for _, m := range members {
		m.Kill()
	}
	s.last()
	for _, m := range members {
		m.Start()
	}
}

// freeze stops a process without closing its connections, as a hung disk or an unplugged cable would.
func (s *soak) freeze() {
	process := s.choose(1)[0].Process.Cmd.Process
	s.check("freeze", process.Signal(syscall.SIGSTOP))
	s.last()
	s.check("thaw", process.Signal(syscall.SIGCONT))
}

// restoreCopy rolls back a member's directory, so that it forgets votes it has cast.
func (s *soak) restoreCopy() {
	m := s.choose(1)[0]
	m.Kill()
	s.check("copy the directory", exec.Command("cp", "-Rp", m.Dir, m.Dir+".copy").Run())
	m.Start()
	s.awaitProgress()
	m.Kill()
	s.check("put the copy back", errors.Join(os.RemoveAll(m.Dir), os.Rename(m.Dir+".copy", m.Dir)))
	m.Rejoin(s.Running()[0])
	m.Start()
	m.Resume()
}

// restoreBackup deletes a member's directory and restores it from a backup, which doesn't include the database.
func (s *soak) restoreBackup() {
	m := s.choose(1)[0]
	backup := m.Dir + ".backup"
	if _, err := os.Stat(backup); err != nil { // The backup is only made once, so it gets older over time.
		m.Run("backup", "create", backup)
	}
	m.Kill()
	s.check("delete the directory", os.RemoveAll(m.Dir))
	m.Run("backup", "restore", backup)
	m.Rejoin(s.Running()[0])
	m.Start()
	m.Resume()
}

// partition splits the members into two groups. The larger one may or may not have a quorum. A member applies its
// neighbor list at startup, so only the smaller group is restarted.
func (s *soak) partition() {
	group := s.choose(1 + s.random.IntN(len(s.Members)/2))
	ids := xslices.Map(group, func(m *daemons.Member) string { return m.PeerID().String() })
	setNeighbors := func(list []string) {
		for _, m := range group {
			m.Kill()
			m.SetNeighbors(list)
			m.Start()
		}
	}
	setNeighbors(ids)
	s.last()
	s.last()
	setNeighbors(nil)
}

// spike makes in-flight payments too cheap to be mined until the members bump their fees.
func (s *soak) spike() {
	s.market.price.Store(spikeRate)
	s.awaitProgress()
	s.last()
	s.last()
	s.market.price.Store(baselineRate)
}

// changeMembers admits a sixth member or removes one of six, and kills a member during the change.
func (s *soak) changeMembers() {
	voters := s.Members
	var command []string
	if len(s.Members) == founders {
		joiner := s.create()
		joiner.Run("join", strings.TrimSpace(voters[0].Run("member", "invite")))
		joiner.Start()
		card := joiner.Dir + ".card"
		s.check("write the card", os.WriteFile(card, []byte(joiner.Run("admin", "card")), 0o600))
		s.setMembers(append(slices.Clone(voters), joiner))
		command = []string{"member", "admit", "-y", card}
	} else {
		leaver := s.choose(1)[0]
		leaver.Kill()
		voters = s.Running()
		s.setMembers(voters)
		command = []string{"member", "remove", "-y", "--weaken", leaver.Name}
	}
	for _, m := range voters[:4] { // 4 is the threshold for both five and six members
		m.Run(command...)
	}
	victim := s.choose(1)[0]
	victim.Kill()
	victim.Start()
	s.Await("the new committee has taken over", func(ctx context.Context, m *daemons.Member) error {
		list, err := m.API.ListMembers(ctx, new(pb.ListMembersRequest))
		isPending := func(member *pb.Member) bool { return member.Role != pb.Role_ROLE_MEMBER }
		if got := len(slices.DeleteFunc(list.GetMembers(), isPending)); err == nil && got != len(s.Members) {
			err = fmt.Errorf("got %d members, want %d", got, len(s.Members))
		}
		return err
	})
}

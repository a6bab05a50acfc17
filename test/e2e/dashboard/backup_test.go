package dashboard

import (
	"os"
	"path/filepath"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
)

func TestBackupStatus(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.cluster.Fund(1_000_000)
	p.check("remove the backup record", os.Remove(filepath.Join(p.cluster.Config("alice").Dir, "backup.txt")))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("This node holds keys and has no recorded backup", "frostfed backup create", "none recorded")
	p.WantNoText("Healthy.")
	p.CheckLayout("no-backup")

	p.backUp("alice")
	p.AwaitText("Healthy.", "Last backup")
	p.WantNoText("none recorded", "has changed since this backup")

	p.cluster.EnsureKey("orders")
	p.AwaitText("The recovery file has changed since this backup")
	p.CheckLayout("backup")
}

func TestPendingVoteComesBeforeReminders(t *testing.T) {
	p := newPage(t)
	rotate := &pb.Proposal_RotateShares_{RotateShares: &pb.Proposal_RotateShares{Committee: 1}}
	p.propose("bob", &pb.Proposal{Change: rotate})
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.", "1 proposal waiting for you.")

	const vote, card = "1 proposal waiting for you.", "Rotate all key shares"
	tests := []struct {
		kinds []string // of the warnings, each of which has its kind as its cause
		want  []string // the first headings on the page
	}{
		{[]string{"member_away"}, []string{"Member_away.", card}},
		{[]string{"member_away", "paused", "no_backup"}, []string{"Member_away.", "Paused.", card, "No_backup."}},
		{[]string{"recovery_copy", "token_expiry"}, []string{vote, card, "Recovery_copy.", "Token_expiry."}},
		{[]string{"no_backup"}, []string{vote, card, "No_backup."}},
	}
	for _, test := range tests {
		status := new(pb.Status)
		for _, kind := range test.kinds {
			warning := &pb.Diagnosis{Level: pb.Diagnosis_LEVEL_WARNING, Kind: kind, Cause: kind, Action: "act"}
			warning.Reminder = kind != "member_away" && kind != "paused"
			status.Diagnoses = append(status.Diagnoses, warning)
		}
		p.overlay("GetStatus", status)
		p.awaitHeadings(test.want...)
	}
	p.CheckLayout("vote-and-reminder")
}

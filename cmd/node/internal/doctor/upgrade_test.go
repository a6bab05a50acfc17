package doctor

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/protocols/replica"
)

func TestUpgradeCheckWarnsWhenActiveVersionsCanChange(t *testing.T) {
	active := []replica.ModuleVersion{{Name: replica.Name, Version: 1}}
	daemon := func(newest int64) *pb.Status {
		return &pb.Status{Modules: []*pb.ModuleVersion{{Module: replica.Name, Current: 1, Oldest: 1, Newest: newest}}}
	}

	tests := []struct {
		name       string
		status     *pb.Status
		isRestored bool
		want       Verdict
	}{
		{name: "the same release", status: daemon(1), want: OK},
		{name: "going back from an announced version", status: daemon(2), want: Warning},
		{name: "no daemon", want: Warning},
		{name: "restored", isRestored: true, want: Skipped},
	}
	for _, test := range tests {
		checks := rateVersions(active, test.status, test.isRestored)
		if got := checks[len(checks)-1]; got.Verdict != test.want {
			t.Errorf("%s: the check = %+v, want the verdict %v", test.name, got, test.want)
		}
	}
}

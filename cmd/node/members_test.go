package main

import (
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
)

// Operators see who has to wait until it leaves, and why.
func TestPrintProposals(t *testing.T) {
	var out strings.Builder
	printProposals(&out, []*v1.Proposal{
		{Id: "4f1c2ab8", Kind: "leave", About: &v1.Member{Name: "carol"}, Enough: true, Needed: 4, NextT: 3, NextN: 4},
		{Id: "91c7d2e0", Kind: "leave", About: &v1.Member{Name: "dave"}, Enough: true, Needed: 4, NextT: 3, NextN: 4, Waits: "no more members may go at once"},
	})
	if _, notes, _ := strings.Cut(out.String(), "\n\n"); notes != "dave goes with a later transition: no more members may go at once\n" {
		t.Errorf("%s", out.String())
	}
}

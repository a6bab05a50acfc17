package e2e

import (
	"regexp"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
)

// scan follows the guide's commands for a scan with only one part, which leave the node connected.
func (g *guide) scan(file string) {
	g.t.Helper()
	g.follow("^cp .* " + file)
	g.follow("scantxoutset .* " + file)
}

// scanInParts follows the guide's section "Scan in parts" for the funds and the bonds, with a small part size
// (rescue-8). It doesn't broadcast anything, but mines two blocks.
func (d *drill) scanInParts() {
	targets := []struct{ command, prefix, flags string }{
		{"^frostfed rescue", "", " --gap-limit 100"}, // the default would only make the test slower
		{"^frostfed rescue bond", "bond-", ""},
	}

	for _, target := range targets {
		g := d.guide("rescue.md")
		descriptors := g.command(target.command+" descriptors") + target.flags
		scanFile := target.prefix + "scan.json"
		loop := strings.NewReplacer("descriptors.json", target.prefix+"descriptors.json", "scan.json", scanFile).
			Replace(g.command("^while read"))
		plan := "rm -rf rescue-1 bonds-1; " + d.planCommand(g, target.command+" plan") + " --json"
		wantRejected := func(pattern string) {
			if _, err := g.try(plan); err == nil || !regexp.MustCompile(pattern).MatchString(err.Error()) {
				d.t.Errorf("%s: got %v, want an error that matches %q", scanFile, err, pattern)
			}
		}

		g.run(descriptors)
		g.scan(scanFile)
		want := d.plannedTotals(g.run(plan))

		notice := g.run("exec 3>&1; " + descriptors + " --part-size 400 2>&3")
		if !strings.Contains(notice, "SCAN IN PARTS") {
			d.t.Fatalf("%s printed %q, want it to ask for a scan in parts", descriptors, notice)
		}

		// Only the first part is scanned, and it isn't saved with its result.
		g.run("head -n 1 " + target.prefix + "descriptors.json | bitcoin-cli -stdin scantxoutset start > " + scanFile)
		wantRejected("doesn't start with the descriptors")

		g.follow("setnetworkactive false")
		g.run(loop)
		g.follow("setnetworkactive true")
		if got := d.plannedTotals(g.run(plan)); len(got) == 0 || !slices.Equal(got, want) {
			d.t.Errorf("%s: the plans spend %v after a scan in parts, want %v", scanFile, got, want)
		}

		// The first part is scanned again after a new block.
		d.Node.Mine(d.t, 1)
		g.run("awk '/^\\[/ { n++ } n > 1' " + scanFile + " > rest.json")
		g.run("head -n 1 " + target.prefix + "descriptors.json > first.json")
		g.run(strings.Replace(loop, target.prefix+"descriptors.json", "first.json", 1))
		g.run("cat rest.json >> " + scanFile)
		wantRejected("scanned at different blocks")

		// The node is unreachable.
		g.run("RPC_ADDRESS=127.0.0.1:1; " + loop)
		wantRejected(`part 1 of \d+: it has no result`)
	}
}

// plannedTotals returns the sorted amounts that the plans spend, given the JSON output of a plan command.
func (d *drill) plannedTotals(output string) []bitcoin.Sat {
	var planned struct {
		Plans []struct {
			TotalSat bitcoin.Sat `json:",string"`
		}
	}
	d.decode(&planned, output)

	var totals []bitcoin.Sat
	for _, plan := range planned.Plans {
		totals = append(totals, plan.TotalSat)
	}
	slices.Sort(totals)
	return totals
}

package main

import (
	"bytes"
	"encoding/csv"
	"os"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/test/testutil/docblock"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// The options that make lab uses.
var (
	pageReach = GraphOptions{
		Seed: 1, Members: 16, Degrees: []float64{2.5, 3, 4, 5, 6, 7, 8, 10, 12}, Faulty: []int{1, 2, 3, 5}, Runs: 2000,
	}
	pageLinks = GraphOptions{Seed: 1, Members: 16, Degrees: []float64{4, 6, 8}, Faulty: []int{1, 2, 3}, Runs: 10}
	pageSizes = []int{4, 7, 10, 16}
)

// The tables of the page are parts of the CSV files beside it.
func TestPageShowsItsFiles(t *testing.T) {
	for _, test := range []struct {
		block string
		show  []string // values of the first column
	}{
		{"reach", []string{"3", "4", "6", "8", "12"}},
		{"links", []string{"4", "8"}},
		{"cost", []string{"4", "7", "10", "16"}},
	} {
		all := readCSV(t, test.block)
		table := Table{Head: all[0]}
		for _, row := range all[1:] {
			if slices.Contains(test.show, row[0]) {
				table.Rows = append(table.Rows, row)
			}
		}
		docblock.Check(t, page, test.block, table.Markdown(), *update)
	}
}

// The CSV files must match the results of the code. In CI the test recomputes a few rows of each file, and at
// level long all rows.
func TestFilesAreOfThisCode(t *testing.T) {
	level.Need(t, level.CI)
	if !level.AtLeast(level.Long) {
		reach := pageReach
		reach.Degrees, reach.Faulty = reach.Degrees[:1], reach.Faulty[:1]
		compare(t, "reach", Reach(reach, nil).Table())
		links := FalseLinksResult{Rows: []FalseLinksRow{falseLinksRow(pageLinks, 4, 3, claimsToAll)}}
		compare(t, "links", links.Table())
		compare(t, "cost", Cost(1, pageSizes[:1], nil).Table())
		return
	}
	compare(t, "reach", Reach(pageReach, nil).Table())
	compare(t, "links", FalseLinks(pageLinks, nil).Table())
	compare(t, "cost", Cost(1, pageSizes, nil).Table())
}

func readCSV(t *testing.T, name string) [][]string {
	t.Helper()
	body, err := os.ReadFile("../../docs/multi-hop/" + name + ".csv")
	if err != nil {
		t.Fatal(err)
	}
	all, err := csv.NewReader(bytes.NewReader(body)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func compare(t *testing.T, name string, part Table) {
	t.Helper()
	all := readCSV(t, name)
	if level.AtLeast(level.Long) && len(all) != len(part.Rows)+1 {
		t.Errorf("%s.csv has %d lines, want %d; run: make lab", name, len(all), len(part.Rows)+1)
	}
	for _, row := range append([][]string{part.Head}, part.Rows...) {
		if !slices.ContainsFunc(all, func(line []string) bool { return slices.Equal(line, row) }) {
			t.Errorf("%s.csv has no line %q; run: make lab", name, row)
		}
	}
}

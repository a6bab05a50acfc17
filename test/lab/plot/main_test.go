package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// The figures in the docs match the CSV files beside them.
func TestFiguresAreOfTheirTables(t *testing.T) {
	const docs = "../../../docs/multi-hop"
	dir := t.TempDir()
	if err := drawAll(docs, dir); err != nil {
		t.Fatal(err)
	}
	for _, f := range figures {
		want, err := os.ReadFile(filepath.Join(dir, f.file))
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(filepath.Join(docs, f.file))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s does not match %s; run: make lab", f.file, f.csv)
		}
	}
}

func TestPageOnPerformanceShowsItsMeasurements(t *testing.T) {
	const docs = "../../../docs"
	files, err := renderPerformance(docs)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(docs, name)); !bytes.Equal(got, want) {
			t.Errorf("%s does not match the measurements (error %v); run: go run . %s", name, err, docs)
		}
	}
}

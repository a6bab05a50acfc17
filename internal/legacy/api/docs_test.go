package api

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/docblock"
)

var update = flag.Bool("update", false, "write the tables in docs/run/reference.md instead of comparing them")

const reference = "../../../docs/run/reference.md"

// TestReadinessPage compares the readiness checks with the docs.
func TestReadinessPage(t *testing.T) {
	table := "| check | fails if |\n|---|---|\n"
	for _, check := range checks {
		table += fmt.Sprintf("| `%s` | %s |\n", check.name, check.fails)
	}
	docblock.Check(t, reference, "readiness", table, *update)
}

// ruleConstant is how the core and the daemon declare a rule.
var ruleConstant = regexp.MustCompile(`(?m)^\s*(?:const )?\w+ +(?:policy\.)?Rule += "(\w+)"`)

// TestRulesPage compares the rules of refusals with the docs, and wants each rule of the code to be there.
func TestRulesPage(t *testing.T) {
	table := "| rule | means | what to do |\n|---|---|---|\n"
	var known []string
	for _, r := range refusals {
		known = append(known, string(r.rule))
		table += fmt.Sprintf("| `%s` | %s | %s |\n", r.rule, r.means, r.action)
	}
	docblock.Check(t, reference, "rules", table, *update)

	declared := 0
	for _, dir := range []string{"internal/policy", "internal/legacy/federation", "internal/legacy/daemon"} {
		files, err := filepath.Glob(filepath.Join("../../..", dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range ruleConstant.FindAllStringSubmatch(string(source), -1) {
				declared++
				if m[1] != "allowed" && !slices.Contains(known, m[1]) {
					t.Errorf("%s: say in internal/legacy/api/rules.go what %q means, and what to do", strings.TrimPrefix(file, "../../../"), m[1])
				}
			}
		}
	}
	if declared != len(refusals)+1 {
		t.Errorf("the code declares %d rules, internal/legacy/api/rules.go has %d and 'allowed'", declared, len(refusals))
	}
}

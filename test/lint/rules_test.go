package lint

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// ruleHeading matches the start of a rule, and the anchor on the line before it.
	ruleHeading = regexp.MustCompile(`(?m)^(?:<a id="(.*)"></a>\n)?\*\*([a-z]+-\d+)\. `)
	// ruleName matches anything shaped like a rule's name, and the word that marks it as a citation, if there is one.
	ruleName = regexp.MustCompile(`\b((?:spec|[Rr]ules?) \[?)?(([a-z]+)-\d+)\b`)
	// letterLabel matches a rule's number after a letter instead of its page.
	letterLabel = regexp.MustCompile(`\b[A-EGKMPRT-X]\d\d?\b`)
	testComment = regexp.MustCompile(`(?m)^((?://.*\n)+)func Test`)
	// codeProse matches comments, and the label at the start of a test's name or failure message. A single expression
	// would be much slower.
	codeProse = []*regexp.Regexp{
		regexp.MustCompile(`// .*`),
		regexp.MustCompile(`# .*`),
		regexp.MustCompile(`"[\w-]+\d(?::| [a-z])`),
	}
)

// notRules lists the names that match letterLabel but mean something else, by file.
var notRules = map[string][]string{
	"crypto/bip445/session.go": {"R1", "R2"}, // public nonces
	"protocols/module/text.go": {"C0", "C1"}, // control codes
}

// specRules returns the names of the spec's rules. A rule is a paragraph that starts with its name in bold.
func specRules(t *testing.T) (rules []string) {
	t.Helper()
	walk(t, func(page, source string) {
		if !strings.HasPrefix(page, "docs/spec/") {
			return
		}
		for _, m := range ruleHeading.FindAllStringSubmatch(source, -1) {
			rules = append(rules, m[2])
		}
	})
	if len(rules) < 100 {
		t.Fatalf("found %d rules in docs/spec, want at least 100", len(rules))
	}
	return rules
}

// TestRulesAreNamedAfterTheirPages checks that each rule has an anchor and a unique name that leads to its page.
func TestRulesAreNamedAfterTheirPages(t *testing.T) {
	seen := make(map[string]bool)
	walk(t, func(page, source string) {
		if !strings.HasPrefix(page, "docs/spec/") {
			return
		}
		prefix := strings.TrimSuffix(path.Base(page), ".md") + "-"
		for _, m := range ruleHeading.FindAllStringSubmatch(source, -1) {
			id, rule := m[1], m[2]
			if !strings.HasPrefix(rule, prefix) {
				t.Errorf("%s defines %s, want a name that starts with %s", page, rule, prefix)
			}
			if id != rule {
				t.Errorf(`%s needs <a id=%q></a> on the line before that rule`, page, rule)
			}
			if seen[rule] {
				t.Errorf("%s defines %s again", page, rule)
			}
			seen[rule] = true
		}
	})
}

// TestEveryRuleIsCitedByATest ties the spec to the tests. A test cites a rule by naming it in its doc comment.
func TestEveryRuleIsCitedByATest(t *testing.T) {
	cited := make(map[string]bool)
	walk(t, func(file, source string) {
		if !strings.HasSuffix(file, "_test.go") {
			return
		}
		for _, comment := range testComment.FindAllString(source, -1) {
			if !strings.Contains(comment, " rule") {
				continue
			}
			for _, m := range ruleName.FindAllStringSubmatch(comment, -1) {
				cited[m[2]] = true
			}
		}
	})

	for _, rule := range specRules(t) {
		if !cited[rule] {
			t.Errorf("no test cites rule %s", rule)
		}
	}
}

// TestCitedRulesExist checks the citations in the docs, comments, models and test messages.
func TestCitedRulesExist(t *testing.T) {
	rules := specRules(t)
	walk(t, func(file, source string) {
		if file == "test/lint/rules_test.go" {
			return
		}
		for _, problem := range badCitations(file, source, rules) {
			t.Errorf("%s: %s", file, problem)
		}
	})
}

// badCitations describes each citation in a file that doesn't name one of the rules.
func badCitations(file, source string, rules []string) (problems []string) {
	if !slices.Contains([]string{".md", ".pml", ".py"}, path.Ext(file)) {
		var prose []string
		for _, pattern := range codeProse {
			prose = append(prose, pattern.FindAllString(source, -1)...)
		}
		source = flat(strings.Join(prose, "\n"))
	}

	for _, m := range ruleName.FindAllStringSubmatch(source, -1) {
		isMarked, name, page := m[1] != "", m[2], m[3]
		hasRules := slices.Contains(rules, page+"-1")
		if (isMarked || hasRules) && !slices.Contains(rules, name) {
			problems = append(problems, "the spec has no rule "+name)
		}
	}
	for _, label := range letterLabel.FindAllString(source, -1) {
		if !slices.Contains(notRules[file], label) {
			problems = append(problems,
				fmt.Sprintf("cite %s by its page, as in signer-14; if it isn't a rule, add it to notRules", label))
		}
	}
	return problems
}

func TestBadCitationsAreFound(t *testing.T) {
	rules := []string{"signer-1", "signer-2"}
	cases := []struct {
		file, source string
		want         int
	}{
		{"a.go", "// Once (spec signer-1, signer-2).", 0},
		{"a.go", "// Once (spec signer-3, signer-1, signer-2).", 1},
		{"a.go", "// Once (spec signer-1, signer-3, signer-2).", 1},
		{"a.go", "// Once (spec signer-1 to\n// signer-3).", 1},
		{"a.go", "// Once (spec\n// singer-1).", 1},
		{"a.go", "x := 1 // spec G1", 1},
		{"a.go", `w.failf("G1: signed twice")`, 1},
		{"a.go", `w.failf("signer-3: signed twice")`, 1},
		{"a.go", `R1, name := V4, "signer-3" // P2TR, G, sha-256 and S1`, 0},
		{"a.md", "| attack | G1, [signer-2](signer.md#signer-2), G2 |", 2},
		{"a.md", "**G3. A new rule.**", 1},
		{"a.md", "as in signer-20", 1},
		{"a.pml", "/* G1 */", 1},
		{"a.yml", "# spec G1", 1},
		{"protocols/module/text.go", "// C1 and M7", 1},
	}
	for _, c := range cases {
		if got := badCitations(c.file, c.source, rules); len(got) != c.want {
			t.Errorf("badCitations(%s, %q) = %q, want %d problems", c.file, c.source, got, c.want)
		}
	}
}

package diagnosis

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var namedSection = regexp.MustCompile(`'([^']+)' in (docs/\S+\.md)`)

// procedureOf returns the guide section that a remedy refers to, including its heading, or "" if it doesn't refer to
// one.
func procedureOf(t *testing.T, r remedy) string {
	t.Helper()
	match := namedSection.FindStringSubmatch(r.action)
	if match == nil {
		return ""
	}
	heading, path := match[1], match[2]

	page, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "# "+heading+"\n")
	if !found {
		t.Errorf("%s refers to section %q, which is missing from %s", r.kind(), heading, path)
	}
	section, _, _ := strings.Cut(rest, "\n##")
	return heading + section
}

func TestRemediesNameRealSections(t *testing.T) {
	for _, r := range slices.Concat(theftRemedies, remedies) {
		procedureOf(t, r)
	}
}

// TestEachTheftLeadsToTheRescue checks rule wallet-10.
func TestEachTheftLeadsToTheRescue(t *testing.T) {
	for _, theft := range theftRemedies {
		procedure := procedureOf(t, theft)
		isRescue := strings.HasPrefix(procedure, "If the keys are stolen")
		if !isRescue && !strings.Contains(procedure, "rescue.md#if-the-keys-are-stolen") {
			t.Errorf("the advice %q does not lead to the rescue", theft.action)
		}
	}
}

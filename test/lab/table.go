package lab

import (
	"fmt"
	"strings"
)

// Table is a result in rows and columns.
type Table struct {
	Head []string
	Rows [][]string
}

// Markdown formats the table for the docs.
func (t Table) Markdown() string {
	var b strings.Builder
	line := func(cells []string) { fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	line(t.Head)
	rule := make([]string, len(t.Head))
	for i := range rule {
		rule[i] = "---"
	}
	line(rule)
	for _, row := range t.Rows {
		line(row)
	}
	return b.String()
}

package lint

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// literals returns the sorted, distinct values of the constants under some directories whose names have a prefix.
func literals(t *testing.T, prefix, dirs string) (values []string) {
	sources(t, func(dir string, _ *token.FileSet, file *ast.File) {
		if !isBelow(dir, strings.Fields(dirs)) {
			return
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 || !strings.HasPrefix(spec.Names[0].Name, prefix) {
				continue
			}
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
				values = append(values, literal.Value)
			}
		}
	})
	slices.Sort(values)
	return slices.Compact(values)
}

// Package funds repeats the modules' strings so that they appear in its documentation.
func TestFundsHasAConstantForEachStringOfTheModules(t *testing.T) {
	// An account is named after its module.
	accounts := literals(t, "Name", fundsModules("treasury bonds")+" internal/funds/pool/poolstate")

	for prefix, want := range map[string][]string{
		"Spend":        literals(t, "Kind", fundsModules("policy")),
		"Entry":        literals(t, "Kind", "internal/funds/modules internal/funds/pool/poolstate"),
		"Account":      accounts,
		"Cancellation": literals(t, "Cancellation", fundsModules("wallet")),
	} {
		if got := literals(t, prefix, "funds"); len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("the constants funds.%s... are %v, want %v", prefix, got, want)
		}
	}
}

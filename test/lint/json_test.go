package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestCommandsFollowTheJSONConventions checks the CLI's own result types against docs/operations/commands.md. API
// messages follow the same rules automatically.
func TestCommandsFollowTheJSONConventions(t *testing.T) {
	// These packages speak other protocols: with validators and with pool nodes.
	exempt := []string{"cmd/node/internal/hooks", "cmd/node/internal/sharelog"}
	lowerCamelCase := regexp.MustCompile(`^[a-z][A-Za-z0-9]*$`)
	has64Bits := regexp.MustCompile(`\b(u?int64|bitcoin\.(Sat|SatPerKWU|Weight)|time\.Duration)$`)

	sources(t, func(dir string, set *token.FileSet, file *ast.File) {
		if !isBelow(dir, []string{"cmd"}) || isBelow(dir, exempt) {
			return
		}
		for node := range ast.Preorder(file) {
			field, ok := node.(*ast.Field)
			if !ok || field.Tag == nil {
				continue
			}
			tag, ok := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Lookup("json")
			if !ok || tag == "-" {
				continue
			}

			options := strings.Split(tag, ",")
			kind := types.ExprString(field.Type)
			isList := strings.HasPrefix(kind, "[")
			isOptional := kind == "string" || strings.HasPrefix(kind, "*")
			where := set.Position(field.Pos())
			if !lowerCamelCase.MatchString(options[0]) {
				t.Errorf("%v: the name %q isn't in lowerCamelCase", where, options[0])
			}
			if has64Bits.MatchString(kind) && (isList || !slices.Contains(options[1:], "string")) {
				t.Errorf("%v: %s has 64 bits, so it must be encoded as a string", where, options[0])
			}
			if !isOptional && slices.Contains(options[1:], "omitempty") {
				t.Errorf("%v: %s must be included even if it's zero or empty", where, options[0])
			}
		}
	})
}

// Package tomlkeys limits the number of keys in a TOML file, because decoding takes quadratic time in that number.
package tomlkeys

import (
	"fmt"

	"github.com/pelletier/go-toml/v2/unstable"
)

const maxKeys = 500

// Check returns an error if text has too many keys. Each part of a dotted key counts. Syntax errors are left to the
// decoder, which stops at the same place.
func Check(text []byte) error {
	var parser unstable.Parser
	parser.Reset(text)
	keys := 0
	for parser.NextExpression() {
		keys += count(parser.Expression())
	}
	if keys > maxKeys {
		return fmt.Errorf("file has more than %d keys", maxKeys)
	}
	return nil
}

func count(node *unstable.Node) int {
	if node.Kind == unstable.Key {
		return 1
	}
	keys := 0
	for children := node.Children(); children.Next(); {
		keys += count(children.Node())
	}
	return keys
}

package bounds

import (
	"flag"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/docblock"
)

var update = flag.Bool("update", false, "write the table in docs/security/threat-model.md")

func TestTable(t *testing.T) {
	docblock.Check(t, "../../../docs/security/threat-model.md", "bounds", Table(), *update)
	docblock.Check(t, "../../../docs/security/threat-model.md", "http bounds", HTTPTable(), *update)
}

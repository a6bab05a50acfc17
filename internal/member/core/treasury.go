//go:build !treasuryv2 || release

package core

import (
	"github.com/frostfed/frostfed/modules/treasury"
	"github.com/frostfed/frostfed/protocols/module"
)

// treasuryModule returns the treasury as the log runs it. The upgrade test replaces this function by the one in
// treasuryv2.go.
func treasuryModule(m *treasury.Module) module.Module { return m }

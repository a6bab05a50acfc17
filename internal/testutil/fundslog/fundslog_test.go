package fundslog

import (
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A versionedClient is a treasury that records what it's told about versions.
type versionedClient struct {
	*treasury.Module

	version, upgradedTo uint32
}

func (c *versionedClient) Build(chain *chainstate.Module, payments *wallet.Module) []Module {
	c.Module = treasury.New(chain, payments)
	return []Module{c}
}

func (*versionedClient) Applied([]module.Event)      {}
func (*versionedClient) NewestVersion() uint32       { return 2 }
func (c *versionedClient) SetVersion(version uint32) { c.version = version }
func (c *versionedClient) Upgrade(module.Env)        { c.upgradedTo = c.version }

func TestForksKeepTheirOwnVersions(t *testing.T) {
	var first, upgraded, before, after versionedClient
	original := New(&first)
	fork := original.Fork(&upgraded)

	fork.Upgrade(&upgraded)
	original.Fork(&before)
	fork.Fork(&after)

	if upgraded.upgradedTo != 2 {
		t.Errorf("Upgrade saw version %d, want 2", upgraded.upgradedTo)
	}
	if before.version != 1 || after.version != 2 {
		t.Errorf("versions without and with the upgrade = %d and %d, want 1 and 2", before.version, after.version)
	}
}

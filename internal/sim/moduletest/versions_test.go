package moduletest_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A tally adds its version to a sum for each decision. Only its snapshots from version 2 on count the upgrades.
type tally struct{ version, sum, upgrades uint32 }

func (*tally) Name() string                                    { return "tally" }
func (*tally) Apply(module.Env, module.MemberID, []byte) error { return errors.ErrUnsupported }
func (*tally) Check(module.View, module.Motion) error          { return nil }
func (*tally) EndEntry(module.Env)                             {}
func (*tally) NewestVersion() uint32                           { return 3 }
func (m *tally) SetVersion(version uint32)                     { m.version = version }
func (m *tally) Upgrade(module.Env)                            { m.upgrades++ }
func (m *tally) Snapshot() []byte                              { return codec.Write(m.layout) }
func (m *tally) Restore(snapshot []byte) error                 { return codec.Parse(snapshot, m.layout) }

func (m *tally) Decide(module.Env, module.Motion) error {
	m.sum += m.version
	return nil
}

func (m *tally) layout(c *codec.Codec) {
	codec.Int(c, 4, &m.sum)
	if m.version >= 2 {
		codec.Int(c, 4, &m.upgrades)
	}
}

func TestAnyVersionRunsAndReplays(t *testing.T) {
	const decisions = recording.ReloadEvery // per version, so that the replay restores a snapshot of each
	tests := map[uint32]tally{
		1: {version: 3, sum: (1 + 2 + 3) * decisions, upgrades: 2},
		2: {version: 3, sum: (2 + 3) * decisions, upgrades: 1},
		3: {version: 3, sum: 3 * decisions},
	}
	logs := t.TempDir()
	t.Setenv("FROSTFED_TEST_LOGS", logs)

	for first, want := range tests {
		t.Run(fmt.Sprint("from version ", first), func(t *testing.T) {
			cfg := moduletest.Config{
				Modules:   []membership.ModuleSpec{{Name: "tally", Version: first}},
				Recording: recording.Setup{Name: "tally"},
			}
			c := moduletest.New(t, cfg, func(*moduletest.Base) (*tally, []module.Instance) {
				m := new(tally)
				return m, []module.Instance{{Module: m}}
			})

			for version := first; version <= 3; version++ {
				if version > first {
					c.Upgrade("tally")
				}
				for range decisions {
					c.MustDecide("tally", []byte("add"))
				}
				c.Members[0].Restart()
			}

			for _, m := range c.Members {
				if *m.App != want {
					t.Errorf("%v has %+v, want %+v", m, *m.App, want)
				}
			}
		})
	}

	paths := must.Get(filepath.Glob(filepath.Join(logs, "calls", "tally", "*")))
	if len(paths) != len(tests) {
		t.Fatalf("recorded %d logs, want %d", len(paths), len(tests))
	}
	for _, path := range paths {
		must.Succeed(t, "replay", must.Get(recording.Read(path)).Replay(func(params [][]byte) []module.Module {
			base := &moduletest.Base{Charter: must.Get(membership.DecodeCharter(params[0]))}
			return append(base.BuiltIn(), new(tally))
		}))
	}
}

package frostfed_test

import (
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestRelativePathsSurviveChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Dir, cfg.RecoveryCopy = name, name+".json"
	}))
	t.Chdir(t.TempDir())
	c.Key("orders")
	c.Stop("member1") // waits for the files
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("files in the new working directory = %v, %v; want none", files, err)
	}
}

// A badStart is a reactor that panics when it is started.
type badStart struct {
	module.Reactor
	module.Service
}

func (badStart) Start([]protocols.Record) error { panic("a bug") }

func TestPanicDuringOpenReleasesTheFolder(t *testing.T) {
	t.Parallel()
	configs, cards := initMembers(t, "alice", "bob")
	cfg := configs[0]
	must(t, "Found", frostfed.Found(t.Context(), cfg, frostfed.ByCards{Name: "test", Network: "regtest", Cards: cards}))
	cfg.Modules = []module.Instance{{Module: new(diary), Reactor: badStart{}, Blank: blankDiary}}
	if _, err := frostfed.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "a bug") {
		t.Errorf("Open = %v, want an error that reports the panic", err)
	}
	open(t, configs[0])
}

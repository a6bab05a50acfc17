package membership

import (
	"reflect"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

type thirdVersion struct {
	*Module
	module.Versioned
}

func (thirdVersion) NewestVersion() uint32 { return 3 }

func TestNewModuleSpecUsesTheNewestVersion(t *testing.T) {
	params := []byte("settings")
	for version, m := range map[uint32]module.Module{1: struct{ module.Module }{new(Module)}, 3: thirdVersion{}} {
		want := ModuleSpec{Name: Name, Version: version, Params: params}
		if got := NewModuleSpec(m, params); !reflect.DeepEqual(got, want) {
			t.Errorf("NewModuleSpec(%T) = %+v, want %+v", m, got, want)
		}
	}
}

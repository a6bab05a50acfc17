package keys

import (
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// retirements is an environment that records the names of retired keys.
type retirements struct {
	module.Env
	names []string
}

func (r *retirements) Emit(event module.Event) {
	r.names = append(r.names, event.(KeyRetired).Key.Name)
}

// TestRetirementCascadesOnlyToOlderTreasuryKeys checks rule keys-8.
func TestRetirementCascadesOnlyToOlderTreasuryKeys(t *testing.T) {
	live := []Key{
		{Name: "treasury/1", Kind: Treasury, Retired: true},
		{Name: "treasury/2", Kind: Treasury},
		{Name: "a", Kind: Application},
		{Name: "b", Kind: Application},
		{Name: "treasury/3", Kind: Treasury},
		{Name: "treasury/4", Kind: Treasury},
	}
	wants := map[int][]string{
		1: {"treasury/2"},
		3: {"b"},
		4: {"treasury/2", "treasury/3"},
	}
	for index, want := range wants {
		var got retirements
		MarkRetired(&got, slices.Clone(live), index)
		if !slices.Equal(got.names, want) {
			t.Errorf("a vote on %s retired %v, want %v", live[index].Name, got.names, want)
		}
	}
}

package frostfed

import (
	"reflect"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/p2p"
)

// Dropping a field wouldn't cause an error, but it could be harmful. Without Proxy, for example, the node would reveal
// its address.
func TestEveryFieldOfPeeringReachesTheMember(t *testing.T) {
	for _, want := range kit.EachField[p2p.Peering]() {
		var cfg Config
		for field, value := range reflect.ValueOf(want).Fields() {
			reflect.ValueOf(&cfg).Elem().FieldByName(field.Name).Set(value)
		}
		if got := cfg.memberConfig().Network.Peering; !reflect.DeepEqual(got, want) {
			t.Errorf("the member got %+v, want %+v", got, want)
		}
	}
}

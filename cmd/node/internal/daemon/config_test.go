package daemon

import (
	"reflect"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
)

// A limit that gets dropped wouldn't cause an error, because the zero value allows everything.
func TestEveryLimitOfTheFileReachesTheLibrary(t *testing.T) {
	allowed := []string{"bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"}
	f := config.Default("regtest")
	f.Policy.PayeeLimit = "1000sat"
	f.Policy.SpendLimit = "2000sat"
	f.Policy.DailyLimit = "3000sat"
	f.Policy.FeeMax = 5
	f.Funds.Limits.Allowed = allowed

	got := must.Get(FundsConfig(t.TempDir(), f))

	want := funds.Limits{Payee: 1000, Spend: 2000, Daily: 3000, Allowed: allowed}
	if !reflect.DeepEqual(got.Limits, want) {
		t.Errorf("Limits = %+v, want %+v", got.Limits, want)
	}
	if got.FeeMax != bitcoin.PerVByte(5) {
		t.Errorf("FeeMax = %v, want 5 sat/vB", got.FeeMax)
	}
}

func TestRecoveryCopyReachesTheLibrary(t *testing.T) {
	const want = "/safe/recovery.json"
	if got := Config("", config.File{RecoveryCopy: want}).RecoveryCopy; got != want {
		t.Errorf("Config.RecoveryCopy = %q, want %q", got, want)
	}
}

func TestEveryFieldOfPeeringReachesTheLibrary(t *testing.T) {
	for _, peering := range kit.EachField[p2p.Peering]() {
		f := config.File{Peering: peering}
		if peering.PublicNetwork {
			f.PublicNetwork = config.Yes
			f.Peering.PublicNetwork = false
		}

		cfg := reflect.ValueOf(Config("", f))
		for field, want := range reflect.ValueOf(peering).Fields() {
			if got := cfg.FieldByName(field.Name); !reflect.DeepEqual(got.Interface(), want.Interface()) {
				t.Errorf("Config.%s = %v, want %v", field.Name, got, want)
			}
		}
	}
}

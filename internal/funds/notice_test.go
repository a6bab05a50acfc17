package funds

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/pool"
)

func TestRedistributionIsLoggedWithItsWeightAndAmount(t *testing.T) {
	some := pool.Portion{Percent: 12.5, Amount: 625}
	cases := []struct {
		portions pool.Redistribution
		level    slog.Level
		text     string
	}{
		{pool.Redistribution{NoAddress: some}, slog.LevelWarn, "625 sat (12.5000% of the weight) from logins without"},
		{pool.Redistribution{BelowMinimum: some}, slog.LevelInfo, "625 sat (12.5000%) from miners below the minimum"},
	}
	for _, c := range cases {
		notice := new(hooks).Describe(poolstate.Redistributed{Height: 7, Portions: c.portions})

		if notice.Level != c.level {
			t.Errorf("%+v is logged at level %v, want %v", c.portions, notice.Level, c.level)
		}
		if !strings.Contains(notice.Text, c.text) {
			t.Errorf("%+v is logged as %q, want it to contain %q", c.portions, notice.Text, c.text)
		}
	}
}

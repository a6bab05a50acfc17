package rescue

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/rescue"
)

func TestImmatureCoinbasesShareOneRow(t *testing.T) {
	leftOut := func(height bitcoin.Height, reason error) rescue.LeftOut {
		return rescue.LeftOut{UTXO: rescue.UTXO{Height: height, Amount: 1e8}, Reason: reason}
	}
	immature := func(height bitcoin.Height) rescue.LeftOut {
		return leftOut(height, fmt.Errorf("%w until %d", rescue.ErrImmature, height+99))
	}

	var out strings.Builder
	printLeftOut(&out, []rescue.LeftOut{immature(2), leftOut(9, rescue.ErrSigners), immature(3), immature(1)})

	want := regexp.MustCompile(`\n *3 +3\.0+ +immature coinbase until 102\n *1 +1\.0+ +wrong signers\n$`)
	if !want.MatchString(out.String()) {
		t.Errorf("got %q, want a match of %q", out.String(), want)
	}
}

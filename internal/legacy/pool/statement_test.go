package pool

import (
	"bytes"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
)

// TestStatement: whoever changes a satoshi of what the members signed, the root or a coin, is found out.
func TestStatement(t *testing.T) {
	balances := Table{{Script: "a", Amount: 700}, {Script: "b", Amount: 300}}
	coins := []Holding{{wire.OutPoint{Index: 12}, 1000, bytes.Repeat([]byte{0x51}, 2)}}
	k := address(t, 1)
	s := Statement{Text: StatementText(300, balances, coins), Signer: output(k)}
	message := s.Message()
	var err error
	if s.Sig, err = k.Sign(message[:], [32]byte{1}); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"block 288\n", "miners 2\n", "owed 1000 ", "coin " + strings.Repeat("0", 64) + ":12 1000 5151\n"} {
		if !strings.Contains(s.Text, "\n"+line) {
			t.Errorf("no line %q: %s", line, s.Text)
		}
	}
	other := balances.Root()
	other.Sum++
	if !s.Valid() || !s.States(balances.Root()) || s.States(other) || s.States(balances[:1].Root()) {
		t.Errorf("valid: %t; %s", s.Valid(), s.Text)
	}
	if s.Text = strings.Replace(s.Text, ":12 1000", ":12 1001", 1); s.Valid() {
		t.Error("somebody can change a coin")
	}
}

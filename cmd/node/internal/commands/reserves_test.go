package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// wantProofOfReserves checks rule signer-24 with the guide's commands, for a treasury that holds 50 BTC. All members
// but the objector allow proofs.
func wantProofOfReserves(t *testing.T, node *kit.Bitcoin, prover, objector newOperator) {
	t.Helper()
	id := regexp.MustCompile(`"federationId":"(\w+)"`).FindStringSubmatch(prover.do("", "status", "--json"))[1]
	message := "frostfed reserves " + id + " audit-47"
	descriptor := regexp.MustCompile(`.*<0;1>.*`).FindString(prover.do("", "wallet", "descriptor"))
	signature := prover.do("", "sign", "message", message, "--key", "treasury/1", "--no-prefix")

	check := []string{"verify", "signature", signature, "--descriptor", descriptor, "--text"}
	if got := prover.do("", append(check, message)...); !strings.Contains(got, "balance were NOT checked") {
		t.Errorf("verify signature printed %q, want it to say what it didn't check", got)
	}
	for want, refused := range map[string]struct {
		operator newOperator
		args     []string
	}{
		"byte for byte": {prover, append(check, message+"8")},
		id:              {prover, []string{"sign", "message", "audit-47", "--key", "treasury/1"}},
		"exact form":    {prover, []string{"sign", "message", "frostfed reserves audit-47", "--key", "treasury/1"}},
		"policy.allow":  {objector, []string{"sign", "message", message, "--key", "treasury/1"}},
	} {
		out, err := refused.operator.command("", refused.args...).CombinedOutput()
		t.Logf("%s", out)
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("frostfed %q = %v, want a failure that says %q:\n%s", refused.args, err, want, out)
		}
	}

	var addresses [][]string
	var scan struct {
		Total float64 `json:"total_amount"`
	}
	must.Do(t, node.Call(t.Context(), &addresses, "deriveaddresses", descriptor, 0))
	must.Do(t, node.Call(t.Context(), &scan, "scantxoutset", "start", []string{descriptor}))
	if scan.Total != 50 {
		t.Errorf("scantxoutset found %v BTC, want 50", scan.Total)
	}

	var network struct{ Subversion string }
	must.Do(t, node.Call(t.Context(), &network, "getnetworkinfo"))
	if !strings.Contains(network.Subversion, "Knots") { // Bitcoin Core's verifymessage doesn't support BIP 322.
		prover.do("", "verify", "signature", signature, "--address", addresses[0][0], "--text", message)
		return
	}
	for text, want := range map[string]bool{message: true, message + "8": false} {
		var got bool
		must.Do(t, node.Call(t.Context(), &got, "verifymessage", addresses[0][0], signature, text))
		if got != want {
			t.Errorf("verifymessage for %q = %v, want %v", text, got, want)
		}
	}
}

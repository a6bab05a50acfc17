package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const hotWalletPage = "../../docs/operations/hot-wallet.md"

// followHotWallet follows the hot wallet guide on a new trial, tries its back end on harder cases, and then restores
// the members' settings and the working directory.
func (r *reader) followHotWallet(t *testing.T) {
	r.run(t, `pushed=$PWD; for m in alice bob carol dave erin; do cp "$TRIAL/$m/config.toml" "$TRIAL/$m.toml"; done`)
	r.wantAudit(t, r.follow(t, string(readFile(t, hotWalletPage))))

	want := func(script, pattern string) {
		t.Helper()
		if got := r.run(t, script); !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s\nprinted\n%s\nwant %s", script, got, pattern)
		}
	}

	// The receipt names the output that the payee got.
	want(`outpoint=$(backend alice withdraw w1 $PAYEE 250000 --customer ann --batch | awk '/^paid by/ { print $3 }')
		bitcoin-cli gettxout "${outpoint%:*}" "${outpoint#*:}" | jq -c '[.scriptPubKey.address, .value * 1e8]'`,
		`^\["bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080",250000\]`)

	// Repeated and invalid orders debit nothing.
	want("backend alice withdraw w1 $PAYEE 250000 --customer ann", "OUTCOME_ACCEPTED")
	want("! backend alice withdraw w1 $PAYEE 250001 --customer ann", "another withdrawal has that ID")
	want("! backend alice withdraw w2 $PAYEE 250000 --customer ben", "balance is too low")
	want("! backend alice withdraw w2 $PAYEE -5000 --customer ann", "HTTP 400")
	want("! backend alice withdraw w2 nonsense 5000 --customer ann", "HTTP 400")

	const payee = `{"address": "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", "amountSat": 250000}`
	federation := r.run(t, "fed alice status --json | jq -j .status.federationId")
	payout := `{"kind": "spend", "spend": "payout", "federationId": "` + federation +
		`", "batch": true, "reference": %q, "outputs": [%s]}`
	verdicts := map[string]string{
		fmt.Sprintf(payout, "w1", payee):                                   `"allow": true`,
		`{"kind": "spend", "spend": "sweep"}`:                              `"allow": true`,
		fmt.Sprintf(payout, "w2", payee):                                   `"allow": false, "retry_later"`,
		fmt.Sprintf(payout, "cold1", payee):                                `"allow": false, "reason"`,
		fmt.Sprintf(payout, "w1", payee+","+payee):                         `"allow": false, "reason"`,
		fmt.Sprintf(payout, "w1", strings.Replace(payee, "250", "251", 1)): `"allow": false, "reason"`,
		`{"kind": "spend", "spend": "payday"}`:                             `"allow": false, "reason"`,
		`{"kind": "psbt"}`:                                                 `"allow": false, "reason"`,
	}
	for request, verdict := range verdicts {
		want("backend alice validate <<< '"+request+"'", verdict)
	}

	// A faulty member can't change an order's flag.
	unflagged := strings.Replace(fmt.Sprintf(payout, "w1", payee), `"batch": true, `, "", 1)
	cold := fmt.Sprintf(`{"address": %q, "amountSat": 60000000}`, r.run(t, `printf %s "$COLD"`))
	for _, request := range []string{unflagged, fmt.Sprintf(payout, "cold1", cold)} {
		want("backend alice validate <<< '"+request+"'", `"allow": false, "reason": ".*batch`)
	}

	// An immature coinbase output isn't credited, and a deep reorg removes it for good. The deposit after it confirms
	// again, though the node may have dropped it from its mempool.
	want(`block=$(bitcoin-cli generatetoaddress 1 "$(backend alice address miner)" | jq -r '.[0]')
		txid=$(bitcoin-cli sendtoaddress "$(backend alice address ben)" 2)
		mine 6; until backend alice credit | grep ben; do sleep 1; done
		backend alice credit`, `"ben" 200000000\n$`)
	want(`bitcoin-cli invalidateblock "$block"
		while fed alice wallet history --csv | grep mining_reward; do mine 6; done
		raw=$(bitcoin-cli gettransaction "$txid" | jq -r .hex)
		until backend alice credit | grep ben; do bitcoin-cli sendrawtransaction "$raw" || true; mine 6; done
		until backend alice reconcile; do sleep 1; done`, `customers +299750000\n(.*\n)+difference +0\n$`)

	want("! backend alice withdraw big $PAYEE 20000000 --customer ann", "above this member's daily limit")
	want("backend alice credit", `"ann" 99750000\n`)
	want(`! backend alice withdraw cold2 "$COLD" 6000000000 --cold`, `the treasury is \d+ sat short`)

	// The auditor finds an imported coin beyond the watched addresses.
	r.run(t, `far=$(bitcoin-cli deriveaddresses "$(cat proven.txt)" '[5000,5000]' | jq -r '.[0][0]')
		txid=$(bitcoin-cli sendtoaddress "$far" 0.01)
		vout=$(bitcoin-cli gettransaction "$txid" | jq '.details[0].vout')
		mine 7
		for m in alice bob carol dave; do fed $m wallet import "$txid:$vout" --index 5000; done
		until fed alice wallet utxos | grep /0/5000; do sleep 1; done`)
	r.wantAudit(t, r.follow(t, section(t, hotWalletPage, "Prove reserves")))

	// An old key can still be paid, so it has its own proof until it's retired.
	r.run(t, `for m in alice bob carol dave; do fed $m key rotate; done
		until fed alice key list | grep '^treasury/2 .* usable '; do sleep 1; done
		while fed alice wallet utxos | grep -w old; do mine 6; done`)
	r.wantAudit(t, r.follow(t, section(t, hotWalletPage, "Prove reserves")))
	want("sort -u proven.txt | wc -l", `^ *2\n$`)
	r.run(t, `for m in alice bob carol dave; do fed $m key retire treasury/1 --yes; done
		until fed alice key list | grep '^treasury/1 .* retired '; do sleep 1; done`)
	r.wantAudit(t, r.follow(t, section(t, hotWalletPage, "Prove reserves")))
	want("wc -l < proofs.txt", `^ *1\n$`)

	r.run(t, `for m in alice bob carol dave erin; do
			cp $m.toml $m/config.toml; fed $m admin stop; start $m; ready $m
		done; cd "$pushed"`)
}

// wantAudit checks that an auditor saw a valid signature, and then the treasury's balance.
func (r *reader) wantAudit(t *testing.T, audit string) {
	t.Helper()
	balance := r.run(t, "fed alice wallet balance --json | jq '.totalSat | tonumber / 1e8'")
	if !strings.HasSuffix(audit, "balance were NOT checked\n"+balance) {
		t.Errorf("the auditor saw\n%s\nwant a valid signature, and then the balance %s", audit, balance)
	}
}

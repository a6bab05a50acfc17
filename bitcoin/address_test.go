package bitcoin

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2/base58"
	"github.com/btcsuite/btcd/address/v2/bech32"

	"github.com/frostfed/frostfed/internal/base/hint"
)

// The valid addresses from BIP 350.
func TestOnlyDefinedWitnessVersionsAreAccepted(t *testing.T) {
	const hash = "751e76e8199196d454941c45d1b3a323f1433bd6"
	const key = "000000c4a5cad46221b2a187905e5266362b99d5e91c6ce24d165dab93e86433"
	for _, c := range []struct {
		network         Network
		address, script string
		future          bool
	}{
		{Mainnet, "BC1QW508D6QEJXTDG4Y5R3ZARVARY0C5XW7KV8F3T4", "0014" + hash, false},
		{Testnet, "tb1qqqqqp399et2xygdj5xreqhjjvcmzhxw4aywxecjdzew6hylgvsesrxh6hy", "0020" + key, false},
		{Testnet, "tb1pqqqqp399et2xygdj5xreqhjjvcmzhxw4aywxecjdzew6hylgvsesf3hn0c", "5120" + key, false},
		{Mainnet, "BC1SW50QGDZ25J", "6002751e", true},
		{Mainnet, "bc1zw508d6qejxtdg4y5r3zarvaryvaxxpcs", "5210" + hash[:32], true},
		// Not in the BIP: btcd reads this one as a version 0 key hash.
		{Mainnet, "bc1pw508d6qejxtdg4y5r3zarvary0c5xw7kj9wkru", "5114" + hash, true},
	} {
		script, _, err := decodeAddress(c.address)
		if got := hex.EncodeToString(script); err != nil || got != c.script {
			t.Errorf("decodeAddress(%s) = %s, %v; want %s", c.address, got, err, c.script)
		}
		if got, err := EncodeAddress(c.network, script); err != nil || got != strings.ToLower(c.address) {
			t.Errorf("EncodeAddress(%s) = %s, %v; want %s", c.script, got, err, c.address)
		}
		if _, err := ParseAddress(c.network, c.address); errors.Is(err, ErrAddress) != c.future {
			t.Errorf("ParseAddress(%s): %v; want error = %t", c.address, err, c.future)
		}
		if _, err := NewPayoutListWithRest(c.network, "", nil, script); errors.Is(err, ErrAddress) != c.future {
			t.Errorf("a list that pays %s: %v; want error = %t", c.address, err, c.future)
		}
		if _, err := ParseAddress(Regtest, c.address); !errors.Is(err, ErrNetwork) {
			t.Errorf("ParseAddress(%s) on regtest: %v, want ErrNetwork", c.address, err)
		}
	}
}

// The invalid addresses from BIP 350, plus other strings that people might paste by mistake.
func TestAddressErrorIncludesValueAndCause(t *testing.T) {
	const good = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
	litecoin, err := bech32.Encode("ltc", make([]byte, 33))
	if err != nil {
		t.Fatal(err)
	}
	filler := strings.Repeat("q", 110)
	for text, want := range map[string]string{
		"tc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vq5zuyut": `prefix "tc"`,
		"bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqh2y7hd": "wrong checksum type",
		"tb1z0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqglt7rf": "wrong checksum type",
		"BC1S0XLXVLHEMJA6C4DQV22UAPCTQUPFHLXM9H8Z3K2E72Q4K9HCZ7VQ54WELL": "wrong checksum type",
		"bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kemeawh":                     "wrong checksum type",
		"bc1p38j9r5y49hruaue7wxjce0updqjuyyx0kh56v8s25huc6995vvpql3jow4": "mistyped",
		"BC130XLXVLHEMJA6C4DQV22UAPCTQUPFHLXM9H8Z3K2E72Q4K9HCZ7VQ7ZWS8R": "missing or invalid witness version",
		"bc1pw5dgrnzv":                         "a 1-byte program",
		"BC1QR508D6QEJXTDG4Y5R3ZARVARYV98GJ9P": "a 16-byte program",
		"tb1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vq47Zagq": "mistyped",
		"tb1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vpggkg4j": "padding",
		"bc1gmk9yu": "missing or invalid witness version",

		"bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7v8n0nx0muaewav253zgeav": "a 41-byte program",
		"bc1pw508d6qejxtdg4y5r3zarvary0c5xw7kw508d6qejxtdg4y5r3zarvary0c5xw7kt5nd6y":   "future witness version",

		"":                              "is empty",
		"bc1pfeessrawgf":                "pay-to-anchor",
		good + "\u200b":                 "an invalid character",
		"sp1q" + filler:                 "silent payment address (BIP 352)",
		"TSP1Q" + filler:                "silent payment address (BIP 352)",
		"bitcoin:" + good + "?amount=1": "payment URI",
		"BITCOIN:" + good:               "payment URI",
		"lnbc2500u1" + filler:           "Lightning invoice",
		"lightning:lnbc1" + filler:      "Lightning invoice",
		"lno1" + filler:                 "Lightning offer",
		"LNURL1DP68GURN8GHJ7":           "LNURL",
		"alice@example.com":             "Lightning address",
		"PM8TJ" + filler:                "payment code",
		"xpub6" + filler:                "extended public key",
		"wpkh(xpub6" + filler + ")":     "descriptor",
		"02" + strings.Repeat("1a", 32): "public key",
		"0x" + strings.Repeat("1a", 20): "Ethereum",
		litecoin:                        `prefix "ltc"`,

		base58.CheckEncode(make([]byte, 20), 48):     "another currency",
		"tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx": "is for testnet4 or signet, but this federation is on mainnet",
	} {
		_, err := ParseAddress(Mainnet, text)
		if !errors.Is(err, ErrAddress) && !errors.Is(err, ErrNetwork) {
			t.Errorf("ParseAddress(%q): %v, want ErrAddress or ErrNetwork", text, err)
			continue
		}
		if got := err.Error(); !strings.Contains(got, want) || !strings.Contains(got, text[:min(len(text), 40)]) {
			t.Errorf("ParseAddress(%q): %v, want the text and %q", text, err, want)
		}
	}
}

func TestListErrorsOmitSecrets(t *testing.T) {
	const wif = "KwDiBf89QgGbjEhKnhXJuH7LrciVrZi3qYjgd9M7rFU73sVHnoWn" // private key 1
	xprv := "xprv9s21ZrQH143K" + strings.Repeat("x", 95)
	seed := strings.Repeat("abandon ", 11) + "about"
	for _, secret := range []string{wif, wif[:51], xprv, seed, strings.Repeat("1a", 32)} {
		for _, file := range []string{
			secret,
			"address,sats\n" + secret + ",1000",
			"address,sats\nwpkh(" + secret + "),1000",
			"address,sats\n" + testAddress(t, 2) + "," + secret,
			testAddress(t, 2) + ",p2wpkh:" + secret, // Electrum's export of private keys
			`{"` + secret + `": 0.1}`,
		} {
			_, err := ParseList(Regtest, "f", []byte(file))
			if err == nil || strings.Contains(err.Error()+hint.Of(err), secret[:16]) {
				t.Errorf("ParseList(%q): %v, want an error without the secret", file, err)
			}
		}
	}
}

func TestTryParseAddressAgreesWithParseAddress(t *testing.T) {
	for _, s := range []string{
		"1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2", "3J98t1WpEZ73CNmQviecrnyiWrnqRhWNLy",
		"bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx",
		"bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0", "BC1SW50QGDZ25J",
		"bc1pfeessrawgf", "rig1", "",
	} {
		want, err := ParseAddress(Mainnet, s)
		if got, ok := TryParseAddress(Mainnet, s); ok != (err == nil) || string(got) != string(want) {
			t.Errorf("TryParseAddress(%q) = %x, %v; want %x, since ParseAddress gives %v", s, got, ok, want, err)
		}
	}
}

// futureScript returns a witness program of the given version, 1 to 16, and size.
func futureScript(version, size int) []byte {
	return append([]byte{byte(0x50 + version), byte(size)}, make([]byte, size)...)
}

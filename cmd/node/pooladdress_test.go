package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// TestFollowPool: a pool node without a member finds the address that a block pays, whoever answers, and notices wrong and old
// answers.
func TestFollowPool(t *testing.T) {
	var keys [2]*memberkey.HostKey
	var addresses [2]string
	for i := range keys {
		k, err := memberkey.Derive(bytes.Repeat([]byte{byte(i + 1)}, memberkey.SeedSize), 0)
		if err != nil {
			t.Fatal(err)
		}
		public := k.Host.Public()
		keys[i] = &k.Host
		if addresses[i], err = bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x51, 0x20}, public[1:]...)); err != nil {
			t.Fatal(err)
		}
	}
	from, to := keys[0].Public(), keys[1].Public()
	cert := pool.Certificate{Signer: [32]byte(from[1:]), Key: [32]byte(to[1:]), From: 432, Until: 500}
	message := cert.Message()
	sig, err := keys[0].Sign(message[:], [32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	answer := api.PoolAddress{Address: "what a liar says", Certificates: []*v1.AddressCertificate{
		{Signer: hex.EncodeToString(from[1:]), Key: hex.EncodeToString(to[1:]), From: 432, Until: 500, Signature: hex.EncodeToString(sig[:])}}}
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/pool/address" {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	defer member.Close()
	ask := func(args ...string) (int, string, string) {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), append([]string{"pool", "address"}, args...), func(string) string { return "" }, nil, &stdout, &stderr)
		return code, stdout.String(), stderr.String()
	}
	for height, want := range map[string]string{"431": addresses[0], "432": addresses[1], "500": addresses[1]} {
		if code, out, why := ask("--from", addresses[0], "--url", member.URL, "--height", height); code != api.ExitOK || out != want+"\n" {
			t.Errorf("block %s: exit code %d: %s%s", height, code, out, why)
		}
	}
	for name, c := range map[string]struct {
		code int
		says string
		args []string
	}{
		"a later block":    {api.ExitNotReady, "until 500", []string{"--from", addresses[0], "--url", member.URL, "--height", "501"}},
		"another pool":     {api.ExitNotReady, "no certificate", []string{"--from", addresses[1], "--url", member.URL, "--height", "500"}},
		"another page":     {api.ExitNotReady, "404", []string{"--from", addresses[0], "--url", member.URL + "/elsewhere", "--height", "500"}},
		"no address":       {api.ExitUsage, "not a pool address", []string{"--from", "me", "--url", member.URL, "--height", "500"}},
		"not a web server": {api.ExitUsage, "--url", []string{"--from", addresses[0], "--url", "192.0.2.7", "--height", "500"}},
		"no block":         {api.ExitUsage, "--height", []string{"--from", addresses[0], "--url", member.URL}},
		"nothing trusted":  {api.ExitUsage, "--from", []string{"--url", member.URL}},
	} {
		if code, out, why := ask(c.args...); code != c.code || out != "" || !strings.Contains(why, c.says) || !strings.Contains(why, "hint: ") {
			t.Errorf("%s: exit code %d: %s%s", name, code, out, why)
		}
	}
	answer.Certificates[0].Until++
	if code, _, why := ask("--from", addresses[0], "--url", member.URL, "--height", "500"); code != api.ExitError || !strings.Contains(why, "wrong signature") {
		t.Errorf("a changed certificate: exit code %d: %s", code, why)
	}
}

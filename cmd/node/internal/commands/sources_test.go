package commands

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

func TestErrorsNameTheFlagOrVariableAndHideSecrets(t *testing.T) {
	t.Parallel()
	listen := frostfedtest.WithServer(func(_ string, cfg *server.Config) { cfg.Listen = "127.0.0.1:0" })
	c := newCluster(t, 2, listen)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	url, _ := c.Server("member1").URLs()
	file := func(content string) string { return strings.Trim(alice.file(content), `"`) }
	revoked := file(alice.run("admin token create old --access admin", cli.ExitOK).stdout)
	alice.run("admin token revoke old", cli.ExitOK)
	reader := file(alice.run("admin token create reader --access read", cli.ExitOK).stdout)
	backup := "backup create " + filepath.Join(t.TempDir(), "backup")

	const secret = "correct horse battery"
	type env = map[string]string
	type setting struct{ flag, variable string }
	var (
		address    = setting{"--api", "FROSTFED_API"}
		cert       = setting{"--api-cert", "FROSTFED_API_CERT"}
		token      = setting{"--token-file", "FROSTFED_TOKEN_FILE"}
		passphrase = setting{"--passphrase-file", "FROSTFED_PASSPHRASE_FILE"}
	)
	remote := env{"FROSTFED_API": url, "FROSTFED_API_CERT": filepath.Join(alice.dir, "api.crt")}
	tests := []struct {
		name, line string
		setting    setting
		value      string
		others     env
	}{
		{"dead tunnel", "admin stop", address, kit.FreeAddress(t), nil},
		{"missing socket", "admin stop", address, "nowhere", nil},
		{"malformed URL", "key list", address, "https://alice:" + secret + "@example.org", nil},
		{"plain HTTP", "key list", address, "http://192.0.2.1", nil},
		{"missing certificate", "key list", cert, "nowhere", remote},
		{"malformed certificate", "key list", cert, file("text"), remote},
		{"another node's certificate", "key list", cert, filepath.Join(bob.dir, "api.crt"), remote},
		{"token instead of its file", "key list", token, secret, nil},
		{"long token instead of its file", "key list", token, strings.Repeat(secret, 20), nil},
		{"malformed token", "key list", token, file(secret), nil},
		{"revoked token on the socket", "admin pause", token, revoked, nil},
		{"revoked token over TLS", "admin pause", token, revoked, remote},
		{"token without access", "admin pause", token, reader, nil},
		{"passphrase instead of its file", backup, passphrase, secret, nil},
		{"long passphrase instead of its file", backup, passphrase, strings.Repeat(secret, 20), nil},
		{"wrong passphrase", backup, passphrase, file(secret), nil},
	}

	for _, test := range tests {
		check := func(source string, variables env, flags ...string) {
			merged := env{"FROSTFED_DIR": alice.dir}
			maps.Copy(merged, test.others)
			maps.Copy(merged, variables)
			o := executeWithEnv(t, merged, "", append(strings.Fields(test.line), flags...)...)

			namesSource := regexp.MustCompile(regexp.QuoteMeta(source) + `([^-\w]|$)`).MatchString(o.stderr)
			if o.code == cli.ExitOK || !namesSource {
				t.Errorf("%s: exit code %d, want an error that names %s:\n%s", test.name, o.code, source, o.stderr)
			}
			if strings.Contains(o.stderr, secret) || strings.Contains(o.stderr, "already stopped") {
				t.Errorf("%s in %s: the error is wrong or reveals the secret:\n%s", test.name, source, o.stderr)
			}
		}
		check(test.setting.flag, nil, test.setting.flag, test.value)
		check("$"+test.setting.variable, env{test.setting.variable: test.value})
	}
}

func TestPasswordInPlaceOfItsFileIsNotPrinted(t *testing.T) {
	t.Parallel()
	const password = "hunter2hunter2"
	settings := []string{
		"chain.user = 'alice'\nchain.password_file = '" + password + "'",
		"proxy.address = '127.0.0.1:1'\nproxy.user = 'alice'\nproxy.password_file = '" + password + "'",
	}
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	alice := terminalsOf(t, c)[0]

	for _, setting := range settings {
		text := "network = 'regtest'\nlisten = []\nchain.url = 'http://127.0.0.1:1'\n" + setting + `
			policy = {fee_max = 100, payee_limit = '', spend_limit = '', daily_limit = '', allow_list = [], ` +
			"validator = [], validator_spends = false}"
		must.Do(t, os.WriteFile(filepath.Join(alice.dir, "config.toml"), []byte(text), 0o600))

		o := alice.exec("", "doctor --preflight")

		if output := o.stdout + o.stderr; strings.Contains(output, password) || !strings.Contains(output, "[hidden]") {
			t.Errorf("with %q, doctor printed:\n%s\nwant an error that hides the password", setting, output)
		}
	}
}

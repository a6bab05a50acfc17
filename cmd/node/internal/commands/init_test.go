package commands

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/setup"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	regtestRefund = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	signetRefund  = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
)

// A freshNode is a node that has only run init. Its user has Bitcoin Core directories in the default place.
type freshNode struct {
	t         *testing.T
	home, dir string
	env       map[string]string
}

func newFreshNode(t *testing.T, flags string) freshNode {
	home := t.TempDir()
	n := freshNode{t: t, home: home, dir: filepath.Join(home, "node")}
	n.env = map[string]string{
		"HOME":                     home,
		"FROSTFED_DIR":             n.dir,
		"FROSTFED_PASSPHRASE_FILE": filepath.Join(home, "right"),
		"FROSTFED_CHAIN_URL":       "http://127.0.0.1:1", // keeps init away from real Bitcoin nodes
	}
	for _, network := range []string{"regtest", "signet"} {
		must.Do(t, os.MkdirAll(filepath.Join(home, ".bitcoin", network), 0o700))
	}
	for _, phrase := range []string{"right", "wrong"} {
		must.Do(t, os.WriteFile(filepath.Join(home, phrase), []byte("the "+phrase+" passphrase"), 0o600))
	}
	n.run("init --name alice --network regtest --work-factor 10 "+flags).want(t, cli.ExitOK)
	return n
}

// run runs a command line, in which ~ stands for the home directory.
func (n freshNode) run(line string) outcome {
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.Replace(args[i], "~", n.home, 1)
	}
	return executeWithEnv(n.t, n.env, "", args...)
}

func (n freshNode) read(name string) string {
	return string(must.Get(os.ReadFile(filepath.Join(n.dir, name))))
}

func (n freshNode) write(name, text string) {
	must.Do(n.t, os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600))
}

// settings returns every setting, and the card's name and refund address.
func (n freshNode) settings() map[string]string {
	file, err := config.LoadToRun(n.dir)
	must.Do(n.t, err)
	card := must.Get(datadir.Dir(n.dir).Card())

	all := map[string]string{"name": card.Name, "refund": card.Refund.Address}
	for _, s := range file.Settings() {
		text := strings.ReplaceAll(strings.Trim(s.Text(), `"[]`), `\\`, "/")
		all[s.Key] = strings.Replace(text, filepath.ToSlash(n.home), "~", 1)
	}
	return all
}

func TestInitRerunOnlyChangesWhatItIsGiven(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	type changes = map[string]string
	const (
		password  = "--chain-user u --chain-password-file ~/rpc"
		elsewhere = "--chain-url https://node:1 --chain-cookie-file ~/cookie"
		proxy     = "--proxy 127.0.0.1:9050"
		signetURL = "http://127.0.0.1:38332"
	)
	tests := []struct {
		first, rerun string
		want         changes
		newCard      bool
	}{
		{first: elsewhere + " --lan --port 1 --public-network --refund-address " + regtestRefund},
		{rerun: "--name alice --network regtest --port 9470 --work-factor 11 --passphrase-file ~/right"},
		{rerun: "--name bob", want: changes{"name": "bob"}, newCard: true},
		{rerun: "--refund-address " + regtestRefund, want: changes{"refund": regtestRefund}, newCard: true},
		{first: "--refund-address " + regtestRefund, rerun: "--refund-address=",
			want: changes{"refund": ""}, newCard: true},

		{rerun: "--port 7", want: changes{"listen": `/ip4/0.0.0.0/tcp/7", "/ip6/::/tcp/7`}, newCard: true},
		{rerun: "--listen 127.0.0.1:7", want: changes{"listen": "/ip4/127.0.0.1/tcp/7"}, newCard: true},
		{first: "--announce a.org:1", rerun: "--listen 127.0.0.1:7", want: changes{"listen": "/ip4/127.0.0.1/tcp/7"}},
		{rerun: "--announce a.org:1", want: changes{"announce": "/dns/a.org/tcp/1"}, newCard: true},
		{first: "--announce a.org:1", rerun: "--announce=", want: changes{"announce": ""}, newCard: true},
		{rerun: proxy, want: changes{"proxy.address": "127.0.0.1:9050", "listen": ""}, newCard: true},
		{first: proxy, rerun: "--proxy=", newCard: true,
			want: changes{"proxy.address": "", "listen": `/ip4/0.0.0.0/tcp/9470", "/ip6/::/tcp/9470`}},
		{first: "--seed /dnsaddr/a.org", rerun: "--seed /dnsaddr/b.org", want: changes{"seeds": "/dnsaddr/b.org"}},
		{first: "--lan", rerun: "--lan=false", want: changes{"lan": "false"}},
		{first: "--public-network", rerun: "--public-network=false", want: changes{"public_network": "no"}},
		{rerun: "--metrics localhost:7", want: changes{"metrics": "127.0.0.1:7"}},

		{rerun: "--chain-url node:2", want: changes{"chain.url": "https://node:2", "chain.cookie_file": ""}},
		{first: elsewhere, rerun: "--chain-url node:2", want: changes{"chain.url": "https://node:2"}},
		{first: elsewhere, rerun: "--chain-cert-file ~/cert", want: changes{"chain.cert_file": "~/cert"}},
		{rerun: password, want: changes{"chain.cookie_file": "", "chain.user": "u", "chain.password_file": "~/rpc"}},
		{first: password, rerun: "--chain-user v", want: changes{"chain.user": "v"}},
		{first: password, rerun: "--chain-cookie-file ~/cookie",
			want: changes{"chain.cookie_file": "~/cookie", "chain.user": "", "chain.password_file": ""}},

		{rerun: "--network signet", want: changes{"network": "signet", "chain.poll_seconds": "5",
			"chain.url": signetURL, "chain.cookie_file": "~/.bitcoin/signet/.cookie"}},
		{first: password, rerun: "--network signet",
			want: changes{"network": "signet", "chain.poll_seconds": "5", "chain.url": signetURL}},
		{first: elsewhere, rerun: "--network signet", want: changes{"network": "signet", "chain.poll_seconds": "5"}},
		{first: elsewhere, rerun: "--network=",
			want: changes{"network": "", "chain.poll_seconds": "5", "chain.url": "", "chain.cookie_file": ""}},
		{first: "--network=", rerun: "--network signet --refund-address " + signetRefund, newCard: true,
			want: changes{"network": "signet", "refund": signetRefund,
				"chain.url": signetURL, "chain.cookie_file": "~/.bitcoin/signet/.cookie"}},
	}

	var tested string
	for _, test := range tests {
		tested += test.rerun
		t.Run(test.first+" then "+test.rerun, func(t *testing.T) {
			const edits = "# my own comment\nlog_level  =  'debug' # and another\n"
			n := newFreshNode(t, test.first)
			n.write(config.Name, edits+n.read(config.Name))
			seed, card := n.read("keys/seed.age"), n.read("card.txt")
			want := n.settings()
			maps.Copy(want, test.want)

			o := n.run("init --json "+test.rerun).want(t, cli.ExitOK)

			for key, got := range n.settings() {
				if got != want[key] {
					t.Errorf("%s = %q, want %q", key, got, want[key])
				}
			}
			if text := n.read(config.Name); !strings.HasPrefix(text, edits) {
				t.Errorf("config.toml lost the operator's edits:\n%s", text)
			}
			if n.read("keys/seed.age") != seed {
				t.Error("the master seed changed")
			}
			if got := n.read("card.txt") != card; got != test.newCard {
				t.Errorf("card changed = %t, want %t", got, test.newCard)
			}
			var result struct {
				CardChanged bool `json:"cardChanged"`
			}
			must.Do(t, json.Unmarshal([]byte(o.stdout), &result))
			if result.CardChanged != test.newCard {
				t.Errorf("cardChanged = %t, want %t", result.CardChanged, test.newCard)
			}

			keepUntouched(t, n.dir)
			n.run("init "+test.rerun).want(t, cli.ExitOK, "card didn't change")
		})
	}

	setup.InitCmd(new(cli.App)).Flags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(tested, "--"+f.Name) {
			t.Errorf("no test passes --%s to a rerun", f.Name)
		}
	})
}

func TestFailedInitRerunChangesNothing(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	federate := func(n freshNode) {
		n.run("create --name test --cards "+newNode(n.t, "bob", 9471).cardFile()).want(n.t, cli.ExitOK)
	}
	restore := func(n freshNode) {
		federate(n)
		n.run("backup create ~/backup --work-factor 10").want(n.t, cli.ExitOK)
		must.Do(n.t, os.RemoveAll(n.dir))
		n.run("backup restore ~/backup --work-factor 10").want(n.t, cli.ExitOK)
	}
	loseCharter := func(n freshNode) {
		restore(n)
		must.Do(n.t, os.Remove(filepath.Join(n.dir, "charter.toml")))
	}
	misspell := func(n freshNode) { n.write(config.Name, "lam = true\n") }
	const signingOnly = "--network= --listen 127.0.0.1:9470 --lan"

	tests := []struct {
		name, first, rerun string
		prepare            func(freshNode)
		code               int
		want               string
	}{
		{name: "wrong passphrase", rerun: "--lan --passphrase-file ~/wrong", code: cli.ExitError, want: "use its pass"},
		{name: "bad name", rerun: "--lan --name .", code: cli.ExitUsage, want: "invalid --name"},
		{name: "bad network", rerun: "--network moon", code: cli.ExitConfig, want: "unknown value"},
		{name: "half a login", rerun: "--chain-user u", code: cli.ExitConfig, want: "must be set together"},
		{name: "bypassed proxy", first: "--proxy 127.0.0.1:9050", rerun: "--port 7",
			code: cli.ExitConfig, want: "bypass"},
		{name: "stale refund address", first: "--refund-address " + regtestRefund, rerun: "--network signet",
			code: cli.ExitUsage, want: "pass a new one with --refund-address"},
		{name: "unknown key", prepare: misspell, rerun: "--name bob", code: cli.ExitConfig, want: "unknown key"},
		{name: "federation", first: signingOnly, prepare: federate, rerun: "--lan=false",
			code: cli.ExitError, want: "federation test"},
		{name: "renamed in a federation", first: signingOnly, prepare: federate, rerun: "--name bob",
			code: cli.ExitError, want: "federation test"},
		{name: "wrong passphrase in a federation", first: signingOnly, prepare: federate,
			rerun: "--passphrase-file ~/wrong", code: cli.ExitError, want: "use its pass"},
		{name: "restored", first: signingOnly, prepare: restore, rerun: "--lan=false",
			code: cli.ExitError, want: "federation test"},
		{name: "lost charter", first: signingOnly, prepare: loseCharter, code: cli.ExitError, want: "charter.toml"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			n := newFreshNode(t, test.first)
			if strings.HasPrefix(test.first, signingOnly) {
				delete(n.env, "FROSTFED_CHAIN_URL")
			}
			if test.prepare != nil {
				test.prepare(n)
			}

			keepUntouched(t, n.dir)
			n.run("init "+test.rerun).want(t, test.code, test.want, "hint: ")
		})
	}
}

func TestIdenticalSetupCanBeRepeated(t *testing.T) {
	t.Parallel()
	node := must.Get(regtest.Open(""))
	t.Cleanup(func() { must.Do(t, node.Close()) })
	flags := "--lan --listen 127.0.0.1:9470 --chain-url " + chaintest.Serve(t, node)
	n := newFreshNode(t, flags)
	delete(n.env, "FROSTFED_CHAIN_URL")
	create := "create --name test --pool --cards " + newNode(t, "bob", 9471).cardFile()
	n.run(create).want(t, cli.ExitOK)
	must.Get(node.Mine(120, []byte{0x51})) // changes the default birthday

	keepUntouched(t, n.dir)
	n.run("init --name alice --network regtest --work-factor 10 "+flags).want(t, cli.ExitOK, "card didn't change")
	n.run(create).want(t, cli.ExitOK)

	for _, other := range []string{"--name other", "--payday-every 100", "--birthday 7"} {
		n.run(create+" "+other).want(t, cli.ExitError, "already belongs to another federation")
	}
	for _, other := range []string{"--public-network", "--public-network --name other"} {
		n.run(create+" "+other).want(t, cli.ExitError, "already belongs to federation test")
	}
	n.run("init --refund-address "+regtestRefund).want(t, cli.ExitError, "already belongs to federation test")
}

func TestCharterFileIsCheckedAgainstTheIDInItsComment(t *testing.T) {
	t.Parallel()
	alice, bob := newNode(t, "alice", 9470), newNode(t, "bob", 9471)
	alice.run("create --name test --cards "+bob.cardFile(), cli.ExitOK)
	charter := must.Get(datadir.Dir(alice.dir).Charter())
	text, id := string(must.Get(charter.Text())), charter.ID().String()
	edit := func(old, replacement string) string { return writeInput(t, strings.Replace(text, old, replacement, 1)) }
	const refusal = "don't match the federation ID in its comment"

	for _, file := range []string{edit("'test'", "'other'"), edit(id, id+"\n# Federation ID: "+id[1:])} {
		bob.run("admin charter "+file, cli.ExitError, refusal)
		bob.run("create --yes --charter "+file, cli.ExitError, refusal)
	}
	for _, comment := range []string{"", id + "\r", strings.ToUpper(id), id[:8] + "...", "checked by phone"} {
		bob.run("create --yes --charter "+edit(id, comment), cli.ExitOK)
	}
}

func TestInitOnlyWarnsAboutRealFundsOnMainnet(t *testing.T) {
	n := newFreshNode(t, "")
	for network, want := range map[string]bool{"mainnet": true, "signet": false} {
		o := n.run("init --network "+network).want(t, cli.ExitOK)
		if got := strings.Contains(o.stderr, "real funds"); got != want {
			t.Errorf("init on %s warned = %t, want %t:\n%s", network, got, want, o.stderr)
		}
	}
}

func TestInitRerunKeepsTheCardIfTheSettingsCannotBeSaved(t *testing.T) {
	n := newFreshNode(t, "")
	const inline = "network = 'regtest'\nchain = {url = 'http://127.0.0.1:1'}\n"
	n.write(config.Name, inline)
	card := n.read("card.txt")

	n.run("init --name bob --chain-url 127.0.0.1:2").want(t, cli.ExitError, "hint: edit chain.url")

	if n.read("card.txt") != card {
		t.Error("the card changed")
	}
	if got := n.read(config.Name); got != inline {
		t.Errorf("config.toml = %q, want %q", got, inline)
	}
}

func TestInitRerunKeepsCardAddressesFromTheEnvironment(t *testing.T) {
	n := newFreshNode(t, "--lan")
	n.env["FROSTFED_LISTEN"] = "127.0.0.1:7"
	n.run("admin card").want(t, cli.ExitOK)
	settings := n.read(config.Name)

	n.run("init --name alice").want(t, cli.ExitOK, "card didn't change")
	n.run("init --name bob").want(t, cli.ExitOK, "^addresses +/ip4/127.0.0.1/tcp/7$")

	if got := n.read(config.Name); got != settings {
		t.Errorf("config.toml changed:\n%s", got)
	}
}

func TestInitRerunUpdatesTheCardAfterAnEditByHand(t *testing.T) {
	for _, flag := range []string{"--announce", "--listen"} {
		n := newFreshNode(t, flag+" 127.0.0.1:7")
		n.write(config.Name, strings.ReplaceAll(n.read(config.Name), `/tcp/7"`, `/tcp/8"`))

		n.run("init").want(t, cli.ExitOK, "^addresses +/ip4/127.0.0.1/tcp/8", "Your card changed")
		n.run("init").want(t, cli.ExitOK, "^addresses +/ip4/127.0.0.1/tcp/8", "card didn't change")
	}
}

// Two overlapping runs of init can leave one's seed with the other's card.
func TestCardOfAnotherSeedIsRefused(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	const (
		flags   = "--network= --lan --listen 127.0.0.1:0"
		create  = "create --name test --yes --cards ~/bob/card.txt"
		refusal = "card does not belong to this master seed"
	)
	n, other := newFreshNode(t, flags), newFreshNode(t, flags)
	delete(n.env, "FROSTFED_CHAIN_URL")
	n.run("init --dir ~/bob --name bob --work-factor 10").want(t, cli.ExitOK)
	n.write("card.txt", other.read("card.txt"))

	for _, line := range []string{create, "create --name test --members 2 --timeout 10s"} {
		n.run(line).want(t, cli.ExitError, refusal, "rerun 'frostfed init'")
	}

	n.run("init --name alice").want(t, cli.ExitOK, "Your card changed")
	n.run(create).want(t, cli.ExitOK)

	n.write("card.txt", other.read("card.txt"))
	for _, line := range []string{"run", "doctor --preflight"} {
		if o := n.run(line); o.code == cli.ExitOK || !strings.Contains(o.stdout+o.stderr, refusal) {
			t.Errorf("%s: %v, want a failure with %q", line, o, refusal)
		}
	}
}

func TestInitRerunFinishesAnInterruptedSetup(t *testing.T) {
	n := newFreshNode(t, "")
	must.Do(t, os.Remove(config.Path(n.dir)))
	n.write("invitation.txt", "left by a join that didn't write the charter")

	n.run("init --name alice --network regtest").want(t, cli.ExitOK, "card didn't change")

	if got := n.settings()["network"]; got != "regtest" {
		t.Errorf("network = %q, want regtest", got)
	}
}

func TestRenamedFounderRefusesACharterWithItsOldName(t *testing.T) {
	alice := newFreshNode(t, "--network= --listen 127.0.0.1:9470 --lan")
	delete(alice.env, "FROSTFED_CHAIN_URL")
	bob := newNode(t, "bob", 9471)
	bob.run("create --name test --cards "+filepath.Join(alice.dir, "card.txt"), cli.ExitOK)
	adopt := "create --yes --charter " + filepath.Join(bob.dir, "charter.toml")

	alice.run("init --name eve").want(t, cli.ExitOK, "card changed. Anyone who has the old one needs the new one")
	alice.run(adopt).want(t, cli.ExitError, "as alice instead of eve", "name back")

	charter := must.Get(datadir.Dir(bob.dir).Charter())
	invitation := must.Get(membership.NewInvitation(charter, 0, charter.Founders, charter.Founders[0].NodeID(), nil))
	alice.run("join "+invitation.String()).want(t, cli.ExitError, "as alice instead of eve", "name back")

	alice.run("init --name alice").want(t, cli.ExitOK)
	alice.run(adopt).want(t, cli.ExitOK)
}

func TestJoinTellsAFileFromAnInvitation(t *testing.T) {
	alice := newNode(t, "alice", 9470)

	alice.run("join missing.txt", cli.ExitError, "open missing.txt")
	alice.run("join frostinvite1:AAAA", cli.ExitError, "entire line")
}

func TestInitWarnsUntilItCanReachTheBitcoinNode(t *testing.T) {
	n := newFreshNode(t, "--chain-url 127.0.0.1:1")
	delete(n.env, "FROSTFED_CHAIN_URL")
	const advice = "hint: .*frostfed init --chain-url URL"
	n.run("init").want(t, cli.ExitOK, "warning: bitcoin node", advice)
	n.run("create --name test --members 2").want(t, cli.ExitNotReady, advice)

	node := must.Get(regtest.Open(""))
	t.Cleanup(func() { must.Do(t, node.Close()) })
	if o := n.run("init --chain-url "+chaintest.Serve(t, node)).want(t, cli.ExitOK); o.stderr != "" {
		t.Errorf("init printed %q, want no warning", o.stderr)
	}
}

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/archive/archivetest"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/store"
)

var phrase = []byte("correct horse battery")

func initDir(t *testing.T, name string) Dir {
	t.Helper()
	dir := Dir(filepath.Join(t.TempDir(), name))
	if err := Init(dir, testConfig(name), phrase, keystore.WorkFast, false); err != nil {
		t.Fatal(err)
	}
	return dir
}

func testConfig(name string) Config {
	cfg := DefaultConfig(name, "regtest")
	cfg.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	return cfg
}

func openKeys(t *testing.T, dir Dir) *Keys {
	t.Helper()
	keys, err := dir.OpenKeys(phrase)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func charterOf(t *testing.T, network string, dirs ...Dir) *membership.Charter {
	t.Helper()
	var cards []*membership.Card
	for i, dir := range dirs {
		card, err := Card(openKeys(t, dir), testConfig(fmt.Sprintf("member%d", i)), time.Unix(1, 0))
		if err != nil {
			t.Fatal(err)
		}
		cards = append(cards, card)
	}
	charter, err := membership.NewCharter("test", network, 0, cards)
	if err != nil {
		t.Fatal(err)
	}
	return charter
}

func TestInitModes(t *testing.T) {
	dir := initDir(t, "alice")
	err := filepath.WalkDir(string(dir), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		if strings.HasPrefix(entry.Name(), ".") {
			t.Errorf("%s was left", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := LoadConfig(string(dir))
	if err != nil || cfg.Name != "alice" || cfg.Network != "regtest" {
		t.Fatalf("%+v, %v", cfg, err)
	}
}

func TestInitChangesNothing(t *testing.T) {
	for name, spoil := range map[string]func(Dir) error{
		"a member":      func(Dir) error { return nil },
		"only a seed":   func(d Dir) error { return os.Remove(d.ConfigPath()) },
		"only a config": func(d Dir) error { return os.RemoveAll(d.keys()) },
		"a dangling config": func(d Dir) error {
			return errors.Join(os.Remove(d.ConfigPath()), os.RemoveAll(d.keys()), os.Symlink("nowhere", d.ConfigPath()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := initDir(t, "alice")
			if err := spoil(dir); err != nil {
				t.Fatal(err)
			}
			before := snapshot(t, dir)
			if err := Init(dir, testConfig("bob"), phrase, keystore.WorkFast, false); !errors.Is(err, ErrInitialized) {
				t.Fatalf("got %v", err)
			}
			if after := snapshot(t, dir); after != before {
				t.Errorf("was\n%s\nis\n%s", before, after)
			}
		})
	}
}

func snapshot(t *testing.T, dir Dir) string {
	t.Helper()
	var out strings.Builder
	filepath.WalkDir(string(dir), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			body, err := os.ReadFile(path)
			fmt.Fprintf(&out, "%s %v %x\n", path, err, body)
		}
		return nil
	})
	return out.String()
}

// An init that fails leaves nothing that stops the next one.
func TestInitFailsWhole(t *testing.T) {
	dir := Dir(filepath.Join(t.TempDir(), "alice"))
	if err := Init(dir, testConfig("alice"), []byte("short"), keystore.WorkFast, false); err == nil {
		t.Fatal("a short passphrase is accepted")
	}
	if err := Init(dir, testConfig("no spaces"), phrase, keystore.WorkFast, false); !errors.Is(err, ErrConfig) {
		t.Fatalf("got %v", err)
	}
	if err := Init(dir, testConfig("alice"), phrase, keystore.WorkFast, false); err != nil {
		t.Fatal(err)
	}
	if _, err := dir.OpenKeys([]byte("another phrase")); !errors.Is(err, keystore.ErrPassphrase) {
		t.Fatalf("got %v", err)
	}
	if _, err := Dir(t.TempDir()).OpenKeys(phrase); !errors.Is(err, keystore.ErrMissing) || !strings.Contains(hint.Of(err), "frostfed init") {
		t.Fatalf("got %v", err)
	}
}

func TestConfigRefusals(t *testing.T) {
	for name, r := range map[string]struct {
		change func(*Config)
		says   string
	}{
		"no name":          {func(c *Config) { c.Name = "" }, "name:"},
		"name":             {func(c *Config) { c.Name = "al ice" }, "name:"},
		"no network":       {func(c *Config) { c.Network = "" }, "network:"},
		"network":          {func(c *Config) { c.Network = "moonnet" }, "moonnet"},
		"no listen":        {func(c *Config) { c.Listen = nil }, "listen:"},
		"listen":           {func(c *Config) { c.Listen = []string{"127.0.0.1:9470"} }, "listen:"},
		"announce":         {func(c *Config) { c.Announce = []string{"example.org"} }, "announce:"},
		"seed":             {func(c *Config) { c.Seeds = []string{"nonsense"} }, "seeds:"},
		"seed without ID":  {func(c *Config) { c.Seeds = []string{"/ip4/127.0.0.1/tcp/1"} }, "/p2p/"},
		"metrics":          {func(c *Config) { c.Metrics = "9471" }, "metrics:"},
		"metrics by name":  {func(c *Config) { c.Metrics = "localhost:9471" }, "metrics:"},
		"log level":        {func(c *Config) { c.LogLevel = "loud" }, "log_level:"},
		"poll":             {func(c *Config) { c.Chain.PollSeconds = 0 }, "chain.poll_seconds:"},
		"home":             {func(c *Config) { c.Chain.CookieFile = "~/.bitcoin/.cookie" }, "chain.cookie_file:"},
		"backend":          {func(c *Config) { c.Chain.Backend = "oracle" }, "chain.backend:"},
		"no peers":         {func(c *Config) { c.Chain.Backend = "neutrino" }, "chain.peers:"},
		"peers of rpc":     {func(c *Config) { c.Chain.Peers = []string{"192.0.2.1"} }, "chain.peers:"},
		"peer":             {func(c *Config) { c.Chain.Backend, c.Chain.Peers = "neutrino", []string{"http://x"} }, "chain.peers:"},
		"light on mainnet": {func(c *Config) { c.Network, c.Chain.Backend = "mainnet", "neutrino" }, "chain.light_signer"},
		"pool's window":    {func(c *Config) { c.Pool.Multiplier = 0.5 }, "pool.difficulty_multiplier:"}, // p2poolv2 takes it for 0
		"fee":              {func(c *Config) { c.Policy.FeeMax = 0 }, "policy.fee_max:"},
		"allow list":       {func(c *Config) { c.Policy.AllowList = []string{"1abc"} }, "policy.allow_list:"},
		"external":         {func(c *Config) { c.Policy.External = []string{""} }, "policy.external:"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig("alice")
			r.change(&cfg)
			err := cfg.Validate()
			if err == nil || !strings.Contains(err.Error()+hint.Of(err), r.says) {
				t.Fatalf("got %v, want it to say %q", err, r.says)
			}
			dir := Dir(filepath.Join(t.TempDir(), "new"))
			if err := Init(dir, cfg, phrase, keystore.WorkFast, false); !errors.Is(err, ErrConfig) {
				t.Errorf("init: %v", err)
			}
			if _, err := os.Lstat(string(dir)); !errors.Is(err, fs.ErrNotExist) {
				t.Error("init made the folder all the same")
			}
		})
	}
	var key *policy.ConfigError
	cfg := testConfig("alice")
	cfg.Policy.MinConfirmations = 0
	if err := cfg.Validate(); !errors.As(err, &key) || key.Key != "min_confirmations" {
		t.Errorf("got %v", err)
	}
}

func TestConfigFile(t *testing.T) {
	good, err := testConfig("alice").Text()
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range map[string]struct {
		text []byte
		says string
	}{
		"unknown key":       {append([]byte("nmae = 'alice'\n"), good...), `line 1: unknown key "nmae"`},
		"unknown table key": {append(good, "\ncolour = 'red'\n"...), "colour"},
		"syntax":            {append([]byte("name = \n"), good...), "line 1"},
		"type":              {[]byte("name = 'alice'\nnetwork = 'regtest'\nlisten = 'x'\n"), "line 3"},
		"huge":              {make([]byte, maxConfigFile+1), "at most"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, configFile), r.text, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadConfig(dir); err == nil || !strings.Contains(err.Error(), r.says) {
			t.Errorf("%s: got %v, want it to say %q", name, err, r.says)
		}
	}
	marked := t.TempDir()
	if err := os.WriteFile(filepath.Join(marked, configFile), []byte("\ufeffname = 'alice'\nnetwork = 'signet'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if cfg, err := LoadConfig(marked); err != nil || cfg.Name != "alice" {
		t.Errorf("with a byte order mark: %+v, %v", cfg, err)
	}
	if _, err := LoadConfig(t.TempDir()); !errors.Is(err, ErrConfig) || !strings.Contains(hint.Of(err), "frostfed init") {
		t.Errorf("missing: %v", err)
	}
}

// A file may name no more than member and network: the rest is as init writes it.
func TestConfigDefaults(t *testing.T) {
	for _, network := range membership.Networks {
		dir := t.TempDir()
		text := fmt.Sprintf("name = 'alice'\nnetwork = '%s'\n", network)
		if err := os.WriteFile(filepath.Join(dir, configFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadConfig(dir); err != nil || !reflect.DeepEqual(got, DefaultConfig("alice", network)) {
			t.Errorf("%s: %+v, %v", network, got, err)
		}
	}
}

func TestAdopt(t *testing.T) {
	alice, bob := initDir(t, "alice"), initDir(t, "bob")
	if _, err := alice.Charter(); !errors.Is(err, ErrNoCharter) {
		t.Fatalf("got %v", err)
	}
	one, other := charterOf(t, "regtest", alice, bob), charterOf(t, "signet", alice, bob)
	if err := alice.Adopt(one); err != nil {
		t.Fatal(err)
	}
	if err := alice.Adopt(one); err != nil {
		t.Errorf("the same again: %v", err)
	}
	if err := alice.Adopt(other); !errors.Is(err, ErrCharterUsed) {
		t.Errorf("another: %v", err)
	}
	if got, err := alice.Charter(); err != nil || got.ID() != one.ID() {
		t.Errorf("got %v, %v", got, err)
	}
	if err := os.WriteFile(alice.CharterPath(), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := alice.Adopt(other); !errors.Is(err, fs.ErrExist) {
		t.Errorf("over a damaged one: %v", err)
	}
}

func TestCardLeavesOutWhatCannotBeDialled(t *testing.T) {
	cfg := testConfig("alice")
	cfg.Announce = []string{"/dns4/example.org/tcp/9470"}
	cfg.Listen = []string{"/ip4/0.0.0.0/tcp/9470", "/ip6/::/tcp/9470", "/ip4/127.0.0.1/tcp/0", "/ip4/192.0.2.1/tcp/9470"}
	card, err := Card(openKeys(t, initDir(t, "alice")), cfg, time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(card.Addrs, " "); got != "/dns4/example.org/tcp/9470 /ip4/192.0.2.1/tcp/9470" {
		t.Errorf("addresses %s", got)
	}
}

// A user that can write the configuration can have the member run any command.
func TestOthersCanWrite(t *testing.T) {
	open := Dir(t.TempDir())
	if err := os.Chmod(string(open), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := Init(open, testConfig("alice"), phrase, keystore.WorkFast, false); !errors.Is(err, ErrWriters) || hint.Of(err) != "run: chmod go-w "+string(open) {
		t.Errorf("init: %v", err)
	}
	if left, err := os.ReadDir(string(open)); err != nil || len(left) > 0 {
		t.Errorf("init left %v, %v", left, err)
	}

	dir := initDir(t, "bob")
	if err := writeFile(dir.CharterPath(), nil); err != nil {
		t.Fatal(err)
	}
	var cfg Config
	for _, name := range []string{"judge", "shares"} {
		program := filepath.Join(string(dir), name)
		if err := os.WriteFile(program, nil, 0o700); err != nil {
			t.Fatal(err)
		}
		cfg.Policy.External, cfg.Pool.Command = append(cfg.Policy.External, program), program
	}
	script := filepath.Join(string(dir), "script.py")
	if err := os.WriteFile(script, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.Policy.External = []string{cfg.Policy.External[0], "-I", script, string(dir), "missing"} // an interpreter
	programs := cfg.Programs()
	if len(programs) != 3 {
		t.Fatalf("the programs are %v", programs)
	}
	if err := os.MkdirAll(dir.StatePath(), 0o700); err != nil {
		t.Fatal(err)
	}
	paths := append([]string{dir.ConfigPath(), dir.CharterPath(), dir.StatePath()}, programs...)
	for _, path := range append(paths, string(dir)) {
		if err := dir.CheckWriters(programs...); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, more := range []fs.FileMode{0o002, 0o022} {
			if err := os.Chmod(path, info.Mode()|more); err != nil {
				t.Fatal(err)
			}
			if err := dir.CheckWriters(programs...); !errors.Is(err, ErrWriters) || hint.Of(err) != "run: chmod go-w "+path {
				t.Errorf("%s with mode %v more: %v", path, more, err)
			}
		}
		if err := os.Chmod(path, info.Mode()); err != nil {
			t.Fatal(err)
		}
	}
	shared := t.TempDir()
	program := filepath.Join(shared, "judge")
	if err := errors.Join(os.WriteFile(program, nil, 0o700), os.Chmod(shared, 0o777)); err != nil {
		t.Fatal(err)
	}
	if err := dir.CheckWriters(program); !errors.Is(err, ErrWriters) || hint.Of(err) != "run: chmod o-w "+shared {
		t.Errorf("a program in a folder of everybody: %v", err)
	}
	if err := os.Chmod(shared, 0o777|fs.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if err := dir.CheckWriters(program); err != nil {
		t.Errorf("nobody can replace it: %v", err)
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to others")
	}
	for _, path := range append(paths, string(dir)) {
		if err := os.Chown(path, 12345, -1); err != nil {
			t.Fatal(err)
		}
		if err := dir.CheckWriters(programs...); !errors.Is(err, ErrWriters) || hint.Of(err) != "run: chown 0 "+path {
			t.Errorf("%s of another user: %v", path, err)
		}
		if err := os.Chown(path, 0, -1); err != nil {
			t.Fatal(err)
		}
	}
}

// A member listens on IPv4 and IPv6, and starts where one of them is missing.
func TestListenable(t *testing.T) {
	if cfg := DefaultConfig("alice", "regtest"); !slices.Equal(cfg.Listen, []string{"/ip4/0.0.0.0/tcp/9470", "/ip6/::/tcp/9470"}) {
		t.Errorf("listens on %v", cfg.Listen)
	}
	log := slog.New(slog.DiscardHandler)
	if got, err := listenable([]string{"/ip4/127.0.0.1/tcp/0", "/ip4/0.0.0.0/udp/0/quic-v1"}, log); err != nil || len(got) != 2 {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := listenable([]string{"/ip4/127.0.0.1/tcp/0", "/ip4/192.0.2.1/tcp/0"}, log); err == nil {
		t.Error("starts without an address that the operator named")
	}
	for addr, missing := range map[string]bool{"/ip6/::/tcp/9470": true, "/ip6/::/udp/9470/quic-v1": true, "/ip4/0.0.0.0/tcp/9470": true, "/ip6/2001:db8::1/tcp/9470": false} {
		for _, cause := range []error{syscall.EAFNOSUPPORT, syscall.EADDRNOTAVAIL} {
			if err := bindError(addr, os.NewSyscallError("socket", cause)); errors.Is(err, ErrNoFamily) != missing {
				t.Errorf("%s: %v", addr, err)
			}
		}
		if err := bindError(addr, syscall.EADDRINUSE); errors.Is(err, ErrNoFamily) {
			t.Errorf("%s: another process there is ignored", addr)
		}
	}
}

// deadChain is a backend that answers nothing.
type deadChain struct{ chain.Backend }

func (deadChain) Ready(context.Context) error { return chain.ErrUnavailable }
func (deadChain) FeeRate(context.Context, int) (bitcoin.SatPerKWU, error) {
	return 0, chain.ErrUnavailable
}
func (deadChain) Tip(context.Context) (chain.BlockID, error) {
	return chain.BlockID{}, chain.ErrUnavailable
}

func options(t *testing.T, dir Dir, charter *membership.Charter) Options {
	t.Helper()
	cfg, err := LoadConfig(string(dir))
	if err != nil {
		t.Fatal(err)
	}
	return Options{Dir: dir, Config: cfg, Charter: charter, Keys: openKeys(t, dir), Chain: deadChain{}, Log: slog.New(slog.DiscardHandler), Version: "test"}
}

func TestStart(t *testing.T) {
	alice, bob := initDir(t, "alice"), initDir(t, "bob")
	charter := charterOf(t, "regtest", alice, bob)
	n, err := Start(t.Context(), options(t, alice, charter))
	if err != nil {
		t.Fatal(err)
	}
	if id := n.Host.ID(); id != membership.NodeIDOf([32]byte(openKeys(t, alice).Identity[32:])) {
		t.Errorf("runs as %x", id)
	} else if name := n.Daemon.Name(id); name != "alice" {
		t.Errorf("it calls itself %q", name)
	}
	if _, err := Start(t.Context(), options(t, alice, charter)); !errors.Is(err, store.ErrLocked) {
		t.Errorf("a second process: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	n, err = Start(t.Context(), options(t, alice, charter))
	if err != nil {
		t.Fatalf("after a stop: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), options(t, alice, charterOf(t, "regtest", alice))); !errors.Is(err, store.ErrOwner) {
		t.Errorf("the database of another federation: %v", err)
	}
}

func TestStartRefusals(t *testing.T) {
	alice, bob, carol := initDir(t, "alice"), initDir(t, "bob"), initDir(t, "carol")
	for name, r := range map[string]struct {
		charter *membership.Charter
		change  func(*Options)
		want    error
	}{
		"stranger":      {charterOf(t, "regtest", bob, carol), func(*Options) {}, ErrStranger},
		"wrong network": {charterOf(t, "signet", alice, bob), func(*Options) {}, ErrConfig},
		"chain":         {charterOf(t, "regtest", alice, bob), func(o *Options) { o.Chain, o.Config.Chain.URL = nil, "ftp://x" }, ErrConfig},
	} {
		o := options(t, alice, r.charter)
		r.change(&o)
		n, err := Start(t.Context(), o)
		if !errors.Is(err, r.want) {
			t.Errorf("%s: got %v", name, err)
		}
		if err == nil {
			n.Close()
		}
		if _, err := os.Lstat(alice.StatePath()); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: a database was made", name)
		}
	}
}

// A port in use ends the start, and gives the database back.
func TestStartGivesBack(t *testing.T) {
	alice, bob := initDir(t, "alice"), initDir(t, "bob")
	o := options(t, alice, charterOf(t, "regtest", alice, bob))
	o.Config.Listen = []string{"/ip4/203.0.113.1/tcp/9470"} // not an address of this host
	if n, err := Start(t.Context(), o); err == nil {
		n.Close()
		t.Skip("this host listens on any address")
	}
	o.Config.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	n, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	// libp2p alone would share the port.
	other := options(t, bob, o.Charter)
	port, _, _ := strings.Cut(n.Host.Addrs()[0], "/p2p/")
	other.Config.Listen = []string{port}
	if _, err := Start(t.Context(), other); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("two members on one port: %v", err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

// TestDefaultTerms wants a charter to be possible with them on each network.
func TestDefaultTerms(t *testing.T) {
	var dirs []Dir
	for i := range 4 {
		dirs = append(dirs, initDir(t, fmt.Sprintf("member%d", i)))
	}
	for _, name := range membership.Networks {
		network, err := bitcoin.ParseNetwork(name)
		if err != nil {
			t.Fatal(err)
		}
		terms := DefaultTerms(network)
		for n := 1; n <= len(dirs); n++ {
			if _, err := membership.NewBonded("pool", name, charterOf(t, name, dirs[:n]...).Cards, terms); err != nil {
				t.Errorf("%d members on %s: %v", n, name, err)
			}
		}
		// A deposit that comes right after a transition may wait for the next one.
		if terms.DepositDelay/2 < terms.MinEpoch {
			t.Errorf("%s: a deposit is too old after %d blocks, epochs have %d", name, terms.DepositDelay/2, terms.MinEpoch)
		}
	}
}

func TestHostKeys(t *testing.T) {
	plain := openKeys(t, initDir(t, "alice"))
	if _, err := plain.HostKey(1); plain.Hosts != nil || err == nil {
		t.Error("a second host key without a ratchet")
	}
	if k, err := plain.HostKey(0); err != nil || k.Public() != plain.Host.Public() {
		t.Error("the card's key is another")
	}
	dir := Dir(filepath.Join(t.TempDir(), "bob"))
	if err := Init(dir, testConfig("bob"), []byte("short"), keystore.WorkFast, true); err == nil {
		t.Fatal("a short passphrase")
	}
	if err := Init(dir, testConfig("bob"), phrase, keystore.WorkFast, true); err != nil {
		t.Fatal(err)
	}
	keys := openKeys(t, dir)
	card, err := Card(keys, testConfig("bob"), time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	first, err := keys.HostKey(0)
	if err != nil || card.Host != first.Public() {
		t.Errorf("the card has another host key: %v", err)
	}
	second, err := keys.HostKey(1)
	if err != nil || second.Public() == first.Public() {
		t.Fatal("one key for two epochs")
	}
	if err := keys.Hosts.Erase(0); err != nil {
		t.Fatal(err)
	}
	again := openKeys(t, dir)
	if _, err := again.HostKey(0); !errors.Is(err, memberkey.ErrErased) || again.Host.Public() != [33]byte{} {
		t.Errorf("an erased key is there: %v", err)
	}
	if k, err := again.HostKey(1); err != nil || k.Public() != second.Public() {
		t.Errorf("the next key is lost: %v", err)
	}
	if again.Bond.Public() != keys.Bond.Public() || !again.Identity.Equal(keys.Identity) {
		t.Error("other keys changed")
	}
	if _, err := Card(again, testConfig("bob"), time.Unix(1, 0)); !errors.Is(err, memberkey.ErrErased) {
		t.Errorf("a card of an erased key: %v", err)
	}
}

// Neighbours are named as in the charter, and those that joined later by peer ID.
func TestNeighboursByName(t *testing.T) {
	alice, later := archivetest.Somebody(t, "alice"), archivetest.Somebody(t, "later")
	charter, err := membership.NewCharter("pool", "regtest", 1, []*membership.Card{alice.Card})
	if err != nil {
		t.Fatal(err)
	}
	want := []peer.ID{peer.ID(alice.Card.NodeID()), peer.ID(later.Card.NodeID())}
	if got, err := neighbours(charter, []string{"alice", want[1].String()}); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := neighbours(charter, []string{"later"}); !errors.Is(err, ErrConfig) {
		t.Errorf("a stranger's name: %v", err)
	}
}

// An operator who admits all applicants still decides on everything else.
func TestAdmitAllIsAboutApplicants(t *testing.T) {
	judge := BondConfig{Admit: admitAll}.admit()
	if judge(&membership.Proposal{Kind: membership.Join}) != membership.Approve || judge(&membership.Proposal{Kind: membership.Refresh}) != membership.Ask {
		t.Error("it approves other than applicants, or not these")
	}
}

package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/p2p"
)

// Config is the configuration file of a member.
type Config struct {
	Name     string   `toml:"name" comment:"Name of this member, shown to the others."`
	Network  string   `toml:"network" comment:"Bitcoin network, as in the charter: mainnet, testnet4, signet or regtest."`
	Listen   []string `toml:"listen" comment:"Multiaddrs to listen on. The member starts only if it can use all of them; a machine without IPv6, or without IPv4, leaves those out."`
	Announce []string `toml:"announce" comment:"Where others reach this member, if that is no address of this machine: multiaddrs, e.g. /ip4/192.0.2.1/tcp/9470 or /dns4/alice.example.org/tcp/9470."`
	Seeds    []string `toml:"seeds" comment:"Nodes to connect to first: multiaddrs ending in /p2p/ID, or /dnsaddr/NAME. One that answers is enough."`

	Reachability string `toml:"reachability" comment:"auto, public or private: whether others can dial this member. auto: other nodes try. A private member is reached through relays, and through holes in its router."`
	QUIC         bool   `toml:"quic" comment:"Allow /udp/PORT/quic-v1 in listen. Direct QUIC connections are sealed by TLS 1.3, all others by Noise."`
	LAN          bool   `toml:"lan" comment:"All members are in one private network: publish its addresses, and dial them when strangers name them."`
	PortMapping  bool   `toml:"port_mapping" comment:"Ask the router to forward the port, by UPnP or NAT-PMP."`
	Relay        bool   `toml:"relay" comment:"When public, relay for members, and a little for strangers."`

	Overlay    bool     `toml:"overlay" comment:"Reach members without a connection through other members, encrypted end to end, and forward for others."`
	Neighbours []string `toml:"neighbours" comment:"For tests: the only members to connect to, by name, or by peer ID if they joined later. Empty: all."`

	Metrics  string        `toml:"metrics" comment:"IP address and port for /metrics, /livez and /readyz, e.g. 127.0.0.1:9471. Anyone who reaches it can read them. Empty: off."`
	LogLevel string        `toml:"log_level" comment:"debug, info, warn or error."`
	API      APIConfig     `toml:"api" comment:"Ways to this member beside the socket in the data folder, which has all rights."`
	Chain    ChainConfig   `toml:"chain" comment:"This member's own Bitcoin node, the only one that it trusts."`
	Keys     KeysConfig    `toml:"keys" comment:"When key generation continues without members that lie or are away."`
	Bond     BondConfig    `toml:"bond" comment:"Only in a federation with bonds."`
	Pool     PoolConfig    `toml:"pool" comment:"Only for the miners of a mining pool, whose coinbase pays this federation."`
	Policy   policy.Config `toml:"policy" comment:"Rules by which this member signs. Amounts in satoshi, fee rates in sat/vB."`
}

// APIConfig says where the API is served beside the operator's socket.
type APIConfig struct {
	ReadSocket string   `toml:"read_socket" comment:"Unix socket that can only read, for a status page or an exporter: mode 0660, relative to the data folder. Empty: none."`
	Listen     string   `toml:"listen" comment:"IP address and port for callers with a token ('frostfed token new'), e.g. 127.0.0.1:9472. With TLS, unless only this machine can reach it. Empty: off."`
	Page       string   `toml:"page" comment:"IP address and port of the member's page ('frostfed open'), e.g. 0.0.0.0:9473 in a container. With TLS, unless only this machine can reach it. Empty: any free port of 127.0.0.1."`
	Hosts      []string `toml:"hosts" comment:"Names by which callers reach listen and page, e.g. pool.example.org. IP addresses and localhost always work."`
	CertFile   string   `toml:"cert_file" comment:"TLS certificate for listen and page in PEM, with key_file. Empty: the member makes api.crt in the data folder, which clients must know."`
	KeyFile    string   `toml:"key_file" comment:"Key of cert_file, in PEM."`
}

func (c APIConfig) check() error {
	var problems []error
	if filepath.Clean(c.ReadSocket) == socketFile {
		err := fmt.Errorf("api.read_socket: %s has all rights", socketFile)
		problems = append(problems, hint.Add(err, "choose another name, e.g. %s", readSocketFile))
	}
	for _, host := range c.Hosts {
		if host == "" || strings.ContainsAny(host, ":/ *") {
			problems = append(problems, fmt.Errorf("api.hosts: %q is not a host name, e.g. pool.example.org", host))
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		problems = append(problems, hint.New("api.cert_file and api.key_file belong together", "give both or none"))
	}
	problems = append(problems, checkAddress("api.listen", c.Listen, "9472"), checkAddress("api.page", c.Page, "9473"))
	return hint.Join(problems...)
}

// KeysConfig says what this member does when a key generation is held up. Lies are
// proven; silence is a matter of patience.
type KeysConfig struct {
	Exclusion      bool `toml:"exclusion" comment:"Whether keys that this member proposes may be generated without members that lie or are away."`
	MinSpare       int  `toml:"min_spare" comment:"How many members more than the threshold must share a key from which somebody was left out."`
	SilenceMinutes int  `toml:"silence_minutes" comment:"Minutes of silence, 1 to 10000, after which this member votes to continue without a member."`
}

// PoolConfig says how this member learns who worked for the pool's blocks.
type PoolConfig struct {
	Source      string  `toml:"source" comment:"p2poolv2, hydrapool, command, file or none: then this member credits nobody, and leaves it to the others."`
	URL         string  `toml:"url" comment:"HTTP API of this member's own pool node, e.g. http://127.0.0.1:46884."`
	Command     string  `toml:"command" comment:"Program that gets a block hash as its argument and prints who worked for the block, as JSON or CSV. Exit code 75: not known yet."`
	Folder      string  `toml:"folder" comment:"Folder with one file for each block: HASH.json or HASH.csv."`
	Multiplier  float64 `toml:"difficulty_multiplier" comment:"As in the configuration of the pool's p2poolv2 nodes, which all have the same: how much work of the past counts for a block."`
	Listen      string  `toml:"listen" comment:"IP address and port for your own pool nodes, e.g. 127.0.0.1:9480: the address to pay, balances, proofs, last wills. Do not make it public. Empty: off."`
	Public      string  `toml:"public" comment:"As listen, for miners and everybody else, with separate limits. Empty: off."`
	AddressFile string  `toml:"address_file" comment:"File that always has the address to pay, as JSON, for pool nodes that read files. Empty: none."`
}

// BondConfig is about this member's bond and about applicants.
type BondConfig struct {
	Refund   string `toml:"refund" comment:"Address of your wallet, for the bond when you leave. Fixed when you become a member."`
	ValueSat int64  `toml:"value_sat" comment:"Bond of this member in satoshi. 0: the least that the charter allows."`
	Admit    string `toml:"admit" comment:"How applicants are judged: by people (frostfed approve, reject), or all: everybody with a deposit is approved."`
}

// ChainConfig says which node this member asks.
type ChainConfig struct {
	Backend      string   `toml:"backend" comment:"rpc: your own btcd or Bitcoin Core. neutrino: a light client, for nodes that do not sign, and for tests."`
	Peers        []string `toml:"peers" comment:"For neutrino: HOST or HOST:PORT of nodes that serve compact filters. Only these are asked. Empty: found through DNS."`
	LightSigner  bool     `toml:"light_signer" comment:"Allow signing on mainnet with neutrino alone. Its peers can deceive this member."`
	URL          string   `toml:"url" comment:"JSON-RPC of btcd or Bitcoin Core, e.g. http://127.0.0.1:8332."`
	CookieFile   string   `toml:"cookie_file" comment:"Bitcoin Core's cookie file, read at each call. It overrides user and password_file."`
	User         string   `toml:"user" comment:"User of the JSON-RPC, with password_file."`
	PasswordFile string   `toml:"password_file" comment:"File whose first line is the password of user."`
	CertFile     string   `toml:"cert_file" comment:"TLS certificate of btcd for an https URL. No other certificate is then trusted."`
	PollSeconds  int      `toml:"poll_seconds" comment:"Seconds between two looks at the chain, 1 to 600."`
	ScanFrom     uint32   `toml:"scan_from" comment:"Only after the database was lost: height from which to look for coins. 0: since each key was generated. See Restore in docs/run/recover.md."`
}

// DefaultPort is where members listen unless told otherwise.
const DefaultPort = 9470

const maxConfigFile = 1 << 20

// ErrConfig is the class of errors about the configuration file.
var ErrConfig = errors.New("invalid configuration")

// DefaultConfig is what init writes.
func DefaultConfig(name, network string) Config {
	cfg := Config{
		Name: name, Network: network,
		Listen:   []string{fmt.Sprintf("/ip4/0.0.0.0/tcp/%d", DefaultPort), fmt.Sprintf("/ip6/::/tcp/%d", DefaultPort)},
		Announce: []string{}, Seeds: []string{}, Reachability: string(p2p.ReachAuto), Relay: true, Overlay: true, Neighbours: []string{}, LogLevel: "info",
		Keys:   KeysConfig{Exclusion: true, MinSpare: 1, SilenceMinutes: 10},
		Chain:  ChainConfig{Backend: backendRPC, Peers: []string{}, URL: defaultURL[network], PollSeconds: 10},
		Policy: policy.DefaultConfig(), Bond: BondConfig{Admit: admitPeople}, Pool: PoolConfig{Source: "none", Multiplier: 1},
		API: DefaultAPI(),
	}
	cfg.Policy.AllowList, cfg.Policy.External = []string{}, []string{}
	if network == "regtest" {
		cfg.Chain.PollSeconds, cfg.Policy.MinConfirmations = 1, 1
	}
	return cfg
}

// DefaultAPI is a socket that can only read.
func DefaultAPI() APIConfig { return APIConfig{ReadSocket: readSocketFile, Hosts: []string{}} }

var defaultURL = map[string]string{
	"mainnet": "http://127.0.0.1:8332", "testnet4": "http://127.0.0.1:48332",
	"signet": "http://127.0.0.1:38332", "regtest": "http://127.0.0.1:18443",
}

// InvalidConfig marks each problem in err as an ErrConfig.
func InvalidConfig(err error) error {
	return hint.Wrap(err, func(err error) error { return fmt.Errorf("%w: %w", ErrConfig, err) })
}

// LoadConfig reads dir/config.toml strictly. It reports all problems, joined by hint.Join.
func LoadConfig(dir string) (Config, error) { return Dir(dir).Config(func(*Config) {}) }

// Config is LoadConfig with flags and environment variables, which override applies before the values are checked.
func (d Dir) Config(override func(*Config)) (Config, error) {
	cfg, _, err := d.readConfig(override)
	if err != nil {
		return Config{}, err
	}
	return cfg, nil
}

// readConfig also returns a configuration with problems, for further checks, if the file could be decoded.
func (d Dir) readConfig(override func(*Config)) (cfg Config, decoded bool, err error) {
	path := d.ConfigPath()
	text, err := readText(path, maxConfigFile)
	if errors.Is(err, fs.ErrNotExist) {
		err := fmt.Errorf("%w: %s is missing", ErrConfig, path)
		return Config{}, false, hint.Add(err, "make a data folder with 'frostfed init --dir %s'", d)
	}
	if err != nil {
		return Config{}, false, fmt.Errorf("read configuration: %w", err)
	}
	var chosen struct{ Network string }
	_ = toml.Unmarshal(text, &chosen) // some defaults follow from it; what is wrong shows below
	cfg = DefaultConfig("", chosen.Network)
	err = toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields().Decode(&cfg)
	inFile := func(err error) error { return fmt.Errorf("%w: %s: %w", ErrConfig, path, err) }
	problems := []error{hint.Wrap(explainTOML(err), inFile)}
	if unknownKeys := new(toml.StrictMissingError); err != nil && !errors.As(err, &unknownKeys) {
		return Config{}, false, problems[0]
	}
	ofFile := make(map[string]bool)
	for _, problem := range hint.Split(cfg.Validate()) {
		ofFile[problem.Error()] = true
	}
	override(&cfg)
	for _, problem := range hint.Split(cfg.Validate()) {
		if ofFile[problem.Error()] {
			problems = append(problems, inFile(problem))
		} else {
			problems = append(problems, fmt.Errorf("%w: with flags and environment applied: %w", ErrConfig, problem))
		}
	}
	return cfg, true, hint.Join(problems...)
}

// Text returns the file form, with comments.
func (c Config) Text() ([]byte, error) {
	body, err := toml.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("write configuration: %w", err)
	}
	return append([]byte("# Configuration of a frostfed member. Unknown keys are errors.\n\n"), body...), nil
}

// Programs returns the paths of the programs that this member runs, and of files among the arguments of the external
// command: of an interpreter that is the program. What is missing is left out.
func (c Config) Programs() (paths []string) {
	names := []string{c.Pool.Command}
	if command := c.Policy.External; len(command) > 0 {
		names = append(names, command[0])
		for _, arg := range command[1:] {
			if info, err := os.Stat(arg); err == nil && info.Mode().IsRegular() {
				paths = append(paths, arg)
			}
		}
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// Reload takes over from next what may change while the member runs, and returns the keys that it took over and
// the others that differ, in order: those need a restart.
func (c *Config) Reload(next Config) (applied, restart []string, err error) {
	before, err := c.keys()
	if err != nil {
		return nil, nil, err
	}
	after, err := next.keys()
	if err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(after)) {
		if reflect.DeepEqual(before[key], after[key]) {
			continue
		}
		if key == "log_level" || strings.HasPrefix(key, "policy.") && !strings.HasPrefix(key, "policy.external") {
			applied = append(applied, key)
		} else {
			restart = append(restart, key)
		}
	}
	next.Policy.External, next.Policy.ExternalStays, next.Policy.ExternalTimeout = c.Policy.External, c.Policy.ExternalStays, c.Policy.ExternalTimeout
	c.LogLevel, c.Policy = next.LogLevel, next.Policy
	return applied, restart, nil
}

// keys returns the values by key, as in policy.fee_max.
func (c Config) keys() (map[string]any, error) {
	text, err := c.Text()
	if err != nil {
		return nil, err
	}
	var sections map[string]any
	if err := toml.Unmarshal(text, &sections); err != nil {
		return nil, fmt.Errorf("read own configuration: %w", err)
	}
	out := make(map[string]any)
	for name, value := range sections {
		if section, ok := value.(map[string]any); ok {
			for key, value := range section {
				out[name+"."+key] = value
			}
		} else {
			out[name] = value
		}
	}
	return out, nil
}

// explainTOML adds the line and the key, which the library keeps out of Error(). Unknown keys are one problem each.
func explainTOML(err error) error {
	var strict *toml.StrictMissingError
	if errors.As(err, &strict) && len(strict.Errors) > 0 {
		var problems []error
		for _, unknown := range strict.Errors {
			row, _ := unknown.Position()
			problems = append(problems, fmt.Errorf("line %d: unknown key %q", row, strings.Join(unknown.Key(), ".")))
		}
		return hint.Join(problems...)
	}
	var decode *toml.DecodeError
	if errors.As(err, &decode) {
		row, col := decode.Position()
		if key := decode.Key(); len(key) > 0 {
			err = fmt.Errorf("key %q: %w", strings.Join(key, "."), err)
		}
		return fmt.Errorf("line %d, column %d: %w", row, col, err)
	}
	return err
}

package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/process"
	"github.com/frostfed/frostfed/internal/store"
)

// ErrUnavailable marks a problem that may end without anybody changing the member's files: another process has a
// port, or the machine does not have an address yet.
var ErrUnavailable = errors.New("the address is not available")

// Preflight is what a member needs to start, as far as it could be read.
type Preflight struct {
	Config  Config
	Charter *membership.Charter
	Keys    *Keys // nil if they were not asked for

	Running  bool    // a daemon answers on the socket of this folder
	Warnings []error // what does not prevent the start; each has a hint
}

// Preflight checks everything that a start of the member depends on, except for the content of the database (see
// CheckState), and returns all problems at once, joined by hint.Join. It leaves the folder as it is, and can run
// beside the daemon. 'frostfed run' and 'frostfed config check' both call it, so they cannot disagree.
//
// override applies flags and environment variables to the configuration. openKeys may be nil. It is told whether
// problems were found so far, so that it need not ask a person for a passphrase in vain; it may return nil, nil.
func (d Dir) Preflight(override func(*Config), openKeys func(failed bool) (*Keys, error)) (Preflight, error) {
	var p Preflight
	var problems []error
	add := func(err error) { problems = append(problems, hint.Split(err)...) }

	cfg, decoded, err := d.readConfig(override)
	if _, missing := os.Stat(string(d)); missing != nil {
		return p, err // every other check would only repeat that there is no folder
	}
	add(err)
	p.Config, p.Running = cfg, answers(d.Socket())
	add(d.CheckWriters(cfg.Programs()...))
	p.Charter, err = d.Charter()
	add(err)
	if p.Charter != nil && p.Charter.Terms != nil {
		_, err := archive.Dir(d.Epochs()).HasCharter(p.Charter)
		add(err)
	}
	seedErr := keystore.Check(d.keys())
	if errors.Is(seedErr, keystore.ErrMissing) {
		seedErr = hint.Add(seedErr, "put back keys/seed.age from the backup: see Restore in docs/run/recover.md")
	}
	add(seedErr)
	add(d.checkStateFolder())
	add(api.CheckTokens(d.Tokens()))
	add(checkSocket(d.Socket()))
	if decoded {
		add(d.checkServices(cfg))
		add(cfg.CheckPorts(p.Running))
		if p.Charter != nil {
			add(d.checkFit(cfg, p.Charter))
		}
		p.Warnings = append(cfg.missingFiles(), process.LowLimits()...)
	}
	if seedErr == nil && openKeys != nil {
		p.Keys, err = openKeys(len(problems) > 0)
		add(err)
	}
	if p.Keys != nil && p.Charter != nil {
		_, join, err := Options{Dir: d, Charter: p.Charter, Keys: p.Keys}.member()
		if err == nil && join != nil {
			_, err = join.start(archive.Dir(d.Epochs()))
		}
		add(err)
	}
	return p, hint.Join(problems...)
}

// CheckState returns the error that opening the database would give, without changing the database. It finds
// nothing while a daemon has the database open. Start makes the same checks when it takes the database's lock.
func (d Dir) CheckState(p Preflight) error {
	state, err := d.ReadState()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, store.ErrLocked) {
		return nil
	}
	if err != nil || p.Charter == nil {
		return err
	}
	id := p.Charter.ID()
	owner := id[:]
	if p.Keys != nil {
		owner = append(owner, p.Keys.ID()...)
	}
	if !bytes.HasPrefix(state.Owner, owner) {
		return fmt.Errorf("read database in %s: %w", d.StatePath(), store.ErrOwner)
	}
	return nil
}

// checkFit compares the configuration with the charter.
func (d Dir) checkFit(cfg Config, charter *membership.Charter) error {
	var network error
	if cfg.Network != charter.Network {
		network = fmt.Errorf("%w: network is %q but the charter is for %q", ErrConfig, cfg.Network, charter.Network)
		network = hint.Add(network, "set network = %q in %s", charter.Network, d.ConfigPath())
	}
	_, err := neighbours(charter, cfg.Neighbours)
	return hint.Join(network, err)
}

// checkServices builds the clients and loads the files that the configuration names, as the start will. It contacts
// nobody.
func (d Dir) checkServices(cfg Config) error {
	var problems []error
	if network, err := bitcoin.ParseNetwork(cfg.Network); err == nil { // Validate reports it otherwise
		_, err := newPoolNode(cfg.Pool, network)
		problems = append(problems, err)
	}
	if chain := cfg.Chain; !chain.Light() && chain.CertFile != "" {
		if err := rpc.CheckCertFile(chain.CertFile); err != nil {
			err = fmt.Errorf("%w: chain.cert_file: %w", ErrConfig, err)
			problems = append(problems, hint.Add(err, "give the whole path of the node's certificate, e.g. rpc.cert"))
		}
	}
	if path := d.ReadSocket(cfg.API); path != "" {
		if err := checkSocket(path); err != nil {
			err = fmt.Errorf("api.read_socket: %w", err)
			problems = append(problems, hint.Add(err, "choose a short path in a folder that exists, or none"))
		}
	}
	cert, key := cfg.API.CertFile, cfg.API.KeyFile
	if cert == "" && (isRemote(cfg.API.Listen) || isRemote(cfg.API.Page)) {
		if own, ownKey := d.APICert(); exists(own) { // otherwise the start makes it
			cert, key = own, ownKey
		}
	}
	if cert != "" && key != "" && (cfg.API.Listen != "" || cfg.API.Page != "") {
		_, err := api.LoadTLS(cert, key, cfg.API.Hosts)
		problems = append(problems, err)
	}
	return hint.Join(problems...)
}

// CheckPorts binds each address of the configuration for a moment. If running is true, a port that is in use is no
// problem, since the daemon itself may have it.
func (c Config) CheckPorts(running bool) error {
	var problems, noFamily []error
	for _, e := range c.endpoints() {
		switch err := e.bind(); {
		case err == nil, running && errors.Is(err, syscall.EADDRINUSE):
		case errors.Is(err, ErrNoFamily):
			noFamily = append(noFamily, fmt.Errorf("%s: %q: %w", e.key, e.text, err))
		case errors.Is(err, fs.ErrPermission):
			problems = append(problems, hint.Add(fmt.Errorf("%s: %q: %w", e.key, e.text, err),
				"use a port from 1024 on, or grant the capability CAP_NET_BIND_SERVICE"))
		default:
			problems = append(problems, hint.Add(fmt.Errorf("%s: %q: %w: %w", e.key, e.text, ErrUnavailable, err),
				"see that it is an address of this machine, and that nobody else has the port ('ss -ltnp' shows it)"))
		}
	}
	if len(noFamily) == len(c.Listen) { // one of IPv4 and IPv6 is enough
		problems = append(problems, noFamily...)
	}
	return hint.Join(problems...)
}

// checkStateFolder checks that the database is private, and that it and the socket can be written.
func (d Dir) checkStateFolder() error {
	database := filepath.Join(d.StatePath(), store.File)
	problems := []error{filemode.CheckPrivate(database)}
	for _, folder := range []string{string(d), d.StatePath()} {
		if !exists(folder) {
			continue
		}
		f, err := os.CreateTemp(folder, durable.Unfinished)
		if err == nil {
			err = errors.Join(f.Close(), os.Remove(f.Name()))
		}
		if err != nil {
			problems = append(problems, notWritable(folder, err))
		}
	}
	if f, err := os.OpenFile(database, os.O_RDWR, 0); err == nil {
		problems = append(problems, f.Close())
	} else if !errors.Is(err, fs.ErrNotExist) {
		problems = append(problems, notWritable(database, err))
	}
	return hint.Join(problems...)
}

func notWritable(path string, err error) error {
	if cause := errors.Unwrap(err); cause != nil {
		err = cause // without the name of the temporary file
	}
	return hint.Add(fmt.Errorf("user %d cannot write to %s: %w", os.Geteuid(), path, err),
		"mount it writable, with free space, and give it to this user or to one of its groups (fsGroup in Kubernetes)")
}

// missingFiles warns of files that the member only needs later, and that may appear in the meantime.
func (c Config) missingFiles() (warnings []error) {
	programs := [][2]string{{"pool.command", c.Pool.Command}}
	if len(c.Policy.External) > 0 {
		programs = append(programs, [2]string{"policy.external", c.Policy.External[0]})
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program[1]); err != nil && program[1] != "" {
			warnings = append(warnings, hint.Add(fmt.Errorf("%s: %w", program[0], err),
				"install the program or correct its path; every call of it fails until then"))
		}
	}
	key, login := "chain.cookie_file", c.Chain.CookieFile
	if login == "" {
		key, login = "chain.password_file", c.Chain.PasswordFile
	}
	if login != "" && !c.Chain.Light() {
		if err := readable(login); err != nil {
			warnings = append(warnings, hint.Add(fmt.Errorf("%s: %w", key, err),
				"give the whole path, and let this user read the file; a cookie exists only while the node runs"))
		}
	}
	return warnings
}

func readable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// checkSocket returns an error if no socket can be made at path. A socket that is there already is no problem.
func checkSocket(path string) error {
	if err := api.CheckSocketPath(path); err != nil {
		return err
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
		return hint.Add(fmt.Errorf("%w: %s exists and is not a socket", api.ErrSocketPath, path), "move it away")
	}
	_, err := os.Stat(filepath.Dir(path))
	return err
}

func answers(socket string) bool {
	conn, err := net.Dial("unix", socket)
	return err == nil && conn.Close() == nil
}

// isRemote reports whether other machines can reach a listener at address.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !net.ParseIP(host).IsLoopback()
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

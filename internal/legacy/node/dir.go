// Package node assembles a member from its data folder: configuration, charter,
// keys, database, network, chain backend and daemon. The command 'run' starts one
// of them, the demo five.
package node

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/filemode"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Files of a data folder.
const (
	configFile  = "config.toml"
	charterFile = "charter.toml"
	cardFile    = "card.txt"
	keysDir     = "keys"
	stateDir    = "state"
	neutrinoDir = "neutrino"
	epochsDir   = "epochs"
	socketFile  = "frostfed.sock"

	readSocketFile = "read.sock" // not longer than the other: paths of sockets are short
	tokensFile     = "tokens.json"
	apiCertFile    = "api.crt"
	apiKeyFile     = "api.key"
	openFile       = "open.html"
)

const maxCharterFile = 512 << 10

// Errors about data folders.
var (
	ErrInitialized = errors.New("this folder holds a member already")
	ErrNoCharter   = errors.New("the federation has no charter yet")
	ErrCharterUsed = errors.New("this member already belongs to a federation")
	ErrWriters     = filemode.ErrWriters
)

// Dir is the data folder of a member.
type Dir string

// Socket is where the running daemon can be asked.
func (d Dir) Socket() string { return filepath.Join(string(d), socketFile) }

// ReadSocket is the socket that can only read; empty: none.
func (d Dir) ReadSocket(c APIConfig) string {
	if c.ReadSocket == "" || filepath.IsAbs(c.ReadSocket) {
		return c.ReadSocket
	}
	return filepath.Join(string(d), c.ReadSocket)
}

// Tokens is the file with the hashes of tokens.
func (d Dir) Tokens() string { return filepath.Join(string(d), tokensFile) }

// APICert are the files of the certificate that the member makes, and of its key.
func (d Dir) APICert() (cert, key string) {
	return filepath.Join(string(d), apiCertFile), filepath.Join(string(d), apiKeyFile)
}

// OpenPath is the file through which a browser learns the address of the member's page.
func (d Dir) OpenPath() string { return filepath.Join(string(d), openFile) }

// ConfigPath is the configuration file.
func (d Dir) ConfigPath() string { return filepath.Join(string(d), configFile) }

// CharterPath is the file of the charter.
func (d Dir) CharterPath() string { return filepath.Join(string(d), charterFile) }

// StatePath is the folder of the database.
func (d Dir) StatePath() string { return filepath.Join(string(d), stateDir) }

// Epochs is the archive of the federation's epochs (package archive).
func (d Dir) Epochs() string { return filepath.Join(string(d), epochsDir) }

func (d Dir) cardPath() string { return filepath.Join(string(d), cardFile) }
func (d Dir) keys() string     { return filepath.Join(string(d), keysDir) }
func (d Dir) neutrino() string { return filepath.Join(string(d), neutrinoDir) }

// Init makes the data folder of a new member: a fresh seed, encrypted with the
// passphrase, the configuration and the card. It changes nothing that is already there.
//
// With bonds the host keys are a ratchet of their own, so that past ones can be
// destroyed; without, the only one follows from the seed.
func Init(dir Dir, cfg Config, passphrase []byte, workFactor int, bonds bool) error {
	if err := cfg.Validate(); err != nil {
		return InvalidConfig(err)
	}
	if keystore.Exists(dir.keys()) || keystore.HasHosts(dir.keys()) {
		return hint.Add(fmt.Errorf("%w: %s", ErrInitialized, dir), "its seed is never overwritten: choose another folder")
	}
	if _, err := os.Lstat(dir.ConfigPath()); err == nil {
		return hint.Add(fmt.Errorf("%w: %s exists", ErrInitialized, dir.ConfigPath()), "choose another folder")
	}
	text, err := cfg.Text()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(string(dir), 0o700); err != nil {
		return fmt.Errorf("make data folder: %w", err)
	}
	if err := dir.CheckWriters(); err != nil {
		return err
	}
	seed := make([]byte, memberkey.SeedSize)
	defer clear(seed)
	if _, err := rand.Read(seed); err != nil {
		return fmt.Errorf("read randomness: %w", err)
	}
	// The seed last: a folder with a seed is a member.
	if err := writeFile(dir.ConfigPath(), text); err != nil {
		return err
	}
	if bonds {
		err = keystore.CreateHosts(dir.keys(), seed)
	}
	if err == nil {
		err = dir.initCard(cfg, seed)
	}
	if err == nil {
		err = keystore.Create(dir.keys(), seed, passphrase, workFactor)
	}
	if err != nil {
		return errors.Join(err, os.Remove(dir.ConfigPath()), os.RemoveAll(dir.cardPath()), keystore.RemoveHosts(dir.keys()))
	}
	return nil
}

func (d Dir) initCard(cfg Config, seed []byte) error {
	keys, err := d.deriveKeys(seed)
	if err != nil {
		return err
	}
	card, err := Card(keys, cfg, time.Now())
	if err != nil {
		return err
	}
	return d.KeepCard(card)
}

// ChangePassphrase encrypts the member's seed anew, see keystore.ChangePassphrase. A running member does not
// notice.
func (d Dir) ChangePassphrase(old, passphrase []byte) error {
	return keystore.ChangePassphrase(d.keys(), old, passphrase, keystore.WorkDefault)
}

// CheckWriters returns an ErrWriters for each of the folder, the configuration, the charter, the database's folder and
// the programs that untrusted users can change (see package filemode). Such users could choose the commands that this
// member runs and the members that it trusts, or make it forget its votes by moving the database.
func (d Dir) CheckWriters(programs ...string) error {
	var problems []error
	for _, path := range []string{string(d), d.ConfigPath(), d.CharterPath(), d.StatePath()} {
		problems = append(problems, filemode.CheckWriters(path))
	}
	for _, path := range programs {
		problems = append(problems, filemode.CheckProgram(path))
	}
	return hint.Join(problems...)
}

// Keys are the keys of a member. Where Hosts is not nil, host keys come from it, and
// the embedded Host is that of the card or, when that was erased, empty.
type Keys struct {
	*memberkey.Keys
	Hosts *keystore.Hosts
}

// ID is the member that the keys belong to.
func (k *Keys) ID() protocols.NodeID {
	return membership.NodeIDOf([32]byte(k.Identity.Public().(ed25519.PublicKey)))
}

// errNoHostKey means a number that a member without a ratchet has no key for.
var errNoHostKey = errors.New("this member has no host key with that number")

// HostKey returns the host key with that number; 0 is the card's.
func (k *Keys) HostKey(number uint32) (*memberkey.HostKey, error) {
	switch {
	case k.Hosts != nil:
		return k.Hosts.Key(number)
	case number != 0:
		return nil, errNoHostKey
	}
	return &k.Host, nil
}

// eraseHostKey destroys the host keys up to that number, of which the last is public.
func (k *Keys) eraseHostKey(number uint32, public [33]byte) error {
	key, err := k.Hosts.Key(number)
	switch {
	case errors.Is(err, memberkey.ErrErased):
	case err != nil:
		return err
	case key.Public() != public:
		return fmt.Errorf("host key %d is another one than was used", number)
	}
	return k.Hosts.Erase(number) // also ends what an earlier try did not
}

// OpenKeys decrypts the seed and derives the member's keys. It changes nothing, so it is safe on a backup and beside
// a running member.
func (d Dir) OpenKeys(passphrase []byte) (*Keys, error) {
	seed, err := keystore.Open(d.keys(), passphrase)
	if errors.Is(err, keystore.ErrMissing) {
		return nil, hint.Add(err, "make a member with 'frostfed init --dir %s'", d)
	}
	if err != nil {
		return nil, err
	}
	defer clear(seed)
	return d.deriveKeys(seed)
}

func (d Dir) deriveKeys(seed []byte) (*Keys, error) {
	derived, err := memberkey.Derive(seed, 0)
	if err != nil || !keystore.HasHosts(d.keys()) {
		return &Keys{Keys: derived}, err
	}
	hosts, err := keystore.OpenHosts(d.keys(), seed)
	if err != nil {
		return nil, err
	}
	derived.Host.Wipe()
	derived.Host = memberkey.HostKey{}
	switch card, err := hosts.Key(0); {
	case err == nil:
		derived.Host = *card
	case !errors.Is(err, memberkey.ErrErased):
		return nil, err
	}
	return &Keys{derived, hosts}, nil
}

// Card makes the member's card, with the addresses of its configuration.
func Card(keys *Keys, cfg Config, now time.Time) (*membership.Card, error) {
	if _, err := keys.HostKey(0); err != nil {
		return nil, fmt.Errorf("make card: %w", err)
	}
	return membership.NewCard(keys.Keys, cfg.Name, uint64(now.Unix()), cardAddrs(cfg), randomAux)
}

func cardAddrs(cfg Config) []string {
	addrs := append([]string{}, cfg.Announce...)
	for _, a := range cfg.Listen {
		if !unspecified(a) && !strings.HasSuffix(a, "/tcp/0") { // the others cannot dial those
			addrs = append(addrs, a)
		}
	}
	return addrs[:min(len(addrs), 8)]
}

// KeepCard writes the member's card to its folder, where KeptCard reads it without a passphrase.
func (d Dir) KeepCard(card *membership.Card) error {
	return durable.Replace(d.cardPath(), []byte(card.String()+"\n"), 0o600)
}

// KeptCard returns the card that KeepCard wrote last. It is nil if there is none, or if the configuration now has another name or
// other addresses.
func (d Dir) KeptCard(cfg Config) *membership.Card {
	text, err := readText(d.cardPath(), maxCharterFile)
	if err != nil {
		return nil
	}
	card, err := membership.ParseCard(string(text))
	if err != nil || card.Name != cfg.Name || !slices.Equal(card.Addrs, cardAddrs(cfg)) {
		return nil
	}
	return card
}

func randomAux() (out [32]byte) {
	rand.Read(out[:]) // never fails: the runtime ends the process instead
	return out
}

// CheckBonds is Keys.CheckBonds, without the keys.
func (d Dir) CheckBonds(cfg Config, bonds bool) error {
	if keystore.HasHosts(d.keys()) {
		return nil
	}
	return new(Keys).CheckBonds(cfg, bonds)
}

// Charter reads the charter of the federation this member belongs to.
func (d Dir) Charter() (*membership.Charter, error) {
	text, err := readText(d.CharterPath(), maxCharterFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, hint.Add(ErrNoCharter, "found one with the others: 'frostfed found'; or exchange cards ('frostfed card'), then run 'frostfed charter new' or 'frostfed charter adopt FILE'")
	}
	if err != nil {
		return nil, fmt.Errorf("read charter: %w", err)
	}
	charter, err := membership.ParseCharter(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.CharterPath(), err)
	}
	return charter, nil
}

// Adopt makes this member a member of the charter's federation, permanently.
func (d Dir) Adopt(charter *membership.Charter) error {
	if old, err := d.Charter(); err == nil {
		if old.ID() == charter.ID() {
			return nil
		}
		return hint.Add(fmt.Errorf("%w: %s (%s)", ErrCharterUsed, old.Name, old.ID()), "one data folder serves one federation")
	}
	text, err := charter.Text()
	if err != nil {
		return err
	}
	return writeFile(d.CharterPath(), text)
}

// writeFile writes a file that is either absent or whole, never over another.
func writeFile(path string, body []byte) error {
	if err := durable.Create(path, body, 0o600); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

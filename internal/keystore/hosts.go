package keystore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
)

// In a federation whose members change, shares of past keys must be destroyed, and a
// share follows from public data and a host key. So such a member's host keys do not
// follow from the seed but from a ratchet of their own, in a file
//
//	hosts-N:  "frostfed hosts 1\n" | N u32 | nonce [12] | AES-256-GCM(state [32])
//
// N is the number of the first key that is left. The file's key follows from the seed:
// either is useless without the other. To erase keys is to write the file with a
// higher number, to overwrite the one before with zeros, and to remove it. Copies that
// the file system or a backup keeps are beyond reach: see Backup in docs/run/recover.md.
const (
	hostsHeader = "frostfed hosts 1\n"
	hostsPrefix = "hosts-"
	hostsSize   = len(hostsHeader) + 4 + 12 + 32 + 16
)

// Hosts is the ratchet of a member's host keys. It may be used from several goroutines.
type Hosts struct {
	dir string
	key [32]byte

	mu      sync.Mutex
	ratchet *memberkey.Ratchet
}

// Format keeps the secrets out of logs and errors, whatever the verb.
func (h *Hosts) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(host keys)") }

// HasHosts reports whether dir holds a ratchet of host keys.
func HasHosts(dir string) bool {
	numbers, err := hostsFiles(dir)
	return err == nil && len(numbers) > 0
}

// CreateHosts begins a ratchet in dir with fresh randomness. It never overwrites one.
func CreateHosts(dir string, seed []byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create key folder: %w", err)
	}
	if err := checkMode(dir, true); err != nil {
		return err
	}
	if HasHosts(dir) {
		return fmt.Errorf("%w: %s holds host keys", ErrExists, dir)
	}
	h := &Hosts{dir: dir}
	if err := h.unlock(seed); err != nil {
		return err
	}
	var state [32]byte
	defer clear(state[:])
	rand.Read(state[:]) // never fails: the runtime ends the process instead
	ratchet, err := memberkey.NewRatchet(0, state)
	if err != nil {
		return err
	}
	return h.write(ratchet)
}

// RemoveHosts takes back CreateHosts, of a member that is not to be after all.
func RemoveHosts(dir string) error {
	return destroy(filepath.Join(dir, hostsPrefix+"0"))
}

// OpenHosts opens the ratchet in dir and changes nothing, so it is safe on a backup and beside a running member. It
// returns ErrMissing if there is none.
func OpenHosts(dir string, seed []byte) (*Hosts, error) {
	if err := checkMode(dir, true); err != nil {
		return nil, err
	}
	numbers, err := hostsFiles(dir)
	if err != nil {
		return nil, err
	}
	if len(numbers) == 0 {
		return nil, fmt.Errorf("%w: no host keys", ErrMissing)
	}
	h := &Hosts{dir: dir}
	if err := h.unlock(seed); err != nil {
		return nil, err
	}
	// A file has its name only when it is whole, and the one before goes only then.
	if h.ratchet, err = h.read(numbers[len(numbers)-1]); err != nil {
		return nil, err
	}
	return h, nil
}

// Key returns the host key with that number. It returns memberkey.ErrErased for one
// that was destroyed.
func (h *Hosts) Key(number uint32) (*memberkey.HostKey, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key, err := h.ratchet.Key(number)
	if err != nil {
		return nil, err
	}
	return &key, nil
}

// First is the number of the first key that is left.
func (h *Hosts) First() uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	number, state := h.ratchet.State()
	clear(state[:])
	return number
}

// Erase destroys the host keys up to that number, and returns when the disk has done
// it. It is no error if they are gone.
func (h *Hosts) Erase(number uint32) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	before, state := h.ratchet.State()
	defer clear(state[:])
	if number < before {
		return h.sweep() // it may be again because the last time failed
	}
	next, err := memberkey.NewRatchet(before, state)
	if err == nil {
		err = next.Erase(number)
	}
	if err == nil {
		err = h.write(next)
	}
	if err != nil {
		return fmt.Errorf("erase host key: %w", err)
	}
	*h.ratchet = *next // over the old state, which is no longer held anywhere
	return h.sweep()
}

// Sweep completes an erasure that was interrupted. Only the process that holds the lock of the data folder may
// call it, because it would destroy a file that another process is writing.
func (h *Hosts) Sweep() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sweep()
}

// sweep destroys files of erased keys, and what a crash left of files that were never
// named.
func (h *Hosts) sweep() error {
	first, state := h.ratchet.State()
	clear(state[:])
	numbers, err := hostsFiles(h.dir)
	if err != nil {
		return err
	}
	unfinished, err := filepath.Glob(filepath.Join(h.dir, durable.Unfinished))
	if err != nil {
		return err
	}
	current, err := os.Stat(h.path(first))
	if err != nil {
		return fmt.Errorf("erase host key: %w", err)
	}
	var left []string
	for _, path := range unfinished {
		// A crash can leave a temporary name as a hard link to the current host keys or to the seed file, which is
		// larger. Overwriting such a file would destroy the keys, so only the name is removed.
		info, err := os.Stat(path)
		if err == nil && info.Size() > 0 && info.Size() <= int64(hostsSize) && !os.SameFile(info, current) {
			left = append(left, path)
		} else if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove unfinished key file: %w", err)
		}
	}
	for _, n := range numbers {
		if n < first {
			left = append(left, h.path(n))
		}
	}
	for _, path := range left {
		if err := destroy(path); err != nil {
			return err
		}
	}
	return nil
}

// unlock derives the key of the files.
func (h *Hosts) unlock(seed []byte) error {
	key, err := hkdf.Key(sha256.New, seed, nil, "frostfed/v1/seed/hosts", len(h.key))
	if err != nil {
		return fmt.Errorf("derive key of host keys: %w", err)
	}
	copy(h.key[:], key)
	clear(key)
	return nil
}

func (h *Hosts) aead() (cipher.AEAD, error) {
	block, err := aes.NewCipher(h.key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

func (h *Hosts) path(number uint32) string {
	return filepath.Join(h.dir, hostsPrefix+strconv.FormatUint(uint64(number), 10))
}

func (h *Hosts) write(r *memberkey.Ratchet) error {
	aead, err := h.aead()
	if err != nil {
		return err
	}
	number, state := r.State()
	defer clear(state[:])
	head := binary.BigEndian.AppendUint32([]byte(hostsHeader), number)
	nonce := make([]byte, aead.NonceSize())
	rand.Read(nonce)
	body := aead.Seal(append(slices.Clone(head), nonce...), nonce, state[:], head)
	err = durable.Create(h.path(number), body, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %s", ErrExists, h.path(number))
	}
	if err != nil {
		return fmt.Errorf("write host key: %w", err)
	}
	return nil
}

func (h *Hosts) read(number uint32) (*memberkey.Ratchet, error) {
	path := h.path(number)
	if err := checkMode(path, false); err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err != nil || info.Size() != int64(hostsSize) {
		return nil, fmt.Errorf("%w: %s", ErrDamaged, path)
	}
	body, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("open host keys: %w", err)
	}
	aead, err := h.aead()
	if err != nil {
		return nil, err
	}
	n := len(hostsHeader) + 4
	head, nonce, sealed := body[:n], body[n:n+aead.NonceSize()], body[n+aead.NonceSize():]
	if string(head) != string(binary.BigEndian.AppendUint32([]byte(hostsHeader), number)) {
		return nil, fmt.Errorf("%w: %s", ErrDamaged, path)
	}
	state, err := aead.Open(nil, nonce, sealed, head)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("%w: %s", ErrDamaged, path), "or it belongs to another seed")
	}
	defer clear(state)
	return memberkey.NewRatchet(number, [32]byte(state))
}

// hostsFiles lists the numbers of the files, ascending.
func hostsFiles(dir string) ([]uint32, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("open key folder: %w", err)
	}
	var numbers []uint32
	for _, e := range entries {
		text, ok := strings.CutPrefix(e.Name(), hostsPrefix)
		if n, err := strconv.ParseUint(text, 10, 32); ok && err == nil {
			numbers = append(numbers, uint32(n))
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// destroy overwrites a file and removes it. Where the file system or the disk writes
// elsewhere than it says, the old content stays until it is reused.
func destroy(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("erase host key: %w", err)
	}
	_, err = f.Write(make([]byte, hostsSize))
	if err = errors.Join(err, f.Sync(), f.Close(), os.Remove(path), durable.SyncDir(filepath.Dir(path))); err != nil {
		return fmt.Errorf("erase host key: %w", err)
	}
	return nil
}

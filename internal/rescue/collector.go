package rescue

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"filippo.io/age"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/reconstruct"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// A keyShare is one item of the list that a share file encrypts.
type keyShare struct {
	key    [33]byte
	secret []byte // 32 bytes of the plaintext, not a copy
}

func formShares(list *[]keyShare) func(*codec.Codec) {
	return func(c *codec.Codec) {
		codec.Items(c, list, func(s *keyShare) {
			c.Fixed(s.key[:])
			c.Next(32, &s.secret)
		})
	}
}

func shareFileName(h Holder) string { return shareFile.word + "." + h.label() }

// Share encrypts an operator's shares of all Bitcoin keys to the recipient of a [Collector], and returns the name of
// the file. Anybody who can decrypt a threshold of such files has the keys, so a person must have verified recipient.
func (f Folder) Share(federation *Federation, o *Operator, recipient *age.X25519Recipient) (string, error) {
	var list []keyShare
	for _, key := range federation.Keys {
		if secret, ok := o.shares[key.Public]; ok {
			list = append(list, keyShare{key.Public, secret})
		}
	}
	plaintext := codec.Append(make([]byte, 0, len(list)*(33+32)), formShares(&list)) // it never moves in memory
	defer clear(plaintext)

	var ciphertext bytes.Buffer
	w, err := age.Encrypt(&ciphertext, recipient)
	if err != nil {
		return "", err
	}
	_, err = w.Write(plaintext)
	if err := errors.Join(err, w.Close()); err != nil {
		return "", err
	}
	file, err := shareFile.seal(sha256.Sum256([]byte(recipient.String())), o.host, ciphertext.Bytes())
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(string(f), 0o755); err != nil {
		return "", err
	}
	name := shareFileName(Holder{Name: o.Name})
	return name, f.write(name, file)
}

// A Collector reconstructs private keys from share files. Its decryption key exists only in memory, so the files are
// worthless once its process has ended.
type Collector struct {
	// LeftOut has an ErrSigners for each key of which the operators hold too few shares.
	LeftOut []error

	identity  *age.X25519Identity
	operators []string
	keys      []*Key

	// shares holds the verified shares, by key and participant id. Only accept adds to it.
	shares map[*Key]map[int][]byte
}

// NewCollector prepares to reconstruct each key that a threshold of the named operators hold. It returns ErrSigners if
// a name is unknown or there is no such key. The caller must wipe the result after use.
func (f *Federation) NewCollector(operators []string) (*Collector, error) {
	if err := f.checkNames(operators); err != nil {
		return nil, err
	}
	identity, err := age.GenerateX25519Identity() //nolint:staticcheck // a hybrid key is too long to read out
	if err != nil {
		return nil, err
	}
	c := &Collector{identity: identity, operators: operators, shares: make(map[*Key]map[int][]byte)}
	for _, key := range f.Keys {
		if _, err := key.signersAmong(operators); err != nil {
			c.LeftOut = append(c.LeftOut, err)
		} else {
			c.keys, c.shares[key] = append(c.keys, key), make(map[int][]byte)
		}
	}
	if len(c.keys) == 0 {
		return nil, errors.Join(c.LeftOut...)
	}
	return c, nil
}

// Recipient is the age public key to which the operators encrypt their shares.
func (c *Collector) Recipient() *age.X25519Recipient { return c.identity.Recipient() }

// Wipe overwrites the collected shares.
func (c *Collector) Wipe() {
	for _, shares := range c.shares {
		for _, share := range shares {
			clear(share)
		}
	}
}

// Collect waits until a folder has a threshold of valid shares of each key, and returns the private keys. It keeps
// waiting while a file is unusable, because a good copy or another operator's file may follow. The caller wipes the
// keys.
func (c *Collector) Collect(ctx context.Context, folder Folder, progress Progress) ([]*PrivateKey, error) {
	err := poll(ctx, progress, func() ([]*FileError, error) {
		var waiting []*FileError
		for _, holder := range c.awaited() {
			if err := c.read(folder, holder); err != nil {
				waiting = append(waiting, err)
			}
		}
		awaited := Names(c.awaited())
		return slices.DeleteFunc(waiting, func(e *FileError) bool { return !slices.Contains(awaited, e.Member) }), nil
	})
	if err != nil {
		return nil, err
	}
	var keys []*PrivateKey
	for _, key := range c.keys {
		private := &PrivateKey{Key: key}
		if private.secret, err = reconstruct.Secret(key.Public, c.shares[key]); err != nil {
			return nil, fmt.Errorf("key %s: %w", key.Name, err)
		}
		keys = append(keys, private)
	}
	return keys, nil
}

// awaited returns the operators whose shares would bring a key closer to its threshold.
func (c *Collector) awaited() (holders []Holder) {
	for _, key := range c.keys {
		for id, holder := range key.Holders {
			needed := len(c.shares[key]) < key.Threshold && c.shares[key][id] == nil
			if needed && slices.Contains(c.operators, holder.Name) && !slices.Contains(Names(holders), holder.Name) {
				holders = append(holders, holder)
			}
		}
	}
	return holders
}

func (c *Collector) read(folder Folder, author Holder) *FileError {
	name := shareFileName(author)
	e, unusable := folder.open(name, shareFile, sha256.Sum256([]byte(c.Recipient().String())), author)
	if unusable != nil {
		return unusable
	}
	var plaintext []byte
	r, err := age.Decrypt(bytes.NewReader(e.body), c.identity)
	if err == nil {
		plaintext, err = io.ReadAll(r)
	}
	defer clear(plaintext)
	if err != nil {
		return &FileError{name, author.Name, fmt.Errorf("%w: it cannot be decrypted", ErrCheated)}
	}
	if err := c.accept(author, plaintext); err != nil {
		return &FileError{name, author.Name, err}
	}
	return nil
}

// accept stores those shares of one operator that match their public shares. It returns an error if any of that
// operator's shares is missing or invalid.
func (c *Collector) accept(author Holder, plaintext []byte) error {
	var list []keyShare
	if !codec.Read(plaintext, formShares(&list)) {
		return fmt.Errorf("%w: it holds no list of shares", ErrCheated)
	}
	var mismatch error
	for _, key := range c.keys {
		id := slices.IndexFunc(key.Holders, func(h Holder) bool { return h.HostKey == author.HostKey })
		if id < 0 || c.shares[key][id] != nil {
			continue
		}
		i := slices.IndexFunc(list, func(s keyShare) bool { return s.key == key.Public })
		if i < 0 || !matches(list[i].secret, key.Holders[id].PublicShare) {
			mismatch = fmt.Errorf("%w for key %s: it was made with another recovery file, or is false",
				ErrShare, key.Name)
			continue
		}
		c.shares[key][id] = slices.Clone(list[i].secret)
	}
	return mismatch
}

func matches(share []byte, public [33]byte) bool {
	signer, err := bip445.NewSigner(0, share)
	if err != nil {
		return false
	}
	defer signer.Wipe()
	return signer.PubShare() == public
}

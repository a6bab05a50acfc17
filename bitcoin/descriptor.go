package bitcoin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
)

// Descriptor returns the output descriptor for the receive and change addresses, in the form tr(xpub/<0;1>/*)#checksum
// (BIP 380, 386, 389). A descriptor wallet can import it to watch the federation's UTXOs.
func (k Key) Descriptor() string {
	return k.descriptor(fmt.Sprintf("<%d;%d>", Receive, Change))
}

var errDescriptorForm = errors.New("parse descriptor: expected tr(XPUB/<0;1>/*) with a valid XPUB and no key origin")

// ParseDescriptor is the inverse of [Key.Descriptor], but the checksum is optional. It refuses any other descriptor.
func ParseDescriptor(network Network, descriptor string) (Key, error) {
	body, checksum, _ := strings.Cut(strings.TrimSpace(descriptor), "#")
	if want, _ := descriptorChecksum(body); checksum != "" && checksum != want {
		return Key{}, errors.New("parse descriptor: wrong checksum; it may be mistyped or incomplete")
	}

	text, _, _ := strings.Cut(strings.TrimPrefix(body, "tr("), "/")
	xpub, err := hdkeychain.NewKeyFromString(text)
	if err != nil {
		return Key{}, errDescriptorForm
	}
	public, err := xpub.ECPubKey()
	if err != nil {
		return Key{}, fmt.Errorf("parse descriptor: %w", err)
	}
	key, err := NewKey(network, PublicKey(public.SerializeCompressed()), [32]byte(xpub.ChainCode()))
	if err == nil && !strings.HasPrefix(key.Descriptor(), body+"#") {
		return Key{}, errDescriptorForm
	}
	return key, err
}

// BranchDescriptor returns the output descriptor for a single branch, such as tr(xpub/0/*)#checksum. Use it with
// software that doesn't support multipath descriptors (BIP 389).
func (k Key) BranchDescriptor(b Branch) string { return k.descriptor(fmt.Sprint(uint32(b))) }

func (k Key) descriptor(branch string) string {
	d := fmt.Sprintf("tr(%s/%s/*)", k.Xpub(), branch)
	sum, _ := descriptorChecksum(d) // base58 and punctuation are always in the charset
	return d + "#" + sum
}

const (
	inputCharset = "0123456789()[],'/*abcdefgh@:$%{}IJKLMNOPQRSTUVWXYZ&+-.;<=>?!^_|~" +
		"ijklmnopqrstuvwxyzABCDEFGH`#\"\\ "
	checksumCharset = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
)

// descriptorChecksum computes the 8-character BIP 380 checksum. It returns false if s contains a character that isn't
// allowed in descriptors.
func descriptorChecksum(s string) (string, bool) {
	generator := [5]uint64{0xf5dee51989, 0xa9fdca3312, 0x1bab10e32d, 0x3706b1677a, 0x644d626ffd}
	c := uint64(1)
	feed := func(v uint64) {
		top := c >> 35
		c = (c&0x7ffffffff)<<5 ^ v
		for i, g := range generator {
			if top>>i&1 == 1 {
				c ^= g
			}
		}
	}

	// The low 5 bits of each character's position form one symbol. The high bits of each group of three characters form
	// another.
	group, size := 0, 0
	for _, r := range s {
		pos := strings.IndexRune(inputCharset, r)
		if pos < 0 {
			return "", false
		}
		feed(uint64(pos & 31))
		group = group*3 + pos>>5
		size++
		if size == 3 {
			feed(uint64(group))
			group, size = 0, 0
		}
	}
	if size > 0 {
		feed(uint64(group))
	}

	for range 8 {
		feed(0)
	}
	c ^= 1
	var out [8]byte
	for i := range out {
		out[i] = checksumCharset[c>>(5*(7-i))&31]
	}
	return string(out[:]), true
}

package setupcode

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/crypto/scrypt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// codeAlphabet is Crockford's base32, which omits letters that look like digits.
	codeAlphabet  = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	codeLength    = 24 // in characters
	codeGroupSize = 4
	checksumSize  = 2 // in bytes

	tagSalt     = "frostfed/v1/founding/salt"
	tagChecksum = "frostfed/v1/founding/checksum"

	// scryptN makes each password guess cost 64 MiB of memory and about 0.2 s, so searching half the password space
	// takes 3,500 CPU years. The salt prevents that work from being reused for another session.
	scryptN = 1 << 16
	scryptR = 8 // block size
	scryptP = 1 // parallelism
)

// PasswordSize is the length of a code's password in bytes.
const PasswordSize = 5

// ErrCode is wrapped by all errors from [ParseCode].
var ErrCode = errors.New("invalid setup code")

var codeEncoding = base32.NewEncoding(codeAlphabet).WithPadding(base32.NoPadding)

// A Code is the short secret that the starter (the founder who begins setup) shares with the other founders. Its text
// form encodes Host, Password and a 16-bit checksum as 24 characters in groups of four.
type Code struct {
	// Host is the public part: the fingerprint of the peer hosting the setup session, which uses a new random identity
	// for every session. It's used to find the session, authenticate its host and salt the password.
	Host protocols.Fingerprint

	// Password is the secret part: PasswordSize random bytes. A stack trace could print them if it were an array.
	Password string
}

func (c Code) bytes() []byte {
	sum := memberkey.Hash(tagChecksum, c.Host[:], []byte(c.Password))
	return slices.Concat(c.Host[:], []byte(c.Password), sum[:checksumSize])
}

// String returns the code's text form, which includes the secret part.
func (c Code) String() string {
	text := codeEncoding.EncodeToString(c.bytes())
	groups := slices.Collect(slices.Chunk([]byte(text), codeGroupSize))
	return string(bytes.Join(groups, []byte("-")))
}

// ParseCode parses a code typed by a person. It ignores case, dashes and spaces, and accepts O for 0 and I or L for 1.
//
// Errors wrap [ErrCode]. They don't quote the input, since even a mistyped code may contain most of the secret.
func ParseCode(text string) (Code, error) {
	lookalikes := strings.NewReplacer("O", "0", "I", "1", "L", "1")
	var chars []rune
	for _, r := range lookalikes.Replace(strings.ToUpper(text)) {
		switch {
		case unicode.IsSpace(r) || unicode.Is(unicode.Dash, r): // chat apps turn hyphens into other dashes
		case !strings.ContainsRune(codeAlphabet, r):
			group := len(chars)/codeGroupSize + 1
			return Code{}, fmt.Errorf("%w: group %d contains invalid character %q", ErrCode, group, r)
		default:
			chars = append(chars, r)
		}
	}

	raw, err := codeEncoding.DecodeString(string(chars))
	if err != nil || len(chars) != codeLength {
		return Code{}, fmt.Errorf("%w: got %d letters and digits, expected %d in groups of %d",
			ErrCode, len(chars), codeLength, codeGroupSize)
	}

	var c Code
	copy(c.Host[:], raw)
	c.Password = string(raw[len(c.Host):][:PasswordSize])
	if !bytes.Equal(raw, c.bytes()) {
		return Code{}, fmt.Errorf("%w: checksum mismatch; check for mistyped or swapped characters", ErrCode)
	}
	return c, nil
}

// A Secret is the key derived from a code. It authenticates messages between the founders and the setup session.
type Secret struct{ key string }

// Secret derives the key with scrypt, which takes about 0.2 s.
func (c Code) Secret() Secret {
	salt := append([]byte(tagSalt), c.Host[:]...)
	key, err := scrypt.Key([]byte(c.Password), salt, scryptN, scryptR, scryptP, 32)
	if err != nil {
		panic("setupcode: " + err.Error()) // unreachable: the parameters are valid constants
	}
	return Secret{key: string(key)}
}

// A route is a message's direction, sender and recipient. The MAC covers the route and the connection authenticates
// both ends, so an attacker can't reflect a message or pass it off as their own.
type route struct {
	isAnswer bool
	from, to protocols.NodeID
}

func (s Secret) mac(r route, body []byte) []byte {
	h := hmac.New(sha256.New, []byte(s.key))
	h.Write(codec.Write(func(c *codec.Codec) {
		c.Bool(&r.isAnswer)
		codec.Bytes(c, 1, &r.from)
		codec.Bytes(c, 1, &r.to)
	}))
	h.Write(body)
	return h.Sum(nil)
}

// seal encodes a message and appends its MAC.
func (s Secret) seal(r route, layout func(*codec.Codec)) []byte {
	body := codec.Write(layout)
	return append(body, s.mac(r, body)...)
}

// open decodes a message, and reports whether it is authentic and well formed.
func (s Secret) open(r route, sealed []byte, layout func(*codec.Codec)) bool {
	size := len(sealed) - sha256.Size
	if size < 0 {
		return false
	}
	body, mac := sealed[:size], sealed[size:]
	if !hmac.Equal(mac, s.mac(r, body)) {
		return false
	}
	return codec.Read(body, layout)
}

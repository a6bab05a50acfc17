package membership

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
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// A Code is what the founder who starts a meeting reads out. Its text is 24 characters of Crockford's base32, in groups
// of four, and encodes Host, Password and a checksum of 16 bits.
type Code struct {
	// Host is the public part: the fingerprint of the peer that hosts the meeting. That peer has a new random
	// identity for each meeting. Host finds the meeting, authenticates its host, and is the salt for Password.
	Host protocols.Fingerprint
	// Password is the secret part: 40 random bits.
	Password [5]byte
}

// ErrCode means a text that is not a code.
var ErrCode = errors.New("not a founding code")

const (
	// Crockford's alphabet has no letter that sounds or looks like a digit.
	codeAlphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	codeLength   = 24 // characters
	codeGroup    = 4

	codeTag = "frostfed/v1/found/code"
	sumTag  = "frostfed/v1/found/checksum"

	// codeWork is scrypt's N. One guess of a password costs 64 MiB of memory and about 0.2 s, so that half of all
	// passwords take 3,500 years of a processor. The salt makes that work useless for any other meeting.
	codeWork = 1 << 16
)

var codeText = base32.NewEncoding(codeAlphabet).WithPadding(base32.NoPadding)

// bytes returns Host, Password and the checksum.
func (c Code) bytes() []byte {
	sum := memberkey.Hash(sumTag, c.Host[:], c.Password[:])
	return slices.Concat(c.Host[:], c.Password[:], sum[:2])
}

// String returns the text of the code, which contains the secret part.
func (c Code) String() string {
	groups := slices.Collect(slices.Chunk([]byte(codeText.EncodeToString(c.bytes())), codeGroup))
	return string(bytes.Join(groups, []byte("-")))
}

// ParseCode reads a code as people write it: in either case, with any dashes and spaces, with O for 0, and with I or L
// for 1. Errors are of class ErrCode. They do not repeat the text, because most of it may be right.
func ParseCode(text string) (Code, error) {
	var chars []rune
	for _, r := range strings.NewReplacer("O", "0", "I", "1", "L", "1").Replace(strings.ToUpper(text)) {
		switch {
		case unicode.IsSpace(r) || unicode.Is(unicode.Dash, r): // chat programs replace hyphens by other dashes
		case !strings.ContainsRune(codeAlphabet, r):
			group := len(chars)/codeGroup + 1
			return Code{}, fmt.Errorf("%w: group %d has %q, which occurs in no code", ErrCode, group, r)
		default:
			chars = append(chars, r)
		}
	}
	raw, err := codeText.DecodeString(string(chars))
	if err != nil || len(chars) != codeLength {
		return Code{}, fmt.Errorf("%w: it has %d letters and digits, and a code has %d, in groups of %d",
			ErrCode, len(chars), codeLength, codeGroup)
	}
	var c Code
	copy(c.Password[:], raw[copy(c.Host[:], raw):])
	if !bytes.Equal(raw, c.bytes()) {
		return Code{}, fmt.Errorf("%w: its checksum is wrong, so a character is mistyped or out of order", ErrCode)
	}
	return c, nil
}

// Secret is the key that is derived from a code. It authenticates questions and answers.
type Secret struct{ key [32]byte }

// Secret derives the key with scrypt, which takes about 0.2 s.
func (c Code) Secret() Secret {
	key, err := scrypt.Key(c.Password[:], append([]byte(codeTag), c.Host[:]...), codeWork, 8, 1, 32)
	if err != nil {
		panic("membership: " + err.Error()) // unreachable: the parameters are valid
	}
	return Secret{key: [32]byte(key)}
}

const (
	fromFounder = 1
	fromMeeting = 2
	macSize     = sha256.Size
)

// mac binds a message to both peers. Noise proves who they are, so nobody can pass a message on as its own.
func (s Secret) mac(direction byte, from, to protocols.NodeID, body []byte) []byte {
	h := hmac.New(sha256.New, s.key[:])
	h.Write([]byte{direction, byte(len(from)), byte(len(to))})
	h.Write([]byte(from))
	h.Write([]byte(to))
	h.Write(body)
	return h.Sum(nil)
}

// seal writes a message and authenticates it.
func (s Secret) seal(direction byte, from, to protocols.NodeID, form func(*codec.Codec)) []byte {
	body := codec.Write(form) // cards and sizes were checked
	return append(body, s.mac(direction, from, to, body)...)
}

// open reads a message if it is authentic, and reports whether it is also well formed.
func (s Secret) open(direction byte, from, to protocols.NodeID, sealed []byte, form func(*codec.Codec)) bool {
	size := len(sealed) - macSize
	if size < 0 {
		return false
	}
	body, mac := sealed[:size], sealed[size:]
	return hmac.Equal(mac, s.mac(direction, from, to, body)) && codec.Read(body, form)
}

// question is a founder's message to the meeting.
type question struct {
	step       Step
	list       [32]byte // that it holds; zero: none
	commitment [32]byte // with Entered
	card       []byte   // with Entered
	number     [32]byte // with Opened and later
}

func (q *question) form(c *codec.Codec) {
	codec.Int(c, 1, &q.step)
	c.Fixed(q.list[:])
	switch q.step {
	case Entered:
		c.Fixed(q.commitment[:])
		codec.Bytes(c, 2, &q.card)
	case Opened, Agreed, Adopted:
		c.Fixed(q.number[:])
	default:
		c.Check(q.step == Looking || q.step == Left || q.step == Declined)
	}
}

// answer is the meeting's reply to a founder.
type answer struct {
	refusal refusal // why this founder cannot go on
	about   About
	stage   Step       // the last that all founders did
	did     uint32     // bit i: founder i did the next one
	list    []byte     // charter and commitments; nil if the founder holds them, or there are none
	numbers [][32]byte // by index; nil before all are open
}

func (a *answer) form(c *codec.Codec) {
	codec.Int(c, 1, &a.refusal.number)
	for _, text := range []*string{&a.refusal.who, &a.about.Name, &a.about.Network} {
		codec.Bytes(c, 1, text)
		c.Check(printable(*text, ' '))
	}
	codec.Int(c, 1, &a.about.Founders)
	c.Bool(&a.about.Bonds)
	codec.Int(c, 1, &a.stage)
	codec.Int(c, 4, &a.did)
	codec.Bytes(c, 2, &a.list)
	codec.List(c, 1, &a.numbers, func(n *[32]byte) { c.Fixed(n[:]) })
	c.Check(int(a.refusal.number) <= len(refusals) && (a.refusal.number > 0 || a.refusal.who == ""))
	c.Check(a.about.Founders > 0 && max(a.about.Founders, len(a.numbers)) <= MaxFounders && a.stage <= Adopted)
}

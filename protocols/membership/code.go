package membership

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"strings"

	"golang.org/x/crypto/scrypt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Code is the code that the founder who starts a meeting reads out: 40 random bits, eight characters.
type Code [5]byte

// ErrCode means a text that is not a code.
var ErrCode = errors.New("not a code of eight letters and digits, such as K7QM-4WXT")

// Crockford's alphabet has no letter that sounds or looks like a digit.
var codeText = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

func (c Code) String() string {
	text := codeText.EncodeToString(c[:])
	return text[:4] + "-" + text[4:]
}

// ParseCode reads a code as people write it. The error is ErrCode.
func ParseCode(text string) (Code, error) {
	text = strings.NewReplacer("-", "", " ", "", "O", "0", "I", "1", "L", "1").Replace(strings.ToUpper(text))
	raw, err := codeText.DecodeString(text)
	if err != nil || len(raw) != len(Code{}) || len(text) != 8 {
		return Code{}, ErrCode
	}
	return Code(raw), nil
}

const (
	codeTag  = "frostfed/v1/found/code"
	pointTag = "frostfed/v1/found/point"
	keyTag   = "frostfed/v1/found/key"

	// The cost of one guess: 64 MiB of memory, and about 0.2 s. Anyone who sees the meeting point in the DHT, or is asked as
	// if it were the meeting, can check guesses at home: half of 2^40 would take 3,500 years of a processor, and the
	// code is worth something for an hour.
	codeWork = 1 << 16
)

// Secret holds the values derived from a code.
type Secret struct {
	Point [32]byte // where the meeting is found in the DHT; not secret
	key   [32]byte // authenticates questions and answers
}

// Secret computes it, slowly.
func (c Code) Secret() Secret {
	stretched, err := scrypt.Key(c[:], []byte(codeTag), codeWork, 8, 1, 32)
	if err != nil {
		panic("membership: " + err.Error()) // unreachable: the parameters are valid
	}
	return Secret{Point: memberkey.Hash(pointTag, stretched), key: memberkey.Hash(keyTag, stretched)}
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

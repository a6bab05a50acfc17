package reshare

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/hostkey"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// Session limits.
const (
	MaxMembers = chilldkg.MaxParticipants // maximum size of the old or new committee
	MaxKeys    = 64
)

const (
	magic = "FFRS"

	versionPlain  = 1
	versionAbsent = 2 // only used if receivers are absent
)

// A header starts the encoding of both a session and its transcript. It contains all the parameters a receiver needs
// once the dealings have been combined.
type header struct {
	suite      Suite
	federation [32]byte
	ceremony   uint32
	oldT, newT int
	keyCount   int
	hostKeys   [][33]byte
	absent     []int // ascending receiver indices

	// init derives these from the fields above.
	group      group
	receivers  *chilldkg.SessionParams
	hostPoints []secp.Point
}

// layout is "FFRS" | version | suite | federation 32 | ceremony 4 | t 4 | t' 4 | n' 4 | K 4 | n' host keys.
// Version 2 adds the number of absent receivers and their indices, one byte each.
func (h *header) layout(c *codec.Codec) {
	for _, b := range []byte(magic) {
		c.Const(b)
	}
	version := versionPlain
	if len(h.absent) > 0 {
		version = versionAbsent
	}
	codec.Int(c, 1, &version)
	c.Check(version == versionPlain || version == versionAbsent)
	codec.Int(c, 1, &h.suite)
	c.Fixed(h.federation[:])
	codec.Int(c, 4, &h.ceremony)
	n := len(h.hostKeys)
	codec.Int(c, 4, &h.oldT, &h.newT, &n, &h.keyCount)
	c.Check(n <= MaxMembers)
	codec.Repeat(c, n, &h.hostKeys, func(key *[33]byte) { c.Fixed(key[:]) })
	if version == versionAbsent {
		codec.List(c, 1, &h.absent, func(j *int) { codec.Int(c, 1, j) })
		c.Check(len(h.absent) > 0)
	}
}

// parse decodes and validates the header at the start of b, and returns the remaining bytes.
func (h *header) parse(b []byte) (rest []byte, err error) {
	err = codec.Parse(b, func(c *codec.Codec) {
		h.layout(c)
		c.Rest(&rest)
	})
	if err != nil {
		return nil, fmt.Errorf("%w: header: %w", ErrParams, err)
	}
	return rest, h.init()
}

// init validates the header and sets its derived fields.
func (h *header) init() error {
	if h.oldT < 1 || h.oldT > MaxMembers || h.newT < 2 {
		return fmt.Errorf("%w: thresholds %d and %d", ErrParams, h.oldT, h.newT)
	}
	if h.keyCount < 1 || h.keyCount > MaxKeys {
		return fmt.Errorf("%w: %d keys, want 1 to %d", ErrParams, h.keyCount, MaxKeys)
	}
	if err := h.checkAbsent(); err != nil {
		return err
	}

	hostKeys := make([][]byte, len(h.hostKeys))
	for j := range hostKeys {
		hostKeys[j] = h.hostKeys[j][:]
	}
	var err error
	if h.receivers, err = chilldkg.NewSessionParams(hostKeys, h.newT); err != nil {
		return fmt.Errorf("%w: receivers: %w", ErrParams, err)
	}
	h.hostPoints = hostkey.Points(h.receivers)
	h.group, err = groupOf(h.suite)
	return err
}

// Suite returns the suite shared by all the session's keys.
func (h *header) Suite() Suite { return h.suite }

// Federation returns [Params.Federation].
func (h *header) Federation() [32]byte { return h.federation }

// Ceremony returns [Params.Ceremony].
func (h *header) Ceremony() uint32 { return h.ceremony }

// NewThreshold returns t', the number of new shares needed to sign.
func (h *header) NewThreshold() int { return h.newT }

// Receivers returns the new committee's host public keys, in order.
func (h *header) Receivers() [][33]byte { return slices.Clone(h.hostKeys) }

// receiver decodes a host secret key and looks up its receiver index. The caller must wipe the scalar.
func (h *header) receiver(hostSecret []byte) (host secp.Scalar, index int, err error) {
	if host, index, err = hostkey.ParseSecret(h.receivers, hostSecret); err != nil {
		err = fmt.Errorf("%w: %w", ErrHostKey, err)
	}
	return host, index, err
}

// A reader reads consecutive fields of a message whose length has been checked. It keeps the first error.
type reader struct {
	group group
	rest  []byte
	err   error
}

func (r *reader) next(n int) []byte {
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) check(ok bool, what string) {
	if !ok && r.err == nil {
		r.err = fmt.Errorf("%w: %s", ErrEncoding, what)
	}
}

// index reads a member index.
func (r *reader) index() int {
	i := binary.BigEndian.Uint32(r.next(4))
	r.check(i < MaxMembers, "member index")
	return int(i)
}

// nonce reads a dealer's public encryption nonce, which is a secp256k1 point in every suite.
func (r *reader) nonce() secp.Point {
	p, err := secp.ParsePoint(r.next(secp.PointSize))
	r.check(err == nil, "encryption nonce")
	return p
}

// commitments reads n points in the suite's group.
func (r *reader) commitments(n int, allowIdentity bool) []point {
	points := make([]point, n)
	for m := range points {
		b := r.next(r.group.pointSize())
		p, err := r.group.parsePoint(b)
		r.check(err == nil && (allowIdentity || !isIdentity(b)), "commitment")
		points[m] = p
	}
	return points
}

// ciphertexts reads n encrypted shares.
func (r *reader) ciphertexts(n int) []scalar {
	scalars := make([]scalar, n)
	for j := range scalars {
		s, err := r.group.parseScalar(r.next(scalarSize))
		r.check(err == nil, "encrypted share")
		scalars[j] = s
	}
	return scalars
}

// u32 returns v as four big-endian bytes.
func u32(v int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(v)) }

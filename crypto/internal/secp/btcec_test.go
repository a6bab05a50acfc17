//go:build !toygroup && !exponents

package secp

import (
	"bytes"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"pgregory.net/rapid"

	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// btcec is the reference for everything that both libraries implement.

func btcecPoint(p Point) btcec.JacobianPoint {
	var out btcec.JacobianPoint
	if !p.IsInfinity() {
		enc := p.Bytes()
		k, err := btcec.ParsePubKey(enc[:])
		if err != nil {
			panic(err)
		}
		k.AsJacobian(&out)
	}
	return out
}

func btcecScalar(s Scalar) *btcec.ModNScalar {
	b := s.Bytes()
	var out btcec.ModNScalar
	out.SetBytes(&b)
	return &out
}

// same compares across libraries, including infinity.
func same(p Point, q *btcec.JacobianPoint) bool {
	q.ToAffine()
	if q.X.IsZero() && q.Y.IsZero() {
		return p.IsInfinity()
	}
	enc := p.BytesOrInfinity()
	return bytes.Equal(enc[:], btcec.NewPublicKey(&q.X, &q.Y).SerializeCompressed())
}

// compare checks all arithmetic on two scalars and the points they give.
func compare(t interface{ Fatal(...any) }, a, b Scalar) {
	ba, bb := btcecScalar(a), btcecScalar(b)
	p := SecretBaseMul(a)
	q := secretMul(b, SecretBaseMul(a))
	bp, bq := btcecPoint(p), btcecPoint(q)

	var r btcec.JacobianPoint
	btcec.ScalarBaseMultNonConst(ba, &r)
	if !same(p, &r) {
		t.Fatal("aG differs")
	}
	btcec.ScalarMultNonConst(bb, &bp, &r)
	if !same(q, &r) || !same(MulVartime(b, p), &r) {
		t.Fatal("bP differs")
	}
	btcec.AddNonConst(&bp, &bq, &r)
	if !same(p.Add(q), &r) {
		t.Fatal("P+Q differs")
	}

	var aG, bQ btcec.JacobianPoint
	btcec.ScalarBaseMultNonConst(ba, &aG)
	btcec.ScalarMultNonConst(bb, &bq, &bQ)
	btcec.AddNonConst(&aG, &bQ, &r)
	if !same(DoubleMulVartime(a, b, q), &r) {
		t.Fatal("aG+bQ differs")
	}
	comparePublic(t, a, b, p)

	var sum, product, neg btcec.ModNScalar
	sum.Add2(ba, bb)
	product.Mul2(ba, bb)
	neg.NegateVal(ba)
	if got, want := a.Add(b).Bytes(), sum.Bytes(); got != want {
		t.Fatal("a+b is", got, "want", want)
	}
	if got, want := a.Mul(b).Bytes(), product.Bytes(); got != want {
		t.Fatal("a*b is", got, "want", want)
	}
	if got, want := a.Neg().Bytes(), neg.Bytes(); got != want {
		t.Fatal("-a is", got, "want", want)
	}
	if !a.Sub(b).Equal(a.Add(b.Neg())) || !a.NegIf(true).Equal(a.Neg()) || !a.NegIf(false).Equal(a) {
		t.Fatal("scalar identities fail")
	}

	var inverse btcec.ModNScalar
	inverse.InverseValNonConst(ba)
	if a.InverseVartime().Bytes() != inverse.Bytes() {
		t.Fatal("scalar inverse differs")
	}
}

// comparePublic checks the remaining operations on public points. p is aG. Each operation gives a known multiple of
// G, which btcec computes.
func comparePublic(t interface{ Fatal(...any) }, a, b Scalar, p Point) {
	check := func(name string, got Point, log Scalar) {
		var want btcec.JacobianPoint
		btcec.ScalarBaseMultNonConst(btcecScalar(log), &want)
		if !same(got, &want) {
			t.Fatal(name, "differs from btcec for the scalars", a.Bytes(), b.Bytes())
		}
	}
	ab := a.Mul(b)
	q := BaseMulVartime(b)
	check("BaseMulVartime", q, b)
	small := b.Bytes()[31]
	check("MulSmallVartime", MulSmallVartime(uint32(small), p), a.Mul(ScalarFromUint(uint64(small))))

	// The terms are b^(i+1)·(p+iq).
	const many = 40
	ks := []Scalar{b}
	ps := []Point{p}
	logs := []Scalar{a}
	sum := ab
	for i := 1; i < many; i++ {
		ks = append(ks, ks[i-1].Mul(b))
		ps = append(ps, ps[i-1].Add(q))
		logs = append(logs, logs[i-1].Add(b))
		sum = sum.Add(ks[i].Mul(logs[i]))
		if i == 2 || i == many-1 {
			check("MultiMulVartime", MultiMulVartime(ks, ps), sum)
		}
	}

	for i := range 3 {
		ps[i] = ps[i].Normalized()
	}
	for i := range 3 {
		check("Normalize", ps[i], logs[i])
	}
}

func TestArithmeticAgainstBtcec(t *testing.T) {
	level.FewCases(t)
	edge := []Scalar{
		{}, ScalarFromUint(1), ScalarFromUint(2), ScalarFromUint(1).Neg(), ScalarFromUint(2).Neg(),
		ReduceScalar([32]byte{0x80}),
	}
	for _, a := range edge {
		for _, b := range edge {
			compare(t, a, b)
		}
	}
	rapid.Check(t, func(t *rapid.T) { compare(t, drawScalar(t, "a"), drawScalar(t, "b")) })
}

func FuzzArithmetic(f *testing.F) {
	f.Add(make([]byte, 32), bytes.Repeat([]byte{0xff}, 32))
	f.Add([]byte{1}, []byte{2})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		var x, y [32]byte
		copy(x[:], a)
		copy(y[:], b)
		compare(t, ReduceScalar(x), ReduceScalar(y))
	})
}

// decode compares the codecs with btcec and checks that they round-trip. btcec accepts more formats, so it's only
// consulted for the one that we accept.
func decode(t *testing.T, b []byte) {
	p, err := ParsePoint(b)
	ref, refErr := btcec.ParsePubKey(b)
	if want := refErr == nil && len(b) == 33; (err == nil) != want {
		t.Fatalf("ParsePoint(%x): error %v, want accepted = %v", b, err, want)
	}
	if err == nil {
		enc := p.Bytes()
		y := p.v.UncompressedBytes()[PointSize:]
		if !bytes.Equal(enc[:], b) || !bytes.Equal(enc[:], ref.SerializeCompressed()) {
			t.Fatalf("point %x re-encodes as %x", b, enc)
		}
		if ry := ref.SerializeUncompressed()[33:]; !bytes.Equal(y, ry) {
			t.Fatalf("y of %x is %x, want %x", b, y, ry)
		}
	}

	q, err := ParsePointOrInfinity(b)
	zero := len(b) == 33 && bytes.Equal(b, make([]byte, 33))
	if want := zero || (refErr == nil && len(b) == 33); (err == nil) != want {
		t.Fatalf("ParsePointOrInfinity(%x): error %v, want accepted = %v", b, err, want)
	}
	if err == nil {
		if enc := q.BytesOrInfinity(); !bytes.Equal(enc[:], b) || q.IsInfinity() != zero {
			t.Fatalf("point %x re-encodes as %x", b, enc)
		}
	}

	s, err := ParseScalar(b)
	var rs btcec.ModNScalar
	if want := len(b) == 32 && !rs.SetByteSlice(b); (err == nil) != want {
		t.Fatalf("ParseScalar(%x): error %v, want accepted = %v", b, err, want)
	}
	if err == nil {
		if enc := s.Bytes(); !bytes.Equal(enc[:], b) {
			t.Fatalf("scalar %x re-encodes as %x", b, enc)
		}
		if _, err := ParseScalarNonZero(b); (err == nil) != !rs.IsZero() {
			t.Fatalf("ParseScalarNonZero(%x): error %v, want an error exactly for 0", b, err)
		}
	}

	_, err = LiftX(b)
	if _, refErr := schnorr.ParsePubKey(b); (err == nil) != (refErr == nil) {
		t.Fatalf("LiftX(%x): %v, btcec: %v", b, err, refErr)
	}
}

var (
	fieldPrime = "fffffffffffffffffffffffffffffffffffffffffffffffffffffffefffffc2f"
	order      = "fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141"
	genX       = "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
	genY       = "483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8"
)

// codecCases are the encodings that libraries are known to accept by mistake.
var codecCases = map[string]string{
	"G":                      "02" + genX,
	"-G":                     "03" + genX,
	"hybrid 06":              "06" + genX + genY,
	"hybrid 07":              "07" + genX + genY,
	"uncompressed":           "04" + genX + genY,
	"33 bytes tagged 04":     "04" + genX,
	"33 bytes tagged 06":     "06" + genX,
	"x only":                 genX,
	"one byte of infinity":   "00",
	"infinity":               "000000000000000000000000000000000000000000000000000000000000000000",
	"infinity with garbage":  "00" + genX,
	"infinity with last bit": "000000000000000000000000000000000000000000000000000000000000000001",
	"x = p":                  "02" + fieldPrime,
	"x = p+1":                "02fffffffffffffffffffffffffffffffffffffffffffffffffffffffefffffc30",
	"x not on the curve":     "020000000000000000000000000000000000000000000000000000000000000007",
	"scalar = order":         order,
	"scalar = order-1":       "fffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364140",
	"scalar 0":               "0000000000000000000000000000000000000000000000000000000000000000",
	"scalar, all ones":       "ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff",
	"scalar of 33 bytes":     "000000000000000000000000000000000000000000000000000000000000000000",
	"scalar of 31 bytes":     "01000000000000000000000000000000000000000000000000000000000000",
	"empty":                  "",
	"G with a byte too many": "02" + genX + "00",
	"G with a byte too few":  "02" + genX[:62],
	"the generator's y as x": "02" + genY,
}

func TestCodecsAgainstBtcec(t *testing.T) {
	for name, c := range codecCases {
		t.Run(name, func(t *testing.T) { decode(t, unhex(t, c)) })
	}
	for _, accepted := range []string{"02" + genX, "03" + genX} {
		if _, err := ParsePoint(unhex(t, accepted)); err != nil {
			t.Errorf("rejected %s", accepted)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range codecCases {
		b := make([]byte, len(c)/2)
		for i := range b {
			b[i] = unhexDigit(c[2*i])<<4 | unhexDigit(c[2*i+1])
		}
		f.Add(b)
	}
	f.Fuzz(decode)
}

func unhexDigit(c byte) byte {
	if c >= 'a' {
		return c - 'a' + 10
	}
	return c - '0'
}

// TestSchnorrAgainstBtcec cross-checks the implementations on 32-byte messages, the only size that btcec supports.
func TestSchnorrAgainstBtcec(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := drawScalar(t, "d")
		if d.IsZero() {
			return
		}
		var msg, aux [32]byte
		copy(msg[:], rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "msg"))
		copy(aux[:], rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "aux"))
		db := d.Bytes()
		priv, pub := btcec.PrivKeyFromBytes(db[:])

		ours, err := BIP340.Sign(d, msg[:], aux)
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := schnorr.Sign(priv, msg[:], schnorr.CustomNonce(aux))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(ours[:], theirs.Serialize()) {
			t.Fatal("signatures differ")
		}

		x := schnorr.SerializePubKey(pub)
		if !BIP340.Verify(x, msg[:], theirs.Serialize()) {
			t.Fatal("rejected btcec's signature")
		}

		msg[0] ^= 1
		if BIP340.Verify(x, msg[:], ours[:]) || theirs.Verify(msg[:], pub) {
			t.Fatal("accepted a signature for another message")
		}
	})
}

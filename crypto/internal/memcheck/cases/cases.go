//go:build memcheck

package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log"
	"slices"

	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/memcheck"
	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// operations exercise the code that handles secrets. Valgrind must not report anything for them.
var operations = []namedCase{
	{"scalar arithmetic", func() {
		a, b := secretScalar(), secretScalar()
		sink = a.Mul(b).Add(a).Sub(b).Neg().NegIf(a.Equal(b)).Bytes()
	}},
	{"base multiplication", func() { sink = secp.SecretBaseMul(secretScalar()).X() }},
	{"comparison with a public key", func() { secp.SecretMatches(secretScalar(), secp.Generator()) }},
	{"ECDH", func() { sink = secp.ECDH(secretScalar(), publicPoint()) }},
	{"DLEQ proof", func() {
		_, _, _, err := secp.DLEQProve(secretScalar(), publicPoint(), [32]byte(secret()), nil)
		check(err)
	}},
	{"host key and BIP 340 signature", signWithHostKey},
	{"BIP 445 nonce generation", func() { newNonce(secret()) }},
	{"ChillDKG and BIP 445 signature", func() { sign(generateKey()) }},
	{"ChillDKG complaint", complain},
	{"resharing and acknowledgement", func() { reshareKey() }},
	{"resharing complaint", complainAboutResharing},
	{"resharing to an absent receiver", func() { absentShare() }},
}

// controls leak on purpose. Unless Valgrind reports each of them, a clean run of the operations is meaningless.
var controls = []namedCase{
	{"secret table index", func() { sink[0] = table[secret()[0]] }},
	{"secret in a Vartime function", func() { secp.MulVartime(secretScalar(), publicPoint()) }},
	{"secret in a Point", func() { _, _ = secp.LiftX(secret()) }}, // it leaks whether or not it succeeds
	// The remaining controls show that results which must stay secret are still tracked.
	{"branch on an ECDH key", func() { branchOn(secp.ECDH(secretScalar(), publicPoint())[0]) }},
	{"branch on a host key", func() { branchOn(newHostKey().Secret()[0]) }},
	{"branch on a share from ChillDKG", func() { branchOn(generateKey()[0].SecShare.Bytes()[0]) }},
	{"branch on a reshared share", func() { branchOn(reshareKey()[0]) }},
	{"branch on an absent receiver's share", func() { branchOn(absentShare()[0]) }},
}

// Writing to sink or reading from table stops the compiler from optimizing a computation away.
var (
	sink  [32]byte
	table [256]byte
)

//go:noinline
func branchOn(b byte) {
	if b&1 == 1 {
		sink[0]++
	}
}

var secretsMade uint32

// secret returns 32 fresh bytes tracked by Valgrind. The sequence is the same on every run.
func secret() []byte {
	secretsMade++
	b := sha256.Sum256(binary.BigEndian.AppendUint32(nil, secretsMade))
	memcheck.MarkSecret(&b)
	return b[:]
}

func secretScalar() secp.Scalar { return secp.ReduceScalar([32]byte(secret())) }

func publicPoint() secp.Point { return secp.BaseMulVartime(secp.ScalarFromUint(7)) }

func newHostKey() *memberkey.HostKey {
	key, err := memberkey.DeriveHost(secret())
	check(err)
	return &key
}

func signWithHostKey() {
	_, err := newHostKey().Sign([]byte("message"), [32]byte(secret()))
	check(err)
}

// ceremony is a ChillDKG session for a 2-of-3 key.
type ceremony struct {
	hostKeys [][]byte
	params   *chilldkg.SessionParams
	session  chilldkg.SessionID
	dealings [][]byte
}

// deal starts a ceremony and has every participant deal honestly.
func deal() *ceremony {
	c := &ceremony{hostKeys: [][]byte{secret(), secret(), secret()}}
	var publicKeys [][]byte
	for _, key := range c.hostKeys {
		public, err := chilldkg.HostPubkeyGen(key)
		check(err)
		publicKeys = append(publicKeys, public[:])
	}

	var err error
	c.params, err = chilldkg.NewSessionParams(publicKeys, 2)
	check(err)
	c.session = c.params.SessionID([32]byte{}, 0)
	for _, key := range c.hostKeys {
		dealing, err := c.params.Deal(key, c.session, secret())
		check(err)
		c.dealings = append(c.dealings, dealing)
	}
	return c
}

func (c *ceremony) combine() *chilldkg.Round1 {
	var opened []*chilldkg.Dealing
	for id, message := range c.dealings {
		dealing, err := chilldkg.OpenDealing(c.params, c.session, id, message)
		check(err)
		opened = append(opened, dealing)
	}
	round, err := chilldkg.Combine(opened)
	check(err)
	return round
}

// generateKey runs a full ceremony and returns each participant's output.
func generateKey() (outputs []*chilldkg.Output) {
	c := deal()
	round := c.combine()
	recoveryData := round.EqInput()
	for id, key := range c.hostKeys {
		sig, err := round.Certify(key, c.dealings[id], secret())
		check(err)
		recoveryData = append(recoveryData, sig[:]...)
	}

	for _, key := range c.hostKeys {
		output, _, err := chilldkg.Recover(key, recoveryData)
		check(err)
		outputs = append(outputs, output)
	}
	return outputs
}

// complain has participant 0 detect a bad share from participant 1, then try to complain about both 1 and 2.
func complain() {
	c := deal()
	// Participant 1 encrypts its shares to the wrong participants. Its proofs are still valid.
	alice, bob, carol := c.params.HostPubkey(0), c.params.HostPubkey(1), c.params.HostPubkey(2)
	swapped, err := chilldkg.NewSessionParams([][]byte{carol[:], bob[:], alice[:]}, c.params.T())
	check(err)
	c.dealings[1], err = swapped.Deal(c.hostKeys[1], c.session, secret())
	check(err)

	round := c.combine()
	_, err = round.Certify(c.hostKeys[0], c.dealings[0], secret())
	if bad, ok := errors.AsType[*chilldkg.BadSharesError](err); !ok || !slices.Equal(bad.Dealers, []int{1}) {
		log.Fatalf("Certify with a bad share returned %v, want a BadSharesError for participant 1", err)
	}

	_, err = round.Complain(c.hostKeys[0], 1, secret())
	check(err)
	if _, err := round.Complain(c.hostKeys[0], 2, secret()); !errors.Is(err, chilldkg.ErrShareValid) {
		log.Fatalf("Complain about a valid share returned %v, want ErrShareValid", err)
	}
}

func newNonce(share []byte) (*bip445.SecNonce, bip445.PubNonce) {
	secnonce, pubnonce, err := bip445.NonceGen(bytes.NewReader(secret()), bip445.NonceInput{SecShare: share})
	check(err)
	return secnonce, pubnonce
}

// sign creates a signature under a tweaked key, using every participant's share.
func sign(outputs []*chilldkg.Output) {
	info := bip445.ThresholdInfo{T: outputs[0].T, ThreshPK: outputs[0].ThreshPK}
	ids := make([]int, len(outputs))
	secnonces := make([]*bip445.SecNonce, len(outputs))
	pubnonces := make([]bip445.PubNonce, len(outputs))
	for id, output := range outputs {
		ids[id] = id
		info.PubShares = append(info.PubShares, output.PubShares[id][:])
		secnonces[id], pubnonces[id] = newNonce(output.SecShare.Bytes())
	}

	group, err := bip445.NewGroup(info)
	check(err)
	set, err := group.SignerSet(ids)
	check(err)
	key, err := group.TweakCtx().Apply(bytes.Repeat([]byte{1}, 32), true)
	check(err)
	session, err := bip445.NewSession(set, key, bip445.NonceAgg(pubnonces), []byte("message"))
	check(err)

	partials := make([][bip445.PartialSigSize]byte, len(outputs))
	for id, output := range outputs {
		signer, err := bip445.NewSigner(id, output.SecShare.Bytes())
		check(err)
		partials[id], err = signer.Sign(&session, secnonces[id])
		check(err)
	}
	_, err = session.PartialSigAgg(partials)
	check(err)
}

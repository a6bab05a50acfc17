//go:build !toygroup

package rfc9591_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// Two participants generate a 2-of-2 Ed25519 key and sign with it. The standard library verifies the signature.
func Example() {
	hostSecrets := [][]byte{random(), random()}
	var hostKeys [][]byte
	for _, secret := range hostSecrets {
		public := must(chilldkg.HostPubkeyGen(secret))
		hostKeys = append(hostKeys, public[:])
	}
	params := must(rfc9591.NewParams(rfc9591.Ed25519, must(chilldkg.NewSessionParams(hostKeys, 2))))
	id := params.SessionID([32]byte(random()), 0)

	// To generate the key, everyone broadcasts a dealing, followed by a signature on the sum of the dealings.
	var dealings [][]byte
	for _, secret := range hostSecrets {
		dealings = append(dealings, must(params.Deal(secret, id, random())))
	}
	var opened []*rfc9591.Dealing
	for i, dealing := range dealings {
		opened = append(opened, must(rfc9591.OpenDealing(params, id, i, dealing)))
	}
	round := must(rfc9591.Combine(opened))
	recoveryData := round.EqInput()
	for i, secret := range hostSecrets {
		sig := must(round.Certify(secret, dealings[i], random()))
		recoveryData = append(recoveryData, sig[:]...)
	}

	// To sign, each signer sends nonce commitments, followed by a signature share.
	var key *rfc9591.Key
	shares, nonces, commitments := make([]*rfc9591.Share, 2), make([]*rfc9591.Nonce, 2), make([][]byte, 2)
	for i, secret := range hostSecrets {
		out, _, err := rfc9591.Recover(secret, recoveryData)
		if err != nil {
			log.Fatal(err)
		}
		key, shares[i] = out.Key, out.Share
		if nonces[i], commitments[i], err = key.NewNonce(out.Share, rand.Reader); err != nil {
			log.Fatal(err)
		}
	}
	message := []byte("hello")
	session := must(key.NewSession([]int{0, 1}, commitments, message))
	sig := must(session.Aggregate([][]byte{
		must(session.Sign(shares[0], nonces[0])),
		must(session.Sign(shares[1], nonces[1])),
	}))
	fmt.Println(ed25519.Verify(key.PublicKey(), message, sig))
	// Output: true
}

func random() []byte {
	b := make([]byte, 32)
	rand.Read(b)
	return b
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

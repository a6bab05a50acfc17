//go:build memcheck

package main

import (
	"errors"
	"log"
	"sync"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/cryptotest"
	"github.com/frostfed/frostfed/crypto/reshare"
)

// dealShares has two holders of a 2-of-3 key deal to three receivers. If spoil is set, dealer 1 cheats receiver 0.
func dealShares(spoil bool, absent ...int) (session *reshare.Session, dealings []*reshare.Dealing, receiver []byte) {
	outputs := generateKey()
	hostKeys := [][]byte{secret(), secret(), secret()}
	key, _ := reshare.FromChillDKG(outputs[0])
	params := reshare.Params{OldThreshold: 2, Keys: []reshare.Key{key}, NewThreshold: 2, Absent: absent}
	for _, hostKey := range hostKeys {
		public, err := chilldkg.HostPubkeyGen(hostKey)
		check(err)
		params.Receivers = append(params.Receivers, public)
	}
	session, err := reshare.NewSession(params)
	check(err)

	for dealer, hostKey := range hostKeys[:2] {
		_, share := reshare.FromChillDKG(outputs[dealer])
		encoded, err := session.Deal(dealer, hostKey, [][]byte{share}, [32]byte(secret()))
		check(err)
		if spoil && dealer == 1 {
			encoded, err = cryptotest.Spoil(session, dealer, hostKey, encoded, 0)
			check(err)
		}
		dealing, err := session.CheckDealing(dealer, encoded)
		check(err)
		dealings = append(dealings, dealing)
	}
	return session, dealings, hostKeys[0]
}

// reshareKey runs a resharing and returns the new share of receiver 0.
func reshareKey() []byte {
	session, dealings, receiver := dealShares(false)
	transcript, err := session.Combine(dealings)
	check(err)
	_, err = transcript.Acknowledge(receiver, [32]byte(secret()))
	check(err)
	_, shares, err := transcript.Shares(receiver)
	check(err)
	return shares[0]
}

// complainAboutResharing has receiver 0 check one good dealing and complain about one bad dealing.
func complainAboutResharing() {
	session, dealings, receiver := dealShares(true)
	transcript, err := session.Combine(dealings)
	check(err)
	if _, _, err := transcript.Shares(receiver); !errors.Is(err, reshare.ErrShare) {
		log.Fatalf("Shares with a bad share returned %v, want ErrShare", err)
	}
	complaint, err := session.Complain(dealings, receiver, [32]byte(secret()))
	check(err)
	check(session.VerifyComplaint(dealings[1], complaint))
}

// absentShare runs a resharing in which receiver 0 is absent, and returns its new share. The proofs are slow under
// Valgrind, so the control reuses the operation's result.
var absentShare = sync.OnceValue(func() []byte {
	session, dealings, receiver := dealShares(false, 0)
	transcript, err := session.Combine(dealings)
	check(err)
	_, shares, err := transcript.Shares(receiver)
	check(err)
	return shares[0]
})

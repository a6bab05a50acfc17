//go:build !toygroup

package chilldkg_test

import (
	"crypto/rand"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/crypto/chilldkg"
)

// Three participants generate a 2-of-3 key without a coordinator. A shared slice stands in for the broadcast.
func Example() {
	const t, n = 2, 3
	random := func() []byte {
		b := make([]byte, 32)
		rand.Read(b) // never fails
		return b
	}
	keys, pubs := make([][]byte, n), make([][]byte, n)
	for i := range keys {
		keys[i] = random()
		pub, err := chilldkg.HostPubkeyGen(keys[i])
		check(err)
		pubs[i] = pub[:]
	}
	params, err := chilldkg.NewSessionParams(pubs, t)
	check(err)
	session := params.SessionID([32]byte(random()), 0)

	broadcast := make([][]byte, n)
	for i, key := range keys {
		broadcast[i], err = params.Deal(key, session, random())
		check(err)
	}

	var recoveryData, certificate []byte
	for i, key := range keys {
		var dealings []*chilldkg.Dealing
		for id, message := range broadcast {
			dealing, err := chilldkg.OpenDealing(params, session, id, message)
			check(err)
			dealings = append(dealings, dealing)
		}
		round, err := chilldkg.Combine(dealings)
		check(err)
		sig, err := round.Certify(key, broadcast[i], random())
		check(err)
		recoveryData = round.EqInput()
		certificate = append(certificate, sig[:]...)
	}
	recoveryData = append(recoveryData, certificate...)

	for i, key := range keys {
		out, _, err := chilldkg.Recover(key, recoveryData)
		check(err)
		fmt.Println(i, out.T, "of", len(out.PubShares), len(recoveryData), "bytes of recovery data")
		out.SecShare.Wipe()
	}
	// Output:
	// 0 2 of 3 556 bytes of recovery data
	// 1 2 of 3 556 bytes of recovery data
	// 2 2 of 3 556 bytes of recovery data
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

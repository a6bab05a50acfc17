//go:build !toygroup

package cryptotest

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/testutil/dealtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The victims of bad shares complain about the dealer, and nobody else sees anything wrong.
func TestDeal(t *testing.T) {
	const n, dealer = 4, 2
	var secrets, hosts, dealings [][]byte
	for id := range n {
		secrets = append(secrets, bytes.Repeat([]byte{byte(id + 1)}, 32))
		host, err := chilldkg.HostPubkeyGen(secrets[id])
		must.Do(t, err)
		hosts = append(hosts, host[:])
	}
	params, err := chilldkg.NewSessionParams(hosts, 3)
	must.Do(t, err)

	session := chilldkg.SessionID{1}
	random := bytes.Repeat([]byte{9}, 32)
	victim := func(id int) bool { return id != 0 } // includes the cheater, which has no effect
	for id := range n {
		dealing, err := params.Deal(secrets[id], session, random)
		if id == dealer {
			dealing, err = Deal(secrets[id], params, session, random, victim)
		}
		must.Do(t, err)
		dealings = append(dealings, dealing)
	}
	opened, err := dealtest.OpenAll(chilldkg.OpenDealing, params, session, dealings)
	must.Do(t, err)
	round, err := chilldkg.Combine(opened)
	must.Do(t, err)

	for id := range n {
		_, err := round.Certify(secrets[id], dealings[id], random)
		if id == 0 || id == dealer {
			must.Do(t, err)
			continue
		}
		e, ok := errors.AsType[*chilldkg.BadSharesError](err)
		if !ok || !slices.Equal(e.Dealers, []int{dealer}) {
			t.Fatalf("Certify by participant %d: error %v, want a BadSharesError about the cheat", id, err)
		}
	}
}

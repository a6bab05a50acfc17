//go:build !toygroup

package reshare_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"log"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/reshare"
)

// The sole owner of a 1-of-1 Bitcoin key reshares it to a 2-of-3 committee. The public key stays the same.
func Example() {
	oldShare := random()
	public := must(chilldkg.HostPubkeyGen(oldShare)) // oldShare·G
	params := reshare.Params{
		Suite:        reshare.Bitcoin,
		OldThreshold: 1,
		Keys:         []reshare.Key{{Public: public[:], PublicShares: [][]byte{public[:]}}},
		NewThreshold: 2,
	}
	dealerSecret := random()
	receiverSecrets := [][]byte{random(), random(), random()}
	for _, secret := range receiverSecrets {
		params.Receivers = append(params.Receivers, must(chilldkg.HostPubkeyGen(secret)))
	}
	session := must(reshare.NewSession(params))

	dealing := must(session.Deal(0, dealerSecret, [][]byte{oldShare}, [32]byte{}))
	transcript := must(session.Combine([]*reshare.Dealing{must(session.CheckDealing(0, dealing))}))
	var acks [][reshare.AckSize]byte
	for _, secret := range receiverSecrets {
		acks = append(acks, must(transcript.Acknowledge(secret, [32]byte(random()))))
	}
	record := must(transcript.Record(acks))

	key := must(reshare.OpenRecord(record)).Keys()[0]
	fmt.Println(len(key.PublicShares), "shares; same key:", bytes.Equal(key.Public, public[:]))
	// Output: 3 shares; same key: true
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

//go:build !toygroup

package reconstruct_test

import (
	"fmt"
	"log"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/reconstruct"
)

// The secret key 7 is shared with the polynomial f(x) = 7 + 3x. Participant i holds f(i+1), and any two shares give
// the key.
func ExampleSecret() {
	scalar := func(v byte) []byte { return append(make([]byte, 31), v) }
	public, err := chilldkg.HostPubkeyGen(scalar(7)) // 7·G
	if err != nil {
		log.Fatal(err)
	}

	secret, err := reconstruct.Secret(public, map[int][]byte{0: scalar(10), 2: scalar(16)})
	fmt.Println(secret[31], err)
	_, err = reconstruct.Secret(public, map[int][]byte{0: scalar(10)})
	fmt.Println(err)
	// Output:
	// 7 <nil>
	// the shares do not give this key
}

//go:build !toygroup

package reconstruct

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

func TestOnlyAThresholdOfTrueSharesGivesTheSecret(t *testing.T) {
	scalar := func(v int) []byte {
		b := secp.ScalarFromUint(uint64(v)).Bytes()
		return b[:]
	}
	share := func(id int) []byte { return scalar(6 + 5*(id+1) + 7*(id+1)*(id+1)) }
	public := secp.SecretBaseMul(secp.ScalarFromUint(6)).Bytes() // its y is odd

	got, err := Secret(public, map[int][]byte{0: share(0), 2: share(2), 9: share(9)})
	if want := [32]byte(scalar(6)); err != nil || got != want {
		t.Errorf("three shares give %x and %v, want %x", got, err, want)
	}
	for name, shares := range map[string]map[int][]byte{
		"no share":      nil,
		"two shares":    {0: share(0), 2: share(2)},
		"a false share": {0: share(0), 2: share(2), 9: share(8)},
		"a short share": {0: share(0), 2: share(2), 9: {1}},
		"a negative id": {-1: scalar(6)},
		"a large id":    {1000: scalar(6)},
	} {
		if _, err := Secret(public, shares); !errors.Is(err, ErrShares) {
			t.Errorf("%s: got %v, want %v", name, err, ErrShares)
		}
	}
}

package keys

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
)

// TestFoundersMakeTheFirstTreasuryKey checks rule K2: the founding is a reconfiguration, and makes a key that signs.
func TestFoundersMakeTheFirstTreasuryKey(t *testing.T) {
	for _, n := range []int{2, 3, 4, 7} {
		c := found(t, n)
		key, ok := c.witness().state.Treasury()
		if !ok || key.Name != "treasury/1" || key.Kind != Treasury || key.Suite != Bitcoin || key.Committee != 1 {
			t.Fatalf("%d founders: Treasury = %+v, %t, want the Bitcoin key treasury/1 of committee 1", n, key, ok)
		}
		c.mustSign(key)
	}
}

// TestKeysOfAllSuitesOutliveAllFounders checks rule K3: every founder is replaced in turn, and the last committee signs
// under the same public keys and chain codes.
func TestKeysOfAllSuitesOutliveAllFounders(t *testing.T) {
	c := found(t, 4)
	for _, suite := range append(rfc9591.Suites(), Bitcoin) {
		c.mustSign(c.newKey(fmt.Sprint("suite", int(suite)), suite))
	}
	before := c.witness().state.Keys()
	for founder := range 4 {
		c.join(c.members[founder].id)
	}
	for founder := range 4 {
		if c.witness().replica.Committee().Has(c.members[founder].id) {
			t.Fatalf("founder %d is still a member", founder)
		}
	}
	for _, old := range before {
		key, _ := c.witness().state.Key(old.Name)
		if !bytes.Equal(key.Public, old.Public) || key.ChainCode != old.ChainCode || !key.Usable {
			t.Errorf("key after four switches = %+v, want the same public key and chain code as %+v", key, old)
		}
		c.mustSign(old)
	}
}

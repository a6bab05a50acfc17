package poolstate

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols"
)

// TestLimitsAndEndorsementsNeedTwoThirdsAtEverySize checks rules pool-9 and pool-19.
func TestLimitsAndEndorsementsNeedTwoThirdsAtEverySize(t *testing.T) {
	low, high := limitOp{Total: 20, Payee: 10}, limitOp{Total: 40, Payee: 30}
	for n := 2; n <= 10; n++ {
		m := new(Module)
		for i := range n {
			id := protocols.IDOf(bytes.Repeat([]byte{byte(i)}, 32))
			m.founders.Members = append(m.founders.Members, id)
			m.setLimit(id, low)
		}

		// The founders take turns endorsing the first key and raising their limits.
		for i, id := range m.founders.Members {
			identity, _ := id.Identity()
			m.endorsements = append(m.endorsements, pool.Endorsement{Identity: [32]byte(identity)})
			if !m.hasEndorsed(id) {
				t.Errorf("founder %d could endorse a second time", i)
			}
			m.setLimit(id, high)

			wantKeys, wantLimit := 0, low
			if 3*(i+1) >= 2*n {
				wantKeys, wantLimit = 1, high
			}
			if got := m.numCertified(); got != wantKeys {
				t.Errorf("%d of %d founders certify %d keys, want %d", i+1, n, got, wantKeys)
			}
			if got := m.paydayLimit(m.founders); got != pool.Limit(wantLimit) {
				t.Errorf("%d high limits among %d give %v, want %v", i+1, n, got, wantLimit)
			}
		}
	}
}

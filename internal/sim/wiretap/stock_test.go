package wiretap

import (
	"crypto/sha256"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

func TestStockNoncesAreCountedAndChecked(t *testing.T) {
	type use struct {
		coordinator protocols.NodeID
		request     byte
	}
	for name, tt := range map[string]struct {
		uses      []use
		fromStock int
		isReuse   bool
	}{
		"its own request":          {[]use{{"a", 1}}, 0, false},
		"a later request":          {[]use{{"a", 2}}, 1, false},
		"a repeated answer":        {[]use{{"a", 2}, {"a", 2}}, 1, false},
		"its own and a later one":  {[]use{{"a", 1}, {"a", 2}}, 0, true},
		"two later requests":       {[]use{{"a", 2}, {"a", 3}}, 1, true},
		"another member's request": {[]use{{"b", 2}}, 0, true},
	} {
		nonces := NewNonces()
		err := nonces.Observe("signer", 0, "a", ready(1, 1))
		for _, u := range tt.uses {
			question := sign(u.request, 1, 1)
			hash := sha256.Sum256(question)
			reply := slices.Concat(header(PSig, u.request), hash[:], make([]byte, 64), []byte{1, 0, 32}, hash[:])
			err = errors.Join(err, nonces.Observe(u.coordinator, 0, "signer", question))
			err = errors.Join(err, nonces.Observe("signer", 0, u.coordinator, reply))
		}
		if (err != nil) != tt.isReuse || nonces.FromStock != tt.fromStock {
			t.Errorf("%s: %d from stock, error %v; want %d, error: %t",
				name, nonces.FromStock, err, tt.fromStock, tt.isReuse)
		}
	}
}

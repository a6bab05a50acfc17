package signer

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// TestOperatorKeepsItsReserveOnABusyKey checks rule signer-6 against a token that has also used the reserve for other
// keys, which takes more keys than a cluster can generate quickly.
func TestOperatorKeepsItsReserveOnABusyKey(t *testing.T) {
	tests := []struct {
		name                    string
		size                    int
		wantToken, wantOperator int
	}{
		{name: "count", size: 1, wantToken: 224, wantOperator: 32},
		{name: "bytes", size: 64 << 10, wantToken: 23, wantOperator: 9},
	}
	for _, test := range tests {
		r := &Reactor{
			byID:      make(map[module.Hash]*trackedRequest),
			quotas:    make(map[module.MemberID]quotaUse),
			keyQuotas: make(map[proposerKey]quotaUse),
		}
		fill := func(key string, isRestricted bool) (opened int) {
			request := Request{Proposer: "self", Key: key, Context: make([]byte, test.size)}
			for r.checkOwnQuota(&request, isRestricted) == nil {
				r.add(&trackedRequest{Request: request, own: &ownRequest{isRestricted: isRestricted}})
				opened++
			}
			return opened
		}

		byToken := 0
		for i := range MaxOpen {
			byToken += fill(fmt.Sprint(i), true)
		}
		byOperator := fill("0", false)

		if byToken != test.wantToken {
			t.Errorf("%s: the token opened %d requests, want %d", test.name, byToken, test.wantToken)
		}
		if byOperator != test.wantOperator {
			t.Errorf("%s: the operator opened %d requests, want %d", test.name, byOperator, test.wantOperator)
		}
	}
}

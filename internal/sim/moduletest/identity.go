package moduletest

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

// made caches the keys, cards and charters shared by all clusters in this process. They never change, and signing and
// verifying them again would take longer than a short test.
var made sync.Map

// once memoizes create by its result type and inputs.
func once[T any](create func() T, inputs ...any) T {
	get, _ := made.LoadOrStore(fmt.Sprintf("%T %#v", create, inputs), sync.OnceValue(create))
	return get.(func() T)()
}

// identity returns the keys and card for the node at index. refundAddress may be nil.
func identity(index int, refundAddress func(name string) string) (*memberkey.Keys, *membership.Card) {
	seed := sha256.Sum256(fmt.Append(nil, "member", index))
	name := fmt.Sprintf("m%x", seed[:2])
	address := ""
	if refundAddress != nil {
		address = refundAddress(name)
	}

	secrets := once(func() *memberkey.Keys { return must.Get(memberkey.Derive(seed[:], 0)) }, index)
	card := once(func() *membership.Card {
		aux := func() [32]byte { return seed }
		plain := must.Get(membership.NewCard(secrets, name, 0, nil, aux))
		return must.Get(plain.WithRefundAddress(secrets, address, aux))
	}, index, address)
	return secrets, card
}

func charter(cards []*membership.Card, modules []membership.ModuleSpec) *membership.Charter {
	return once(func() *membership.Charter {
		return must.Get(membership.NewCharter("moduletest", "regtest", cards, modules))
	}, xslices.Map(cards, (*membership.Card).String), modules)
}

package funds

import (
	"context"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// ProveReserves returns a proof for each treasury key that hasn't been retired, oldest first (spec signer-24).
func (w Wallet) ProveReserves(ctx context.Context, challenge string) ([]bitcoin.ReserveProof, error) {
	message := bitcoin.ReservesPrefix(w.f.member.Charter.ID()) + challenge
	var proofs []bitcoin.ReserveProof
	names, err := queryFunds(ctx, w.f, func(lc loopContext) (names []string, err error) {
		for _, key := range lc.Core.Keys.Keys() {
			if key.Kind == keys.Treasury && key.Usable && !key.Retired {
				root, _ := lc.Bitcoin.Chain.Key(bitcoin.PublicKey(key.Public)) // It knows every usable treasury key.
				names = append(names, key.Name)
				proofs = append(proofs, bitcoin.ReserveProof{Message: message, Descriptor: root.Descriptor()})
			}
		}
		return names, lc.CheckCurrent()
	})
	if err != nil {
		return nil, err
	}

	payload := signer.Payload{Kind: signer.BIP322, Data: []byte(message), Path: []uint32{0, 0}}
	for i, name := range names {
		result, err := w.f.member.Signing().Sign(ctx, signer.RequestParams{Key: name, Payload: payload})
		if err != nil {
			return nil, err
		}
		proofs[i].Signature = string(result)
	}
	return proofs, nil
}

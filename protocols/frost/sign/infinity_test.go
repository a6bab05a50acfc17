package sign

import "testing"

// In a resharing, a faulty member can arrange that its own public share is the point at infinity. The key must work
// for all other members.
func TestBitcoinKeySignsWithoutShareAtInfinity(t *testing.T) {
	keys := dealBitcoin(1, 3, 4, all(4))
	for i := range 3 {
		share := keys[i].Share.(BitcoinShare)
		share.PubShares = append(share.PubShares[:3:3], [33]byte{})
		keys[i].Share = share
	}
	w := newKeyWorld(t, 1, keys, nil) // Member 3 keeps its old view, and so offers to sign.
	id := reqID(1)
	w.approveWithCoordinator(id, w.items(1), 0)
	w.Run(1_000)
	w.mustSign(id, 0)
}

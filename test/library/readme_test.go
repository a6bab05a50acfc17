package library

import (
	"context"

	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed"
)

var _ = signWithdrawal // It only has to compile.

// signWithdrawal contains the code from README.md. TestReadmeShowsCodeThatCompiles compares the two.
func signWithdrawal(
	ctx context.Context, passphrase []byte, checkOrder frostfed.Validator, packet *psbt.Packet, orderID []byte,
) (*psbt.Packet, error) {
	member, err := frostfed.Open(ctx, frostfed.Config{
		Dir:        "fed",
		Passphrase: passphrase,
		Validator:  checkOrder, // checks each signing request against your own records
	})
	if err != nil {
		return nil, err
	}
	defer member.Close() // a real service would stay online to co-sign for the others

	key, err := member.EnsureKey(ctx, "bridge") // generates the key if it doesn't exist yet
	if err != nil {
		return nil, err
	}
	return key.SignPSBT(ctx, packet, frostfed.WithContextData(orderID))
}

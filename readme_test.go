package frostfed_test

import (
	"context"

	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed"
)

var _ = signWithdrawal // It only has to compile.

// signWithdrawal holds the code of README.md. TestReadmeShowsCodeThatCompiles compares the two.
func signWithdrawal(
	ctx context.Context, passphrase []byte, checkOrder frostfed.Validator, packet *psbt.Packet, orderID []byte,
) (*psbt.Packet, error) {
	member, err := frostfed.Open(ctx, frostfed.Config{
		Dir:        "fed",
		Passphrase: passphrase,
		Validator:  checkOrder, // your function, which checks each request against your own data
	})
	if err != nil {
		return nil, err
	}
	defer member.Close() // a real service stays online, to sign for the others too

	key, err := member.EnsureKey(ctx, "bridge") // the members generate the key if there is none
	if err != nil {
		return nil, err
	}
	return key.SignPSBT(ctx, packet, frostfed.WithContextData(orderID))
}

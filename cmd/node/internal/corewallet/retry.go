package corewallet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/durable"
)

// Errors from [Key.Sign] that mean that it didn't ask for a signature.
var (
	ErrMayPayTwice = errors.New("an earlier transaction to the same payee may have been signed")
	ErrRecords     = errors.New("check for earlier attempts")
)

// recordAttempt saves packet in dir before anyone is asked to sign it. It refuses if a saved transaction has one of the
// same payees and none of the same inputs, because both could confirm. The member can't check this, since it doesn't
// know which signatures reached the wallet.
//
// It returns the files to delete once the wallet gets the signatures: packet's, and those of the attempts it replaces.
func recordAttempt(dir string, packet *bitcoin.PSBT, raw []byte) (settled []string, err error) {
	if err := durable.MakePublicDir(dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	payees := payeesOf(packet)
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if filepath.Ext(path) != ".psbt" {
			continue
		}
		earlier, err := readAttempt(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		earlierPayees := payeesOf(earlier)
		others := slices.DeleteFunc(slices.Clone(earlierPayees), func(script string) bool {
			return slices.Contains(payees, script)
		})
		conflicts := sharesInput(earlier.Tx(), packet.Tx())
		switch {
		case !conflicts && len(others) < len(earlierPayees):
			return nil, fmt.Errorf("%w, so this one must spend one of its inputs, such as %v (recorded in %s)",
				ErrMayPayTwice, earlier.Tx().TxIn[0].PreviousOutPoint, path)
		case conflicts && len(others) == 0:
			settled = append(settled, path)
		}
	}

	path := filepath.Join(dir, packet.Tx().TxID()+".psbt")
	return append(settled, path), durable.ReplaceLenient(path, raw, 0o600)
}

func readAttempt(path string) (*bitcoin.PSBT, error) {
	raw, err := durable.Read(path, bitcoin.MaxPSBT)
	if err != nil {
		return nil, err
	}
	return bitcoin.DecodePSBT(raw)
}

// payeesOf returns the scripts that packet pays, except the wallet's own: it reuses its change address after an error.
func payeesOf(packet *bitcoin.PSBT) []string {
	var scripts []string
	for i, out := range packet.Tx().TxOut {
		if out.Value > 0 && len(packet.Packet().Outputs[i].TaprootBip32Derivation) == 0 {
			scripts = append(scripts, string(out.PkScript))
		}
	}
	return scripts
}

func sharesInput(a, b *wire.MsgTx) bool {
	return slices.ContainsFunc(a.TxIn, func(x *wire.TxIn) bool {
		return slices.ContainsFunc(b.TxIn, func(y *wire.TxIn) bool { return x.PreviousOutPoint == y.PreviousOutPoint })
	})
}

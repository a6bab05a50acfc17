package rescue

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// An Exit is a signed transaction in which an owner unilaterally spends one bond, deposit or refund.
type Exit struct {
	UTXO UTXO
	Tx   *wire.MsgTx

	// ValidFrom is the height of the first block that can include Tx.
	ValidFrom bitcoin.Height

	// File is the path of the hex-encoded transaction. It's set by Dir.WriteExits.
	File string
}

// Exits signs one transaction for each scanned UTXO that belongs to bondKey's owner, even if its timelock hasn't
// expired. It also returns the owner's UTXOs that are too small to pay their fee. Errors include ErrNoBonds and those
// from [bitcoin.ParseAddress] and [bond.NewExit].
func (f *Federation) Exits(scan *Scan, bondKey *memberkey.HostKey, address string,
	rate bitcoin.SatPerKWU) (exits []*Exit, dust []LeftOut, err error) {
	to, err := bitcoin.ParseAddress(f.File.Network, address)
	if err != nil {
		return nil, nil, err
	}
	public := bondKey.Public()
	owner := [32]byte(public[1:])
	locks, err := f.locksByScript(owner)
	if err != nil {
		return nil, nil, err
	}

	for _, utxo := range scan.UTXOs {
		lock := locks[string(utxo.Script)]
		if lock.Owner != owner {
			continue
		}

		exit, err := bond.NewExit(bond.UTXO{OutPoint: utxo.OutPoint, Value: utxo.Amount, Lock: lock}, to, rate)
		if errors.Is(err, bond.ErrExit) { // dust sent by a third party must not block the other exits
			dust = append(dust, LeftOut{utxo, ErrDust})
			continue
		}
		if err != nil {
			return nil, nil, err
		}

		var aux [32]byte
		rand.Read(aux[:])
		tx, err := exit.Sign(bondKey, aux)
		if err != nil {
			return nil, nil, err
		}
		exits = append(exits, &Exit{UTXO: utxo, Tx: tx, ValidFrom: utxo.Height + bitcoin.Height(lock.Delay)})
	}
	return exits, dust, nil
}

// WriteExits creates the directory if necessary and writes the transactions. Each file is named after the UTXO it
// spends, so redoing an exit with a higher fee overwrites the earlier file.
func (d Dir) WriteExits(exits []*Exit) error {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return err
	}

	for _, exit := range exits {
		var text bytes.Buffer
		if err := exit.Tx.Serialize(hex.NewEncoder(&text)); err != nil {
			return err
		}
		name := fmt.Sprintf("exit-%.16v-%d.tx", exit.UTXO.OutPoint.Hash, exit.UTXO.OutPoint.Index)
		if err := d.write(name, append(text.Bytes(), '\n')); err != nil {
			return err
		}
		exit.File = filepath.Join(string(d), name)
	}
	return nil
}

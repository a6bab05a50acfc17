package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// maxClaimsSize bounds the file of claims. Each attempt of a transition adds less than 200 bytes.
	maxClaimsSize = 64 << 20

	// maxSmallClaims bounds the recorded claims below bond.MinAmount, because anybody can pay a deposit address.
	maxSmallClaims = 64
)

// Claims reads the file of claims: the height of the state's tip in 4 bytes, and then the result of bond.EncodeUTXOs.
// The height is 0 if there is no file.
func (d Dir) Claims() (bitcoin.Height, []bond.UTXO, error) {
	raw, err := durable.Read(d.path(claimsFile), maxClaimsSize)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, nil
	} else if err != nil {
		return 0, nil, err
	}
	if len(raw) < 4 {
		return 0, nil, fmt.Errorf("%s is damaged", d.path(claimsFile))
	}
	claims, err := bond.DecodeUTXOs(raw[4:])
	if err != nil {
		return 0, nil, fmt.Errorf("%s is damaged: %w", d.path(claimsFile), err)
	}
	return bitcoin.Height(binary.BigEndian.Uint32(raw)), claims, nil
}

// SaveClaims adds claims to the file. It removes none, because a restored database knows less than the file.
func (d Dir) SaveClaims(height bitcoin.Height, claims []bond.UTXO) error {
	_, all, err := d.Claims()
	if err != nil {
		return err
	}
	isSmall := func(claim bond.UTXO) bool { return claim.Value < bond.MinAmount }
	small := protocols.Count(all, isSmall)
	for _, claim := range claims {
		if isSmall(claim) && small >= maxSmallClaims || slices.Contains(all, claim) {
			continue
		}
		if all = append(all, claim); isSmall(claim) {
			small++
		}
	}
	raw := append(binary.BigEndian.AppendUint32(nil, uint32(height)), bond.EncodeUTXOs(all)...)
	return durable.Replace(d.path(claimsFile), raw, 0o600)
}

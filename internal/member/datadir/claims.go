package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

const (
	// maxClaimsSize bounds the file of claims. Each attempt of a transition adds less than 200 bytes.
	maxClaimsSize = 64 << 20

	// maxSmallClaims bounds the recorded claims below bond.MinAmount, because anybody can pay a deposit address.
	maxSmallClaims = 64

	// Offsets in the file of claims, which begins with its checksum.
	claimsHeightOffset = 4
	claimsListOffset   = 8
)

// ErrClaimsDamaged means that the file of claims cannot be used. The state and the recovery file lead to the same
// outputs.
var ErrClaimsDamaged = errors.New(claimsFile + " is damaged")

// Claims returns the recorded bonds and deposits that this member can spend alone after their time lock.
//
// The file holds the CRC-32 of the rest and the height of the state's tip in 4 bytes each, and then the result of
// bond.EncodeUTXOs. The height is 0 if there is no file, or with ErrClaimsDamaged.
func (d Dir) Claims() (bitcoin.Height, []bond.UTXO, error) {
	raw, err := durable.Read(d.path(claimsFile), maxClaimsSize)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}

	if len(raw) < claimsListOffset || binary.BigEndian.Uint32(raw) != crc32.ChecksumIEEE(raw[claimsHeightOffset:]) {
		return 0, nil, ErrClaimsDamaged
	}
	claims, err := bond.DecodeUTXOs(raw[claimsListOffset:])
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", ErrClaimsDamaged, err)
	}
	return bitcoin.Height(binary.BigEndian.Uint32(raw[claimsHeightOffset:])), claims, nil
}

// SaveClaims adds claims to the file. It removes none, because a restored database knows less than the file. It sets a
// damaged file aside.
func (d Dir) SaveClaims(height bitcoin.Height, claims []bond.UTXO, log *slog.Logger) error {
	_, all, err := d.Claims()
	if errors.Is(err, ErrClaimsDamaged) {
		aside := d.path(claimsFile + ".damaged")
		log.Warn("the file of claims is damaged, and is set aside and written again", "file", aside)
		err = os.Rename(d.path(claimsFile), aside)
	}
	if err != nil {
		return err
	}

	isSmall := func(claim bond.UTXO) bool { return claim.Value < bond.MinAmount }
	small := xslices.Count(all, isSmall)
	for _, claim := range claims {
		if (isSmall(claim) && small >= maxSmallClaims) || slices.Contains(all, claim) {
			continue
		}
		all = append(all, claim)
		if isSmall(claim) {
			small++
		}
	}

	raw := append(binary.BigEndian.AppendUint32(nil, uint32(height)), bond.EncodeUTXOs(all)...)
	raw = append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(raw)), raw...)
	return durable.Replace(d.path(claimsFile), raw, 0o600)
}

// Package hostkey decodes the host keys of ChillDKG for the other protocols that encrypt shares to them. It keeps the
// types of package secp out of the API of package chilldkg.
package hostkey

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// Points returns the host public keys as points, in the order of the participants.
func Points(hosts *chilldkg.SessionParams) []secp.Point {
	points := make([]secp.Point, hosts.N())
	for id := range points {
		key := hosts.HostPubkey(id)
		points[id], _ = secp.ParsePoint(key[:]) // chilldkg.NewSessionParams has checked every key
	}
	return points
}

// ParseSecret decodes a host secret key, and returns it with the ID of its participant. The caller wipes the scalar.
// The errors are [chilldkg.ErrMalformed] and [chilldkg.ErrHostSeckey].
func ParseSecret(hosts *chilldkg.SessionParams, hostseckey []byte) (h secp.Scalar, id int, err error) {
	public, err := chilldkg.HostPubkeyGen(hostseckey)
	if err != nil {
		return secp.Scalar{}, 0, err
	}
	id, ok := hosts.Index(public)
	if !ok {
		return secp.Scalar{}, 0, fmt.Errorf("%w: it matches no host public key", chilldkg.ErrHostSeckey)
	}
	h, err = secp.ParseScalarNonZero(hostseckey)
	return h, id, err
}

package keys

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// errRecord means that a blob in the state can't be decoded as a record. This can't happen unless more than f members
// are faulty.
var errRecord = errors.New("keys: corrupt record")

// A record is the public result of a key generation or resharing session, stored as a blob. A participant only needs
// the record and its host secret to compute its share of each key in it. Older records aren't required (spec keys-9).
type record struct {
	// keys lists the keys and their public shares. They could be computed from data, but that can take seconds.
	keys []reshare.Key

	// generation contains the key generation parameters, or is nil if the keys were reshared.
	generation *dkg.Params

	// data is the record produced by the dkg or reshare package. It contains the encrypted shares.
	data []byte
}

func (r *record) layout(c *codec.Codec) {
	codec.List(c, 1, &r.keys, func(key *reshare.Key) {
		codec.Bytes(c, 1, &key.Public)
		codec.List(c, 1, &key.PublicShares, func(share *[]byte) { c.Next(len(key.Public), share) })
	})

	isGenerated := r.generation != nil
	c.Bool(&isGenerated)
	if isGenerated {
		params := codec.New(c, &r.generation)
		c.Fixed(params.Ceremony[:])
		codec.Int(c, 1, &params.Suite)
		codec.Int(c, 1, &params.Threshold)
		layoutParticipants(c, &params.Participants)
	}
	c.Rest(&r.data)
}

func layoutParticipants(c *codec.Codec, participants *[]dkg.Member) {
	codec.List(c, 1, participants, func(p *dkg.Member) {
		codec.Bytes(c, 1, &p.ID)
		c.Fixed(p.HostKey[:])
	})
}

func (r record) encode() []byte { return codec.Write(r.layout) }

// loadRecord decodes a blob referenced by the state. The result shares memory with the blob.
func loadRecord(view module.View, hash module.Hash) (record, error) {
	var r record
	if !codec.Read(view.Blob(hash), r.layout) || len(r.keys) == 0 {
		return record{}, fmt.Errorf("%w: blob %v", errRecord, hash)
	}
	return r, nil
}

// secretShares returns a participant's share of each key, in order. It's slow. It clears hostSecret, and the
// caller must wipe the shares.
func (r record) secretShares(hostSecret *[32]byte) ([][]byte, error) {
	defer clear(hostSecret[:])
	if r.generation != nil {
		share, err := dkg.RecoverShare(*r.generation, r.data, *hostSecret)
		if err != nil {
			return nil, err
		}
		return [][]byte{share}, nil
	}

	transcript, err := reshare.OpenRecord(r.data)
	if err != nil {
		return nil, err
	}
	_, shares, err := transcript.Shares(hostSecret[:])
	return shares, err
}

package sim

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file duplicates the formats that the simulator reads and writes, so that production code doesn't need hooks for
// it.

// An entry is the content of a log slot (spec replica-1).
type entry struct {
	prevState, nextCommittee module.Hash
	commands                 []command
}

func (e *entry) layout(c *codec.Codec) {
	c.Fixed(e.prevState[:], e.nextCommittee[:])
	codec.Items(c, &e.commands, func(cmd *command) { cmd.layout(c) })
}

func (e entry) encode() []byte { return codec.Write(e.layout) }

func decodeEntry(raw []byte) (entry, error) {
	var e entry
	err := codec.Parse(raw, e.layout)
	return e, err
}

func (e entry) hasCommandOf(author int) bool {
	return slices.ContainsFunc(e.commands, func(cmd command) bool { return cmd.Author == author })
}

// parseEntryRecord extracts the slot and entry from a record that stores a committed entry.
func parseEntryRecord(record protocols.Record) (slot int, raw []byte, ok bool) {
	digits, isEntry := strings.CutPrefix(record.Key, "log/entry/")
	if !isEntry || record.Value == nil {
		return 0, nil, false
	}
	raw, ok = consensus.ProofEntry(record.Value)
	return int(must.Get(strconv.ParseInt(digits, 16, 64))), raw, ok
}

// A command is a replica.Command with encoding methods (spec replica-3).
type command replica.Command

func (cmd *command) layout(c *codec.Codec) {
	cmd.signedLayout(c)
	c.Fixed(cmd.Signature[:])
}

func (cmd *command) signedLayout(c *codec.Codec) {
	codec.Int(c, 1, &cmd.Author)
	codec.Int(c, 8, &cmd.Seq, &cmd.Nonce)
	codec.List(c, 2, &cmd.Observations, func(hash *module.Hash) { c.Fixed(hash[:]) })
	codec.List(c, 3, &cmd.Ops, func(op *replica.Op) {
		codec.Int(c, 1, &op.Kind)
		codec.Bytes(c, 3, &op.Body)
	})
}

// stalledObservation returns the hash that a command includes to vote that a node is stalled (spec membership-3).
func stalledObservation(n membership.Node) module.Hash {
	const opOverdue = 4
	admission := codec.Write(func(c *codec.Codec) { codec.Int(c, 8, &n.Admission) })
	body := named(string(n.ID), admission, []byte{byte(membership.Stalled)})
	return module.Sum("frostfed/v1/replica/blob", named(membership.Name, []byte{opOverdue}, body))
}

// A keyRecord is the blob from which members compute their shares of a set of keys (spec keys-9).
type keyRecord struct {
	keys       []reshare.Key
	generation *dkg.Params // nil if the keys were reshared
	data       []byte
}

func decodeKeyRecord(raw []byte) (keyRecord, error) {
	var r keyRecord
	err := codec.Parse(raw, func(c *codec.Codec) {
		codec.List(c, 1, &r.keys, func(key *reshare.Key) {
			codec.Bytes(c, 1, &key.Public)
			codec.List(c, 1, &key.PublicShares, func(share *[]byte) { c.Next(len(key.Public), share) })
		})

		var isGenerated bool
		c.Bool(&isGenerated)
		if isGenerated {
			params := codec.New(c, &r.generation)
			c.Fixed(params.Ceremony[:])
			codec.Int(c, 1, &params.Suite)
			codec.Int(c, 1, &params.Threshold)
			codec.List(c, 1, &params.Participants, func(p *dkg.Member) {
				codec.Bytes(c, 1, &p.ID)
				c.Fixed(p.HostKey[:])
			})
		}
		c.Rest(&r.data)
	})
	return r, err
}

// threshold returns the number of shares needed to reconstruct each key in the record.
func (r keyRecord) threshold() int {
	if r.generation != nil {
		return r.generation.Threshold
	}
	return must.Get(reshare.OpenRecord(r.data)).NewThreshold()
}

// open computes a node's shares from the record and its seed. Both kinds of record verify the result against the public
// shares.
func (r keyRecord) open(n *Node) error {
	secret := n.keys.Host.Secret()
	if r.generation != nil {
		_, err := dkg.RecoverShare(*r.generation, r.data, secret)
		return err
	}

	transcript, err := reshare.OpenRecord(r.data)
	if err != nil {
		return err
	}
	_, shares, err := transcript.Shares(secret[:])
	if err == nil && len(shares) != len(r.keys) {
		return errors.New("the record is missing shares")
	}
	return err
}

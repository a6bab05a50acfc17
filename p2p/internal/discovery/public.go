package discovery

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"
)

// With Config.Public, a node is a client of the IPFS DHT and stores one provider record there. The record's key looks
// like any other file hash and is different for each member, so servers can't use the records to tell which peers form
// a federation.

// PublicProtocol is the protocol ID of the public IPFS DHT, also known as Amino.
const PublicProtocol = protocol.ID("/ipfs/kad/1.0.0")

const memberKeyTag = "frostfed/member-record/1"

// hashKey returns CIDv1(raw, sha2-256(text)).
func hashKey(text string) cid.Cid {
	digest := sha256.Sum256([]byte(text))
	return cid.NewCidV1(cid.Raw, append(multihash.Multihash{multihash.SHA2_256, sha256.Size}, digest[:]...))
}

// memberKey returns the key that a federation member announces itself under in the public DHT.
func memberKey(federation [32]byte, member peer.ID) cid.Cid {
	return hashKey(memberKeyTag + string(federation[:]) + string(member))
}

// protocol returns the protocol ID of the DHT this node uses.
func (f *Finder) protocol() protocol.ID {
	if f.cfg.Public {
		return PublicProtocol
	}
	return Protocol
}

// lookupMemberKey returns the addresses that a member has announced in the public DHT.
func (f *Finder) lookupMemberKey(ctx context.Context, member peer.ID) []ma.Multiaddr {
	ctx = onlyProviders(ctx, func(id peer.ID) bool { return id == member })
	for _, seen := range f.findAllProviders(ctx, memberKey(f.cfg.Federation, member)) {
		if seen.id == member {
			return seen.best()
		}
	}
	return nil
}

// ConnectedSeeds returns the indexes in [Finder.Seeds] of the seeds that are connected.
func (f *Finder) ConnectedSeeds() []int {
	var indexes []int
	for i, s := range f.seeds {
		if _, ok := f.connectedNode(s); ok {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// Neighbors returns the seed node at an index in [Finder.Seeds], and the DHT servers that it knows near a random key.
// It only asks that node. In a full lookup, any server along the way could steer the result.
func (f *Finder) Neighbors(ctx context.Context, seed int) []peer.AddrInfo {
	node, ok := f.connectedNode(f.seeds[seed])
	if !ok {
		return nil
	}

	found := []peer.AddrInfo{{ID: node}}
	// A seed node that fails or doesn't serve this DHT has no neighbors, but may be a relay itself.
	neighbors, _ := f.messenger.GetClosestPeers(ctx, node, peer.ID(hashKey(rand.Text()).Hash()))
	for _, info := range neighbors {
		found = append(found, *info)
	}
	return found
}

// ErrPrivateDHT is CheckDHT's error for a frostfed node, such as the operator's own relay, when this node uses the
// public network.
var ErrPrivateDHT = errors.New("it serves only frostfed's private DHT, but this node has the public network enabled")

// CheckDHT returns an error unless a peer's supported protocols include the expected DHT: the public one if public is
// true, or the private one otherwise. The error describes what the peer serves instead.
func CheckDHT(supported []protocol.ID, public bool) error {
	servesPublic := slices.Contains(supported, PublicProtocol)
	servesPrivate := slices.Contains(supported, Protocol)
	switch {
	case public && servesPublic, !public && servesPrivate:
		return nil
	case servesPublic:
		return errors.New("it serves only the public IPFS DHT, but this node has the public network disabled")
	case servesPrivate:
		return ErrPrivateDHT
	}
	return errors.New("it does not serve a DHT, possibly because it has not confirmed a public address")
}

// IsPublic returns Config.Public.
func (f *Finder) IsPublic() bool { return f.cfg.Public }

// Servers returns the number of DHT servers in the routing table.
func (f *Finder) Servers() int { return f.dht.RoutingTable().Size() }

// CanAnnounce reports whether this node has an address that it may publish in the DHT.
func (f *Finder) CanAnnounce() bool { return len(f.dht.FilteredAddrs()) > 0 }

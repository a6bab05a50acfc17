package discovery

import (
	"context"
	"iter"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// Any peer can announce itself under a federation's DHT key. The DHT key for a peer's fingerprint is safer: it contains
// the fingerprint, so a DHT server can check that a record comes from the peer with that fingerprint. An attacker that
// learns the key can neither evict the record nor hide it among other records.
const fingerprintTag = "frostfed/fingerprint/1"

// fingerprintPrefix is what precedes the fingerprint in such a key: the header of an identity multihash, and the tag.
var fingerprintPrefix = string([]byte{
	multihash.IDENTITY, byte(len(fingerprintTag) + len(protocols.Fingerprint{})),
}) + fingerprintTag

// fingerprintKey is the key in the DHT under which the peer with a fingerprint announces itself:
// CIDv1(raw, identity(fingerprintTag || fingerprint)).
func fingerprintKey(fp protocols.Fingerprint) cid.Cid {
	return cid.NewCidV1(cid.Raw, multihash.Multihash(fingerprintPrefix+string(fp[:])))
}

// keyOf returns the look-up key for a peer's fingerprint in the DHT that this node uses. The servers of the public DHT
// check nothing, so there the key is a hash, which does not show them the tag.
func (f *Finder) keyOf(fp protocols.Fingerprint) cid.Cid {
	if f.cfg.Public {
		return hashKey(fingerprintTag + string(fp[:]))
	}
	return fingerprintKey(fp)
}

// mayProvide reports whether a peer may announce itself under a key, which is a multihash.
func mayProvide(key string, id peer.ID) bool {
	want, reserved := strings.CutPrefix(key, fingerprintPrefix)
	if !reserved {
		return true
	}
	got := protocols.NodeID(id).Fingerprint()
	return want == string(got[:])
}

// A Hint is a peer that the DHT lists under a fingerprint.
type Hint struct {
	ID      protocols.NodeID
	Addrs   []string // multiaddrs
	Servers int      // number of DHT servers that returned the peer
}

// askSeed returns a seed node's record under the key of a fingerprint. It returns false if the seed node has none, or
// does not answer.
func (f *Finder) askSeed(ctx context.Context, seed peer.ID, key cid.Cid) (*peer.AddrInfo, bool) {
	providers, _, err := f.messenger.GetProviders(ctx, seed, key.Hash())
	if err != nil || len(providers) == 0 {
		return nil, false
	}
	return providers[0], true // A correct server has at most one record under this key.
}

// Locate searches once for the peer that has fingerprint fp and has set Config.Findable. It yields the answer of each
// seed node, and then the addresses that the most DHT servers returned. Seed nodes come first because an attacker can
// run DHT servers that answer quickly with false addresses. The peer ID of every hint matches fp, but its addresses are
// unverified.
func (f *Finder) Locate(ctx context.Context, fp protocols.Fingerprint) iter.Seq[Hint] {
	key := f.keyOf(fp)
	ctx = onlyProviders(ctx, func(id peer.ID) bool { return protocols.NodeID(id).Fingerprint() == fp })

	return func(yield func(Hint) bool) {
		// offer yields a record if it is valid, and reports whether to continue.
		offer := func(id peer.ID, addrs []ma.Multiaddr, servers int) bool {
			if len(addrs) == 0 || protocols.NodeID(id).Fingerprint() != fp {
				return true
			}
			return yield(Hint{
				ID:      protocols.NodeID(id),
				Addrs:   xslices.Map(addrs, ma.Multiaddr.String),
				Servers: servers,
			})
		}

		for _, seed := range f.connectedSeeds() {
			record, ok := f.askSeed(ctx, seed, key)
			if ok && !offer(record.ID, record.Addrs, 1) {
				return
			}
		}

		searches := []func(context.Context, cid.Cid) []*sighting{f.findProviders}
		if f.cfg.Public { // the second search happens only if the caller has no use for the result of the first
			searches = append(searches, f.findAllProviders)
		}
		for _, search := range searches {
			searchCtx, cancel := context.WithTimeout(ctx, f.cfg.Timing.Lookup)
			sightings := search(searchCtx, key)
			cancel()
			if len(sightings) == 0 {
				return
			}
			for _, seen := range sightings {
				if !offer(seen.id, seen.best(), seen.servers) {
					return
				}
			}
		}
	}
}

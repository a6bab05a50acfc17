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

// Any peer can announce itself under a federation's DHT key. A fingerprint key is safer: it embeds the fingerprint, so
// a DHT server can check that a record comes from the matching peer. An attacker who learns the key can't evict the
// record or bury it under others.
const fingerprintTag = "frostfed/fingerprint/1"

// fingerprintPrefix is the part of the key before the fingerprint: an identity multihash header, followed by the tag.
var fingerprintPrefix = string([]byte{
	multihash.IDENTITY, byte(len(fingerprintTag) + len(protocols.Fingerprint{})),
}) + fingerprintTag

// fingerprintKey returns the DHT key that the peer with fingerprint fp announces itself under:
// CIDv1(raw, identity(fingerprintTag || fingerprint)).
func fingerprintKey(fp protocols.Fingerprint) cid.Cid {
	return cid.NewCidV1(cid.Raw, multihash.Multihash(fingerprintPrefix+string(fp[:])))
}

// keyOf returns the lookup key for a fingerprint in whichever DHT this node uses. Public DHT servers don't check
// anything, so in that case the key is hashed to hide the tag from them.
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

// askSeed returns a seed node's record for a fingerprint key. It returns false if the seed node doesn't have one or
// doesn't respond.
func (f *Finder) askSeed(ctx context.Context, seed peer.ID, key cid.Cid) (*peer.AddrInfo, bool) {
	providers, _, err := f.messenger.GetProviders(ctx, seed, key.Hash())
	if err != nil || len(providers) == 0 {
		return nil, false
	}
	return providers[0], true // a well-behaved server has at most one record under this key
}

// Locate searches once for the peer with fingerprint fp, which must have set Config.Findable. It yields each seed
// node's response, followed by the addresses returned by the most DHT servers. Seed nodes go first because an attacker
// can run DHT servers that respond quickly with bogus addresses. Every hint's peer ID matches fp, but its addresses are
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
		if f.cfg.Public { // the second search only runs if the caller can't use the first one's results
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

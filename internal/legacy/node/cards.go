package node

import (
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"
	"github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/find"
	"github.com/frostfed/frostfed/protocols"
)

// cards are what members tell each other of their addresses: libp2p's signed peer
// records. Unlike the cards that people exchange they need the identity key alone. So
// they are also there for a member that joined later and is in no charter, and for one that
// destroyed the host key of its card.
type cards struct{ identity crypto.PrivKey }

var _ find.Cards = cards{}

// maxCardAddr is the longest address that a card holds. Those of relays with many
// parts are longer; shorter ones say the same.
const maxCardAddr = 128

// addrRecord is a peer record that nobody can take from another place, such as libp2p's
// identify, where members tell each other more than is for everybody.
type addrRecord struct{ peer.PeerRecord }

// Domain implements record.Record.
func (*addrRecord) Domain() string { return "frostfed/v1/addresses" }

var errCard = errors.New("no signed addresses of a peer")

// Own implements find.Cards.
func (c cards) Own(addrs []string, after uint64) (string, uint64, error) {
	self, err := peer.IDFromPrivateKey(c.identity)
	if err != nil {
		return "", 0, err
	}
	r := &addrRecord{peer.PeerRecord{PeerID: self, Seq: max(uint64(time.Now().Unix()), after+1)}}
	for _, text := range addrs {
		if len(text) > maxCardAddr {
			continue
		}
		a, err := multiaddr.NewMultiaddr(text)
		if err != nil {
			return "", 0, err
		}
		r.Addrs = append(r.Addrs, a)
	}
	envelope, err := record.Seal(r, c.identity)
	if err != nil {
		return "", 0, err
	}
	raw, err := envelope.Marshal()
	return base64.RawURLEncoding.EncodeToString(raw), r.Seq, err
}

// Read implements find.Cards.
func (c cards) Read(text string) (protocols.NodeID, uint64, []string, error) {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return "", 0, nil, errCard
	}
	var r addrRecord
	envelope, err := record.ConsumeTypedEnvelope(raw, &r)
	if err != nil {
		return "", 0, nil, fmt.Errorf("%w: %w", errCard, err)
	}
	if !r.PeerID.MatchesPublicKey(envelope.PublicKey) {
		return "", 0, nil, errCard
	}
	return protocols.NodeID(r.PeerID), r.Seq, protocols.Map(r.Addrs, multiaddr.Multiaddr.String), nil
}

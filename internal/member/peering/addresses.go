package peering

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/protocols"
)

// AddrBook implements p2p.AddrStore by saving peer addresses in the database. A peer's lines are joined with spaces,
// which the lines themselves never contain.
type AddrBook struct{ DB *store.Store }

// Load implements p2p.AddrStore.
func (b AddrBook) Load() (map[protocols.NodeID][]string, error) {
	stored, err := b.DB.LoadPeers()
	lines := make(map[protocols.NodeID][]string, len(stored))
	for id, text := range stored {
		lines[id] = strings.Fields(string(text))
	}
	return lines, err
}

// Save implements p2p.AddrStore.
func (b AddrBook) Save(id protocols.NodeID, lines []string) error {
	return b.DB.SavePeer(id, []byte(strings.Join(lines, " ")))
}

// AddrRecords implements p2p.AddrRecords using libp2p's signed peer records. Members forward these records to
// each other, so a member can change its address without putting a new card in the log.
type AddrRecords struct{ Identity crypto.PrivKey }

// maxRecordAddr is the maximum length of an address in a record. Only relay addresses are longer.
const maxRecordAddr = 128

// An addrRecord is a peer record with its own signature domain. With a shared domain, a member could publish the record
// that another member sent over libp2p's identify protocol, which also lists private addresses.
type addrRecord struct{ peer.PeerRecord }

// Domain implements record.Record.
func (*addrRecord) Domain() string { return "frostfed/v1/address record" }

// Own implements p2p.AddrRecords.
func (a AddrRecords) Own(addrs []string, after uint64) (text string, issued uint64, err error) {
	self, err := peer.IDFromPrivateKey(a.Identity)
	if err != nil {
		return "", 0, err
	}

	r := &addrRecord{peer.PeerRecord{PeerID: self, Seq: max(uint64(time.Now().Unix()), after+1)}}
	for _, text := range addrs {
		if addr, err := ma.NewMultiaddr(text); err == nil && len(text) <= maxRecordAddr {
			r.Addrs = append(r.Addrs, addr)
		}
	}

	envelope, err := record.Seal(r, a.Identity)
	if err != nil {
		return "", 0, err
	}
	raw, err := envelope.Marshal()
	if err != nil {
		return "", 0, err
	}
	return base64.RawURLEncoding.EncodeToString(raw), r.Seq, nil
}

// Read implements p2p.AddrRecords.
func (AddrRecords) Read(text string) (id protocols.NodeID, issued uint64, addrs []string, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return "", 0, nil, fmt.Errorf("decode address record: %w", err)
	}

	var r addrRecord
	envelope, err := record.ConsumeTypedEnvelope(raw, &r)
	if err != nil {
		return "", 0, nil, fmt.Errorf("verify address record: %w", err)
	}
	if !r.PeerID.MatchesPublicKey(envelope.PublicKey) {
		return "", 0, nil, errors.New("address record was signed by a different peer")
	}
	return protocols.NodeID(r.PeerID), r.Seq, xslices.Map(r.Addrs, ma.Multiaddr.String), nil
}

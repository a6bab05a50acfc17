package federation

import (
	"math"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Members tell each other which share is the newest that their pool nodes counted for a reward. If their tables of owners
// differ, people see whose pool node is behind. It decides nothing.

const (
	noticeShare = 3

	// maxShares is of how many rewards that is remembered of each member.
	maxShares = 100
)

// countedShare is the newest share that counts for a reward, as the pool numbers its shares.
type countedShare struct {
	coin   wire.OutPoint
	number uint64
}

func (s *countedShare) form(f *codec.Codec) {
	f.Const(noticeShare)
	bitcoin.FormOutPoint(f, &s.coin)
	codec.Int(f, 8, &s.number)
}

// tellShare tells a member what this one's pool node counted.
func (c *Core) tellShare(now protocols.Time, to protocols.NodeID, r *reward) {
	if r.newest != 0 {
		c.notify(now, to, codec.Write((&countedShare{r.coin, r.newest}).form))
	}
}

func (c *Core) takeShare(now protocols.Time, p *peerState, body []byte) error {
	var s countedShare
	if !codec.Read(body, s.form) || s.number > math.MaxInt64 {
		return errNotice
	}
	p.charge(now, protocols.Federation, workPrice)
	if p.counted == nil || len(p.counted) >= maxShares {
		p.counted = make(map[wire.OutPoint]uint64) // older ones are decided long since
	}
	p.counted[s.coin] = s.number
	return nil
}

// behind returns how many shares the pool node of a member had less than this member's, when they counted for a reward. It
// is negative if this member's had less, and 0 if nobody knows.
func (c *Core) behind(coin wire.OutPoint, member protocols.NodeID) int64 {
	r, p := c.rewards[coin], c.peers[member]
	if r == nil || r.newest == 0 || p == nil || p.counted[coin] == 0 {
		return 0
	}
	return int64(r.newest) - int64(p.counted[coin])
}

package watchtower

import (
	"context"
	"encoding/json"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

const (
	newsTimeout = 5 * time.Second // short, because it delays the mirror's next poll
	maxNewsSize = 1 << 20         // in bytes
)

// news is what members say about the pool in their payment histories, which a statement can't show. It isn't signed,
// and is only passed on to the miners' page. Watchtowers have no history, so they can't keep old news alive among
// themselves.
type news struct {
	Freshness   string `json:"freshness"` // "current", "pending" or "behind", or empty if no member answered
	IsClosed    bool   `json:"closed"`
	HasCanceled bool   `json:"canceled"`
}

// fetchNews asks a mirror that has the latest statement for its news. Most failures only mean that it isn't a member,
// so they all give the zero value.
func (m *mirror) fetchNews(ctx context.Context) news {
	ctx, cancel := context.WithTimeout(ctx, newsTimeout)
	defer cancel()

	// Any address would do.
	script := append([]byte{txscript.OP_1, txscript.OP_DATA_32}, m.latest.Statement.Signer[:]...)
	address, err := bitcoin.EncodeAddress(m.latest.Network, script)
	if err != nil {
		return news{}
	}
	data, err := httpMirror{ctx: ctx, base: m.url}.get("history/"+address, maxNewsSize)
	var n news
	if err != nil || json.Unmarshal(data, &n) != nil {
		return news{}
	}
	return n
}

// noteNews records a mirror's news. The watchtower passes on any warning that at least half of the members with
// the latest statement give, so if there are three, one can neither hide a halt nor invent one. If none answered, a
// closure or cancellation stays as it was last reported, until the watchtower restarts.
func (wt *Watchtower) noteNews(m *mirror, n news) {
	wt.statusMu.Lock()
	defer wt.statusMu.Unlock()
	m.news = n

	answered := func(m *mirror) bool { return m.news.Freshness != "" }
	isCommon := func(says func(news) bool) bool {
		count := xslices.Count(wt.mirrors, func(m *mirror) bool { return answered(m) && says(m.news) })
		return 2*count >= xslices.Count(wt.mirrors, answered)
	}
	switch {
	case xslices.Count(wt.mirrors, answered) == 0:
		wt.news.Freshness = ""
		return
	case isCommon(func(n news) bool { return n.Freshness == "behind" }):
		wt.news.Freshness = "behind"
	case isCommon(func(n news) bool { return n.Freshness != "current" }):
		wt.news.Freshness = "pending"
	default:
		wt.news.Freshness = "current"
	}
	wt.news.IsClosed = isCommon(func(n news) bool { return n.IsClosed })
	wt.news.HasCanceled = isCommon(func(n news) bool { return n.HasCanceled })
}

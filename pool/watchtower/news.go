package watchtower

import (
	"context"
	"encoding/json"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/pool"
)

const (
	newsTimeout = 5 * time.Second // short, because it delays the mirror's next poll
	maxNewsSize = 1 << 20         // in bytes

	// newsName is the file that remembers a closure or cancellation, because the members shut down after closing.
	newsName = "watchtower-news"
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

// loadNews restores what noteNews saved. The file only affects the miners' page, so a damaged one counts as missing.
func (wt *Watchtower) loadNews() {
	var saved news
	if data, err := wt.config.Dir.Fetch(newsName, maxNewsSize); err == nil && json.Unmarshal(data, &saved) == nil {
		wt.news = news{IsClosed: saved.IsClosed, HasCanceled: saved.HasCanceled}
	}
}

// noteNews records a mirror's news. The watchtower passes on any warning that at least half of the members with the
// latest statement give, so if there are three, one can neither hide a halt nor invent one. If none answered, a closure
// or cancellation stays as it was last reported.
func (wt *Watchtower) noteNews(m *mirror, n news) error {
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
		return nil
	case isCommon(func(n news) bool { return n.Freshness == "behind" }):
		wt.news.Freshness = "behind"
	case isCommon(func(n news) bool { return n.Freshness != "current" }):
		wt.news.Freshness = "pending"
	default:
		wt.news.Freshness = "current"
	}

	isClosed := isCommon(func(n news) bool { return n.IsClosed })
	hasCanceled := isCommon(func(n news) bool { return n.HasCanceled })
	if isClosed == wt.news.IsClosed && hasCanceled == wt.news.HasCanceled {
		return nil
	}
	wt.news.IsClosed = isClosed
	wt.news.HasCanceled = hasCanceled
	data, _ := json.Marshal(wt.news) // Strings and booleans always encode.
	return wt.config.Dir.Put(pool.File{Name: newsName, Data: data})
}

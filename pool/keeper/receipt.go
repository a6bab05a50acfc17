package keeper

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/frostfed/frostfed/pool"
)

// A receipt is a POST request without a body, by which a keeper reports to a mirror that it has stored all files of the
// mirror's newest statement. Counting downloads would not work, because caches answer most of them, and miners download
// wills too.
const (
	// receiptPath, followed by the statement's ID, is the path of the request.
	receiptPath = "receipts/"

	// receiptName is the file in which a mirror keeps the ID from the last receipt. It is not served.
	receiptName = "receipt"
)

// sendReceipt sends a receipt, and reports whether the mirror answered. An error status counts as an answer, because a
// static web server rejects all receipts.
func sendReceipt(ctx context.Context, client *http.Client, base *url.URL, statement pool.Hash) bool {
	target := base.JoinPath(receiptPath, statement.String()).String()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return false
	}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode < http.StatusInternalServerError && response.StatusCode != http.StatusTooManyRequests
}

// takeReceipt stores a receipt, but only for the newest statement. Unauthenticated clients can therefore cause only one
// disk write for each statement.
func (f Folder) takeReceipt(w http.ResponseWriter, id string) {
	latest, err := pool.FetchLatest(f)
	if err != nil || id != latest.String() {
		http.Error(w, "that is not the newest statement", http.StatusConflict)
		return
	}
	if f.receipted() != latest {
		if err := f.Put(pool.File{Name: receiptName, Data: latest[:]}); err != nil {
			http.Error(w, "the receipt cannot be stored", http.StatusInternalServerError)
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// receipted returns the ID from the last receipt, or zero if there is no readable receipt.
func (f Folder) receipted() (id pool.Hash) {
	data, _ := f.Fetch(receiptName, len(id))
	copy(id[:], data)
	return id
}

// Unfetched describes the wills of a folder's newest statement for which no keeper has sent a receipt.
type Unfetched struct {
	// Wills is the number of wills without a receipt, and Total is the number of all wills in the statement.
	Wills, Total int

	// Age is the time since the oldest unfetched will was published, or 0.
	Age time.Duration
}

// Unfetched compares the newest statement with the last receipt that [Folder.ServeHTTP] has stored. It is meant for a
// member's own folder, and verifies no signature. The result is zero before the first statement.
//
// The result can reveal a misconfiguration, but not an attack, because receipts are not signed and anybody can send
// one. A keeper that copies only from other mirrors sends its receipts only to those mirrors.
func (f Folder) Unfetched() (u Unfetched, _ error) {
	latest, err := pool.FetchLatest(f)
	if errors.Is(err, fs.ErrNotExist) {
		return u, nil
	} else if err != nil {
		return u, err
	}
	wills, err := f.wills(latest)
	if err != nil {
		return u, err
	}
	// No will counts as fetched if there is no receipt, or if the receipt's statement has been deleted, which happens
	// after a week.
	fetched, _ := f.wills(f.receipted())
	u.Total = len(wills)
	for will := range wills {
		if fetched[will] {
			continue
		}
		folder, err := f.path(pool.WillFolder(will))
		if err != nil {
			return Unfetched{}, err
		}
		info, err := os.Stat(folder) // A will's folder last changes when its root is written.
		if err != nil {
			return Unfetched{}, err
		}
		u.Wills, u.Age = u.Wills+1, max(u.Age, time.Since(info.ModTime()))
	}
	return u, nil
}

// wills returns the IDs of the wills in a statement.
func (f Folder) wills(id pool.Hash) (map[pool.Hash]bool, error) {
	data, err := f.Fetch(pool.StatementName(id), math.MaxInt32)
	if err != nil {
		return nil, err
	}
	statement, err := pool.DecodeStatement(data)
	if err != nil {
		return nil, err
	}
	wills := make(map[pool.Hash]bool)
	for _, e := range statement.Entries {
		if e.Will != (pool.Hash{}) {
			wills[e.Will] = true
		}
	}
	return wills, nil
}

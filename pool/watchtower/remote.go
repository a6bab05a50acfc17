package watchtower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/pool"
)

const (
	maxRedirects = 3

	// maxDownloads limits the concurrent requests to one mirror. It's well below a member's 128 anonymous connections,
	// and the burst of 100 requests that the documented proxy queues for each client.
	maxDownloads = 16

	// maxHeaderSize limits a response's header, in bytes. The default is 10 MiB, all of which can end up in an error.
	maxHeaderSize = 32 << 10
)

// errorPage matches the start of HTML or JSON. Gateways and captive portals send those with status 200, which says
// nothing about the mirror's files. We can't go by Content-Type, because static servers guess it. A valid file never
// matches, since it starts with a hex digit, a version number or the length of a payable script.
var errorPage = regexp.MustCompile(`^\x{feff}?\s*[<{]`)

// errNoAnswer marks a download that failed without showing whether the mirror has the file.
var errNoAnswer = errors.New("download failed")

// mirrorClient doesn't follow redirects to other hosts, so a mirror can't make the watchtower send requests into its
// private network.
var mirrorClient = &http.Client{
	Transport: &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		ForceAttemptHTTP2:      true,
		MaxIdleConnsPerHost:    maxDownloads,
		IdleConnTimeout:        90 * time.Second,
		TLSHandshakeTimeout:    10 * time.Second,
		MaxResponseHeaderBytes: maxHeaderSize,
	},
	CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if r.URL.Hostname() != via[0].URL.Hostname() || len(via) > maxRedirects {
			return errors.New("the mirror redirected to another host or too many times")
		}
		return nil
	},
}

// HTTPMirror returns a mirror that fetches files under base, for use with [pool.Check]. Requests are canceled when ctx
// is done, so it should have a deadline. It only follows redirects to the same host.
func HTTPMirror(ctx context.Context, base *url.URL) pool.Mirror {
	return httpMirror{ctx: ctx, base: base}
}

type httpMirror struct {
	ctx  context.Context
	base *url.URL
}

func (m httpMirror) Fetch(name string, limit int) ([]byte, error) {
	data, err := m.get(name, limit)
	if err != nil {
		return nil, err
	}
	if errorPage.Match(data) {
		return nil, fmt.Errorf("%w: got a web page or an error message instead of the file", errNoAnswer)
	}
	if len(data) > limit {
		return nil, fmt.Errorf("%w: larger than %d bytes", pool.ErrInvalid, limit)
	}
	return data, nil
}

// get returns up to limit+1 bytes of a successful response.
func (m httpMirror) get(name string, limit int) ([]byte, error) {
	request, err := http.NewRequestWithContext(m.ctx, http.MethodGet, m.base.JoinPath(name).String(), nil)
	if err != nil {
		return nil, err
	}
	response, err := mirrorClient.Do(request)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err // The URL may contain a secret.
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	defer response.Body.Close()

	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("the mirror returned HTTP status %d", response.StatusCode)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%w: HTTP status %d", errNoAnswer, response.StatusCode)
	}

	data, err := io.ReadAll(io.LimitReader(response.Body, int64(limit)+1))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	return data, nil
}

// concurrently is a [pool.Loop]. A failure only stops one worker, so a mirror that allows fewer connections is left
// with as many as it accepts. The steps that it refused are then repeated one at a time.
func concurrently(n int, step func(int) error) error {
	var next atomic.Int64
	var workers sync.WaitGroup
	errs := make([]error, min(n, maxDownloads))
	for w := range errs {
		workers.Go(func() {
			for errs[w] == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				errs[w] = step(i)
			}
		})
	}
	workers.Wait()

	if cmp.Or(errs...) == nil {
		return nil
	}
	for i := range n { // A step that has succeeded finds its files in the store.
		if err := step(i); err != nil {
			return err
		}
	}
	return nil
}

// Node adapts a backend to [pool.Node], for use with [pool.Check].
func Node(ctx context.Context, backend chain.Backend) pool.Node { return node{ctx, backend} }

type node struct {
	ctx     context.Context
	backend chain.Backend
}

func (n node) Output(outpoint wire.OutPoint) (*pool.Unspent, error) {
	out, err := n.backend.Output(n.ctx, outpoint)
	if errors.Is(err, chain.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("query the node for %v: %w", outpoint, err)
	}
	return &pool.Unspent{
		Value:         bitcoin.Sat(out.Value),
		Script:        out.PkScript,
		Confirmations: uint32(max(0, out.Confirmations)),
	}, nil
}

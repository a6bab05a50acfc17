package poolnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/redact"

	"github.com/btcsuite/btcd/chainhash/v2"
)

// A node is the HTTP API of a pool node.
type node struct {
	base *url.URL
	http *http.Client

	secrets redact.Secrets // of base, whose path may hold a key
}

func newNode(address string) (*node, error) {
	base, err := url.Parse(address)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Host == "" {
		// The text of err would repeat a password that stands in the address.
		return nil, hint.New("the pool node's url is not one of an HTTP API", "write it like http://127.0.0.1:46884")
	}
	if strings.Contains(address, "@") { // base.User misses a password with a slash in it
		return nil, hint.New("the pool node's url has a password", "let the node serve its API on loopback without one")
	}
	return &node{base: base, secrets: redact.InURL(base), http: &http.Client{
		Timeout: time.Minute,
		// No proxy: the node is local or reached over a private link.
		Transport:     &http.Transport{DialContext: (&net.Dialer{Timeout: 3 * time.Second}).DialContext, IdleConnTimeout: 20 * time.Second},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// A refusal is an answer with another status than 200.
type refusal struct {
	status int
	text   string // what the node says in JSON, if anything
}

func (r *refusal) Error() string {
	return fmt.Sprintf("the pool node answers HTTP %d %q", r.status, clip(r.text))
}

// get returns an answer of at most limit bytes.
func (n *node) get(ctx context.Context, limit int, path string, query url.Values) ([]byte, error) {
	u := n.base.JoinPath(path)
	u.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, n.secrets.Error(err)
	}
	resp, err := n.http.Do(req)
	if ctx.Err() != nil {
		return nil, timedOut(ctx)
	}
	if err != nil {
		err = fmt.Errorf("ask the pool node at %s: %w", redact.URL(n.base.String()), n.secrets.Error(err))
		return nil, hint.Add(err, "check that it runs, and url in [pool]")
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, int64(limit)+1))
	switch {
	case ctx.Err() != nil:
		return nil, timedOut(ctx)
	case err != nil:
		return nil, fmt.Errorf("ask the pool node: %w", n.secrets.Error(err))
	case resp.StatusCode == http.StatusUnauthorized:
		return nil, hint.New("the pool node's API wants a password", "let it serve the API on loopback without one")
	case resp.StatusCode != http.StatusOK:
		var said struct{ Error string }
		_ = json.Unmarshal(body, &said)
		refused := &refusal{resp.StatusCode, n.secrets.Text(said.Error)}
		return nil, hint.Add(refused, "check url in [pool], and the pool node's log")
	case len(body) > limit:
		return nil, hint.Add(fmt.Errorf("the pool node's answer to %s has more than %d bytes", path, limit), "check url in [pool]")
	}
	return body, nil
}

func timedOut(ctx context.Context) error {
	return hint.Add(fmt.Errorf("the pool node did not answer in time: %w", ctx.Err()), "check that it runs and is not overloaded, and url in [pool]")
}

// hydrapool is a pool with one server, and only that server knows the shares. Its API leaves out the miners'
// addresses, so this source asks a Counter beside it, or any other web server that answers /payout in the same way: with the
// JSON of Parse, or status 503 if it is too early.
type hydrapool struct{ *node }

func (h hydrapool) Window(ctx context.Context, block chainhash.Hash) (Window, error) {
	body, err := h.get(ctx, maxAnswer, "/payout", url.Values{"block": {block.String()}})
	var no *refusal
	switch {
	case errors.As(err, &no) && no.status == http.StatusServiceUnavailable:
		return Window{}, fmt.Errorf("%w: %w", ErrNotYet, err)
	case errors.As(err, &no) && no.status == http.StatusNotFound:
		return Window{}, hint.New("nothing answers /payout at url in [pool]: hydrapool itself does not tell who worked for a block",
			"run 'frostfed pool hydrapool' beside the hydrapool server, and give its address as url")
	case err != nil:
		return Window{}, err
	}
	return parseFor(block, body)
}

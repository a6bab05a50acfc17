package poolnode

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/redact"
	"github.com/frostfed/frostfed/pool"
)

// placeholder is replaced with the block hash in a URL.
const placeholder = "{block}"

// errorPage matches the start of an HTML page or a JSON-RPC error, which gateways can send with status 200. [Parse]
// would reject those too, but with advice on how to fix the pool node's format.
var errorPage = regexp.MustCompile(`^\x{feff}?\s*(<|\{\s*"(jsonrpc|id|result|error)"\s*:)`)

// ProblemHeader is the HTTP header a pool node can use to explain a failure. The body of an error response is never
// shown, because servers often echo the URL in it.
const ProblemHeader = "Frostfed-Problem"

// HTTP returns a Source that fetches pattern, with "{block}" replaced by the block hash. Status 202 means [ErrNotYet].
// Status 404 doesn't, since a wrong URL would return that too. The path and query may contain a secret key, so they're
// never included in errors.
func HTTP(pattern string) (Source, error) {
	u, err := url.Parse(strings.ReplaceAll(pattern, placeholder, "0"))
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	if !isHTTP || !strings.Contains(pattern, placeholder) {
		// Don't wrap err, which would reveal any password in the URL.
		return nil, hint.New("the pool node's URL must be an http or https URL that contains "+placeholder,
			"use a URL like http://127.0.0.1:46884/weights/"+placeholder)
	}
	if strings.Contains(pattern, "@") { // u.User misses a password that contains a slash.
		return nil, hint.New("the pool node's URL contains a password",
			"serve the weights on a private address without a password, or fetch them with a command")
	}

	client := &http.Client{
		// Don't use a proxy, since the pool node is local or on a private link.
		Transport: &http.Transport{
			DialContext:       (&net.Dialer{Timeout: 3 * time.Second}).DialContext,
			DisableKeepAlives: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	return func(ctx context.Context, block chainhash.Hash) (pool.Shares, error) {
		body, err := get(ctx, client, strings.ReplaceAll(pattern, placeholder, block.String()))
		if ctx.Err() != nil {
			err = timedOut(ctx)
		}
		if err != nil {
			return pool.Shares{}, err
		}
		return sharesOf(ctx, block, body)
	}, nil
}

// get returns the response body. It reads at most one byte more than [Parse] accepts.
func get(ctx context.Context, client *http.Client, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, hint.New("the pool node's URL is invalid", "check pool.url")
	}

	failed := func(err error) error {
		err = fmt.Errorf("query the pool node at %s: %w", redact.URL(address), redact.InURL(request.URL).Error(err))
		return hint.Add(err, "check that it's running and that pool.url is correct")
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, failed(err)
	}
	defer response.Body.Close()

	if problem := response.Header.Get(ProblemHeader); problem != "" {
		return nil, hint.Add(fmt.Errorf("the pool node reported %.300q", problem), "see the pool node's log")
	}
	switch status := response.StatusCode; status {
	case http.StatusOK:
	case http.StatusAccepted:
		return nil, fmt.Errorf("%w: HTTP status %d", ErrNotYet, status)
	default:
		return nil, hint.Add(fmt.Errorf("the pool node returned HTTP status %d", status),
			"check pool.url and the pool node's log")
	}

	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer+1))
	if err != nil {
		return nil, failed(err)
	}
	if errorPage.Match(body) {
		return nil, hint.New("got a web page or a JSON-RPC response instead of the pool node's weights",
			"check pool.url, and any proxy in front of the pool node")
	}
	return body, nil
}

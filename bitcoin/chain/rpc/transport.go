package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/redact"
)

const (
	// maxLongResponse is the size of the largest possible block in hex, plus its envelope.
	maxLongResponse = 2*wire.MaxBlockPayload + 4096

	// maxResponse limits the size of all responses except blocks and the peer list. The largest of these is a gettxout
	// response for a 10,000-byte script, which includes the script's disassembly.
	maxResponse = 512 << 10

	// maxHTTPHeader limits the size of HTTP response headers.
	maxHTTPHeader = 16 << 10
)

// errNoResponse means that the node didn't respond or is busy. Retrying may succeed.
var errNoResponse = errors.New("no response from the node")

var (
	errRateLimited = errors.New("too many requests (HTTP 429)")
	errCredentials = errors.New("node rejected our credentials (HTTP 401): check the cookie or password file")
	errAddress     = errors.New("node refuses requests from this address (HTTP 403): check its rpcallowip")
)

// rpcError is a JSON-RPC error returned by the node, or by a gateway in front of it.
type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"` // only used for matching, because it may contain secrets

	// These are set by exchange.
	redacted string // Message with secrets redacted
	meaning  meaning
}

func (e *rpcError) Error() string {
	return fmt.Sprintf("node returned %q (code %d)", e.redacted, e.Code)
}

// Is matches chain.ErrUnavailable, so an error that the caller doesn't handle looks as if the node hadn't responded.
func (e *rpcError) Is(target error) bool { return target == chain.ErrUnavailable }

// request is one JSON-RPC call.
type request struct {
	Version string `json:"jsonrpc"`
	ID      int    `json:"id"`
	Method  string `json:"method"`
	Params  []any  `json:"params"`
}

func newRequest(id int, method string, params []any) request {
	return request{Version: "1.0", ID: id, Method: method, Params: append([]any{}, params...)} // never null
}

// call makes a single RPC call and decodes the result. If the node doesn't respond, the error matches
// chain.ErrUnavailable. An error from the node is returned as chain.ErrNotFound if that's what it means, as a
// *chain.NotReadyError if the method is denied, and otherwise as an *rpcError. If ctx is done, call returns the
// context's error.
func (c *Client) call(ctx context.Context, result any, method string, params ...any) error {
	limit := maxResponse
	if method == "getblock" || method == "getpeerinfo" {
		limit = maxLongResponse
	}
	return c.exchange(ctx, method, newRequest(0, method, params), limit, func(body []byte) error {
		return decode(body, result)
	})
}

// exchange sends a request, or a batch of requests for one method, and passes a response of at most limit bytes to
// read. It returns the same errors as call.
func (c *Client) exchange(ctx context.Context, method string, requests any, limit int, read func([]byte) error) error {
	payload, err := json.Marshal(requests)
	if err != nil {
		return fmt.Errorf("encode %s: %w", method, err)
	}

	callCtx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	login, err := c.credentials(callCtx)
	var body []byte
	if err == nil {
		body, err = c.post(callCtx, login, payload, limit)
	}
	if err == nil {
		err = read(body)
	}
	if err == nil {
		return nil
	}

	var answer *rpcError
	refused := errors.As(err, &answer)
	isLimitedUser := refused && strings.Contains(answer.Message, "limited user not authorized") // btcd's rpclimituser
	if errors.Is(err, errForbidden) || isLimitedUser {
		c.forget() // so that Ready checks the permissions again
		return restricted(method)
	}
	if refused {
		answer.redacted = c.secrets(login).Text(answer.Message)
		answer.meaning = classify(method, answer)
		if answer.meaning == meansNotFound {
			// Don't wrap answer, because it matches chain.ErrUnavailable.
			return fmt.Errorf("%w: %s: %s", chain.ErrNotFound, method, answer.Error())
		}
		return fmt.Errorf("%s: %w", method, answer)
	}

	if !errors.Is(err, errRateLimited) { // checking the node again would use up even more of the limit
		c.forget()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("%s: %w: %w", method, chain.ErrUnavailable, err)
}

// post sends payload and returns the response body, provided the HTTP status allows for a JSON-RPC response.
func (c *Client) post(ctx context.Context, login login, payload []byte, limit int) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.cfg.URL, bytes.NewReader(payload))
	if err != nil {
		return nil, c.secrets(login).Error(err)
	}
	req.Header.Set("Content-Type", "application/json")
	// Every call is idempotent. A nil Idempotency-Key marks the request as such without sending the header, so net/http
	// retries it if the node has just closed an idle connection.
	req.Header["Idempotency-Key"] = nil
	if login.user != "" || login.password != "" {
		req.SetBasicAuth(login.user, login.password)
	}

	client, err := c.connections(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", errNoResponse, redact.URL(c.cfg.URL), c.secrets(login).Error(err))
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK, http.StatusInternalServerError, http.StatusNotFound, http.StatusBadRequest:
		// Core also uses these error statuses for responses that contain a JSON-RPC error.
	case http.StatusUnauthorized:
		return nil, errCredentials
	case http.StatusForbidden:
		return nil, c.whyForbidden(ctx, login)
	case http.StatusTooManyRequests:
		return nil, errRateLimited
	case http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%w: it is busy (HTTP %d)", errNoResponse, resp.StatusCode)
	default:
		return nil, fmt.Errorf("node returned HTTP %d", resp.StatusCode)
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, int64(limit)+1))
	if err != nil {
		return nil, c.secrets(login).Error(err)
	}
	if len(body) > limit {
		return nil, fmt.Errorf("response exceeds %d bytes", limit)
	}
	return body, nil
}

// whyForbidden determines the cause of an HTTP 403. Bitcoin Core returns it both for methods outside rpcwhitelist and
// for addresses outside rpcallowip (before release 32). A second request without credentials tells them apart, because
// an allowed address will get a 401.
func (c *Client) whyForbidden(ctx context.Context, used login) error {
	if used == (login{}) {
		return errAddress
	}
	_, err := c.post(ctx, login{}, []byte("{}"), maxResponse)
	if err == nil || errors.Is(err, errCredentials) {
		return errForbidden
	}
	return err
}

// envelope is the response to a single call.
type envelope struct {
	Result json.RawMessage `json:"result"`
	Error  *rpcError       `json:"error"`
}

// open decodes the result, or returns the node's error.
func (e envelope) open(result any) error {
	if e.Error != nil {
		return e.Error
	}

	var err error
	if raw, ok := result.(*hexBytes); ok {
		err = raw.UnmarshalJSON(e.Result) // json.Unmarshal would validate a whole block's JSON again
	} else {
		err = json.Unmarshal(e.Result, result)
	}
	if err != nil {
		return errors.New("response has an unexpected format") // err may quote the node's bytes
	}
	return nil
}

func decode(body []byte, result any) error {
	var answer envelope
	if err := json.Unmarshal(body, &answer); err != nil {
		return errors.New("response is not JSON-RPC") // err would quote the node's bytes
	}
	return answer.open(result)
}

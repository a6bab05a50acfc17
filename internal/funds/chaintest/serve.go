package chaintest

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// Serve runs [Handler] on loopback until the test ends.
func Serve(t testing.TB, b chain.Backend) (url string) {
	server := httptest.NewServer(Handler(b))
	t.Cleanup(server.Close)
	return server.URL
}

// Handler imitates a Bitcoin node's JSON-RPC server so that other processes can use the in-process chain b. It
// implements the main methods called by package rpc and accepts any credentials.
func Handler(b chain.Backend) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body json.RawMessage
		var one call
		var batch []call
		var reply any
		err := json.NewDecoder(r.Body).Decode(&body)
		switch {
		case err == nil && json.Unmarshal(body, &one) == nil:
			reply = one.answer(r, b)
		case err == nil && json.Unmarshal(body, &batch) == nil:
			answers := make([]answer, len(batch))
			for i, c := range batch {
				answers[i] = c.answer(r, b)
			}
			reply = answers
		default:
			http.Error(w, "not JSON-RPC", http.StatusBadRequest)
			return
		}
		_ = json.NewEncoder(w).Encode(reply) // only fails if the client disconnected
	})
}

type call struct {
	ID     json.RawMessage
	Method string
	Params params
}

type answer struct {
	ID     json.RawMessage `json:"id"`
	Result any             `json:"result"`
	Error  *rpcError       `json:"error"`
}

func (c call) answer(r *http.Request, b chain.Backend) answer {
	out := answer{ID: c.ID}
	result, err := serve(r.Context(), b, c.Method, c.Params)
	if err == nil {
		out.Result = result
	} else if !errors.As(err, &out.Error) {
		out.Error = &rpcError{codeMisc, err.Error()}
	}
	return out
}

// Error codes from Bitcoin Core's rpc/protocol.h.
const (
	codeMisc         = -1
	codeNotFound     = -5
	codeInvalidParam = -8
	codeDecodeFailed = -22
	codeTxRejected   = -26
	codeNoMethod     = -32601
)

// An rpcError is a JSON-RPC error object.
type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e *rpcError) Error() string { return e.Message }

// serve returns the result of one call.
func serve(ctx context.Context, b chain.Backend, method string, args params) (any, error) {
	switch method {
	case "getblockchaininfo":
		tip, err := b.Tip(ctx)
		return map[string]any{"blocks": tip.Height, "headers": tip.Height, "bestblockhash": tip.Hash.String()}, err
	case "getnetworkinfo", "getmempoolinfo":
		return struct{}{}, nil
	case "getblockhash":
		return getBlockHash(ctx, b, args)
	case "getblockheader":
		return getBlockHeader(ctx, b, args)
	case "getblock":
		return getBlock(ctx, b, args)
	case "gettxout":
		return getTxOut(ctx, b, args)
	case "sendrawtransaction":
		return sendRawTransaction(ctx, b, args)
	case "testmempoolaccept":
		return testMempoolAccept(ctx, b, args)
	case "estimatesmartfee":
		rate, err := b.FeeRate(ctx, 6)
		perKvB := 4 * int64(rate)
		return map[string]any{"feerate": inBTC(perKvB)}, err
	}
	return nil, &rpcError{codeNoMethod, "Method not found"}
}

func getBlockHash(ctx context.Context, b chain.Backend, args params) (any, error) {
	var height int32
	if err := args.decode(0, &height); err != nil {
		return nil, err
	}
	hash, err := b.BlockHashAt(ctx, height)
	return hash.String(), notFoundAs(err, codeInvalidParam)
}

func getBlockHeader(ctx context.Context, b chain.Backend, args params) (any, error) {
	hash, err := args.hash()
	if err != nil {
		return nil, err
	}
	header, err := b.Header(ctx, hash)
	if err != nil {
		return nil, notFoundAs(err, codeNotFound)
	}

	var buf bytes.Buffer
	err = header.Serialize(&buf)
	return hex.EncodeToString(buf.Bytes()), err
}

func getBlock(ctx context.Context, b chain.Backend, args params) (any, error) {
	hash, err := args.hash()
	if err != nil {
		return nil, err
	}
	block, err := b.Block(ctx, hash)
	if err != nil {
		return nil, notFoundAs(err, codeNotFound)
	}

	var buf bytes.Buffer
	err = block.Serialize(&buf)
	return hex.EncodeToString(buf.Bytes()), err
}

func getTxOut(ctx context.Context, b chain.Backend, args params) (any, error) {
	txid, hashErr := args.hash()
	var index uint32
	indexErr := args.decode(1, &index)
	if err := errors.Join(hashErr, indexErr); err != nil {
		return nil, err
	}

	out, err := b.Output(ctx, wire.OutPoint{Hash: txid, Index: index})
	if errors.Is(err, chain.ErrNotFound) {
		return nil, nil // a real node returns null
	}
	return map[string]any{
		"bestblock":     out.AsOf.String(),
		"confirmations": out.Confirmations,
		"coinbase":      out.Coinbase,
		"value":         inBTC(out.Value),
		"scriptPubKey":  map[string]string{"hex": hex.EncodeToString(out.PkScript)},
	}, err
}

func sendRawTransaction(ctx context.Context, b chain.Backend, args params) (any, error) {
	tx, err := args.tx()
	if err != nil {
		return nil, err
	}

	err = b.Submit(ctx, tx)
	var rejected *chain.RejectedError
	if errors.As(err, &rejected) {
		return nil, &rpcError{codeTxRejected, rejected.Reason}
	}
	return tx.TxHash().String(), err
}

func testMempoolAccept(ctx context.Context, b chain.Backend, args params) (any, error) {
	var txs params
	if err := args.decode(0, &txs); err != nil {
		return nil, err
	}
	tx, err := txs.tx()
	if err != nil {
		return nil, err
	}

	err = b.Test(ctx, tx)
	if rejected, ok := errors.AsType[*chain.RejectedError](err); ok {
		return []map[string]any{{"allowed": false, "reject-reason": rejected.Reason}}, nil
	}
	return []map[string]any{{"allowed": true}}, err
}

// inBTC formats a satoshi amount in BTC, the way nodes do in JSON.
func inBTC(sat int64) json.Number { return json.Number(fmt.Sprintf("%d.%08d", sat/1e8, sat%1e8)) }

// params holds the positional parameters of a call.
type params []json.RawMessage

func (p params) decode(i int, to any) error {
	if i >= len(p) || json.Unmarshal(p[i], to) != nil {
		return &rpcError{codeInvalidParam, fmt.Sprintf("parameter %d", i)}
	}
	return nil
}

// hash decodes the first parameter as a block or transaction hash.
func (p params) hash() (chainhash.Hash, error) {
	var text string
	if err := p.decode(0, &text); err != nil {
		return chainhash.Hash{}, err
	}
	hash, err := chainhash.NewHashFromStr(text)
	if err != nil {
		return chainhash.Hash{}, &rpcError{codeInvalidParam, err.Error()}
	}
	return *hash, nil
}

// tx decodes the first parameter as a hex-encoded transaction.
func (p params) tx() (*wire.MsgTx, error) {
	var text string
	if err := p.decode(0, &text); err != nil {
		return nil, err
	}

	raw, err := hex.DecodeString(text)
	if err != nil {
		return nil, &rpcError{codeDecodeFailed, "TX decode failed"}
	}
	tx := new(wire.MsgTx)
	if err := tx.Deserialize(bytes.NewReader(raw)); err != nil {
		return nil, &rpcError{codeDecodeFailed, "TX decode failed"}
	}
	return tx, nil
}

// notFoundAs converts chain.ErrNotFound to an rpcError with the given code. Other errors are returned unchanged.
func notFoundAs(err error, code int) error {
	if errors.Is(err, chain.ErrNotFound) {
		return &rpcError{code, err.Error()}
	}
	return err
}

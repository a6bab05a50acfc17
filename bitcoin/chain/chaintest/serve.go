package chaintest

import (
	"bytes"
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

// Handler imitates the JSON-RPC server of a Bitcoin node, so that other processes can use the in-process chain b. It
// implements the main methods that package rpc calls, and accepts any login.
func Handler(b chain.Backend) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body json.RawMessage
		var one call
		var batch []call
		var reply any
		switch err := json.NewDecoder(r.Body).Decode(&body); {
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
		_ = json.NewEncoder(w).Encode(reply) // this fails only if the client has disconnected
	})
}

type call struct {
	ID     json.RawMessage
	Method string
	Params []json.RawMessage
}

type answer struct {
	ID     json.RawMessage `json:"id"`
	Result any             `json:"result"`
	Error  *rpcError       `json:"error"`
}

func (c call) answer(r *http.Request, b chain.Backend) answer {
	out := answer{ID: c.ID}
	result, err := serve(r, b, c.Method, c.Params)
	if err == nil {
		out.Result = result
	} else if !errors.As(err, &out.Error) {
		out.Error = &rpcError{-1, err.Error()}
	}
	return out
}

// rpcError has the codes of Bitcoin Core's rpc/protocol.h.
type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e *rpcError) Error() string { return e.Message }

func serve(r *http.Request, b chain.Backend, method string, params []json.RawMessage) (any, error) {
	ctx := r.Context()
	arg := func(i int, to any) error {
		if i >= len(params) || json.Unmarshal(params[i], to) != nil {
			return &rpcError{-8, fmt.Sprintf("parameter %d", i)}
		}
		return nil
	}
	id := func(i int) (chainhash.Hash, error) {
		var text string
		if err := arg(i, &text); err != nil {
			return chainhash.Hash{}, err
		}
		h, err := chainhash.NewHashFromStr(text)
		if err != nil {
			return chainhash.Hash{}, &rpcError{-8, err.Error()}
		}
		return *h, nil
	}
	switch method {
	case "getblockchaininfo":
		tip, err := b.Tip(ctx)
		return map[string]any{"blocks": tip.Height, "headers": tip.Height, "bestblockhash": tip.Hash.String()}, err
	case "getnetworkinfo", "getmempoolinfo":
		return struct{}{}, nil
	case "getblockhash":
		var height int32
		if err := arg(0, &height); err != nil {
			return nil, err
		}
		h, err := b.BlockHashAt(ctx, height)
		return h.String(), missing(err, -8)
	case "getblockheader":
		h, err := id(0)
		if err != nil {
			return nil, err
		}
		header, err := b.Header(ctx, h)
		if err != nil {
			return nil, missing(err, -5)
		}
		var buf bytes.Buffer
		err = header.Serialize(&buf)
		return hex.EncodeToString(buf.Bytes()), err
	case "getblock":
		h, err := id(0)
		if err != nil {
			return nil, err
		}
		block, err := b.Block(ctx, h)
		if err != nil {
			return nil, missing(err, -5)
		}
		var buf bytes.Buffer
		err = block.Serialize(&buf)
		return hex.EncodeToString(buf.Bytes()), err
	case "gettxout":
		h, err := id(0)
		var index uint32
		if err = errors.Join(err, arg(1, &index)); err != nil {
			return nil, err
		}
		out, err := b.Output(ctx, wire.OutPoint{Hash: h, Index: index})
		if errors.Is(err, chain.ErrNotFound) {
			return nil, nil
		}
		return map[string]any{"bestblock": out.AsOf.String(), "confirmations": out.Confirmations,
			"coinbase":     out.Coinbase,
			"value":        json.Number(fmt.Sprintf("%d.%08d", out.Value/1e8, out.Value%1e8)),
			"scriptPubKey": map[string]string{"hex": hex.EncodeToString(out.PkScript)}}, err
	case "gettxspendingprevout":
		var query []struct {
			TxID string
			Vout uint32
		}
		if err := arg(0, &query); err != nil || len(query) != 1 {
			return nil, &rpcError{-8, "one output at a time"}
		}
		answer := map[string]any{"txid": query[0].TxID, "vout": query[0].Vout}
		h, err := chainhash.NewHashFromStr(query[0].TxID)
		if err != nil {
			return nil, &rpcError{-8, err.Error()}
		}
		if out, err := b.Output(ctx, wire.OutPoint{Hash: *h, Index: query[0].Vout}); err == nil && out.Spender != nil {
			answer["spendingtxid"] = out.Spender.String()
		}
		return []any{answer}, nil
	case "sendrawtransaction":
		tx, err := rawTx(arg)
		if err != nil {
			return nil, err
		}
		var rejected *chain.RejectedError
		if err := b.Submit(ctx, tx); errors.As(err, &rejected) {
			return nil, &rpcError{-26, rejected.Reason}
		} else if err != nil {
			return nil, err
		}
		return tx.TxHash().String(), nil
	case "estimatesmartfee":
		rate, err := b.FeeRate(ctx, 6)
		perKvB := 4 * int64(rate)
		return map[string]any{"feerate": json.Number(fmt.Sprintf("%d.%08d", perKvB/1e8, perKvB%1e8))}, err
	}
	return nil, &rpcError{-32601, "Method not found"}
}

func rawTx(arg func(int, any) error) (*wire.MsgTx, error) {
	var text string
	if err := arg(0, &text); err != nil {
		return nil, err
	}
	raw, err := hex.DecodeString(text)
	tx := new(wire.MsgTx)
	if err == nil {
		err = tx.Deserialize(bytes.NewReader(raw))
	}
	if err != nil {
		return nil, &rpcError{-22, "TX decode failed"}
	}
	return tx, nil
}

func missing(err error, code int) error {
	if errors.Is(err, chain.ErrNotFound) {
		return &rpcError{code, err.Error()}
	}
	return err
}

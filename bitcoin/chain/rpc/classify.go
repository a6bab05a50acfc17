package rpc

import (
	"errors"
	"strings"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// Error codes shared by Bitcoin Core (rpc/protocol.h) and btcd.
const (
	codeMisc         = -1
	codeWrongType    = -3
	codeNotFound     = -5
	codeInvalidParam = -8
	codeTxMalformed  = -22
	codeTxError      = -25
	codeTxRejected   = -26
	codeTxKnown      = -27
	codeWarmup       = -28
	codeInvalid      = -32600
	codeNoMethod     = -32601
	codeBadParams    = -32602
	codeInternal     = -32603
)

// A meaning is what an error tells us about the subject of a call.
type meaning uint8

const (
	meansNothing       meaning = iota // the call failed, so we can't tell
	meansNotFound                     // the node doesn't have the block, output or fee estimate
	meansPruned                       // the node has deleted the block
	meansNotDownloaded                // the node only has the block's header
	meansKnown                        // the node already has the transaction
	meansRejected                     // the node won't take the transaction, or won't ask that peer for a block
	meansUnimplemented                // the node doesn't have the method
)

// anyMethod matches every method in knownErrors.
const anyMethod = ""

// knownErrors lists the JSON-RPC errors that answer a call. Gateways report their own failures as JSON-RPC errors too,
// so a generic code only counts together with the node's wording.
var knownErrors = []struct {
	method  string
	code    int
	phrase  string // lowercase; "" matches any message
	meaning meaning
}{
	{anyMethod, codeNoMethod, "", meansUnimplemented},
	{anyMethod, codeMisc, "unimplemented", meansUnimplemented}, // btcd

	{"getblockhash", codeInvalidParam, "", meansNotFound},
	{"getblockhash", codeMisc, "out of range", meansNotFound}, // btcd
	{"getblockheader", codeNotFound, "", meansNotFound},
	{"getblock", codeNotFound, "", meansNotFound},
	{"getblock", codeMisc, "pruned", meansPruned},
	{"getblock", codeMisc, "not fully downloaded", meansNotDownloaded},
	{"getblockfrompeer", codeMisc, "", meansRejected},
	{"gettxout", codeNotFound, "", meansNotFound},

	{"estimatesmartfee", codeInternal, "fee estimation disabled", meansNotFound}, // -blocksonly

	// Over HTTP, btcd replaces the estimator's errors, such as having seen too few blocks, with this one.
	{"estimatefee", codeInvalid, "invalid request: malformed", meansNotFound},
	{"estimatefee", codeInternal, "fee estimation disabled", meansNotFound},
	{"estimatefee", codeInternal, "not enough blocks", meansNotFound},

	{"sendrawtransaction", codeTxKnown, "", meansKnown},
	{"sendrawtransaction", codeTxMalformed, "", meansRejected},
	{"sendrawtransaction", codeTxError, "", meansRejected},
	{"sendrawtransaction", codeTxRejected, "", meansRejected},
	{"sendrawtransaction", codeMisc, "-privatebroadcast", meansRejected}, // Tor and I2P are unreachable
}

// classify decides what a JSON-RPC error from method means (spec wallet-15, chain-5).
func classify(method string, e *rpcError) meaning {
	message := strings.ToLower(e.Message)
	for _, known := range knownErrors {
		isForMethod := known.method == method || known.method == anyMethod
		if isForMethod && known.code == e.Code && strings.Contains(message, known.phrase) {
			return known.meaning
		}
	}
	if method != "sendrawtransaction" {
		return meansNothing
	}

	// Some gateways forward the node's message with a code of their own. The phrases for permanent rejections include
	// ordinary words such as "version", so they don't count here. The caller reports them if they persist.
	rejected, isRejected := errors.AsType[*chain.RejectedError](chain.Rejection(e.Message))
	switch {
	case !isRejected:
		return meansKnown
	case !rejected.Permanent():
		return meansRejected
	}
	return meansNothing
}

// meaningOf returns the meaning of a call's error.
func meaningOf(err error) meaning {
	if answer, ok := errors.AsType[*rpcError](err); ok {
		return answer.meaning
	}
	return meansNothing
}

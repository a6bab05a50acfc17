package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// The RPC methods that a Client calls. docs/operations/bitcoin-node.md lists them for operators.
var (
	methods = []string{
		"estimatesmartfee", "getblock", "getblockchaininfo", "getblockhash", "getblockheader", "getmempoolinfo",
		"getnetworkinfo", "gettxout", "sendrawtransaction", "testmempoolaccept",
	}

	// prunedMethods are only called on pruned nodes, to refetch a pruned block.
	prunedMethods = []string{"getblockfrompeer", "getpeerinfo"}

	// optionalMethods are missing from some or all versions of btcd. If any other method isn't found, a gateway is
	// blocking it.
	optionalMethods = []string{"estimatesmartfee", "getblockfrompeer", "getnetworkinfo", "testmempoolaccept"}
)

// errForbidden means that the node accepts our credentials, but not for this method.
var errForbidden = errors.New("method is not allowed")

// restricted returns the error for methods that our RPC user isn't allowed to call.
func restricted(denied ...string) *chain.NotReadyError {
	return &chain.NotReadyError{
		Kind: chain.Restricted,
		Detail: fmt.Sprintf("it does not allow this RPC user to call %s; extend the user's rpcwhitelist "+
			"(with btcd, use rpcuser instead of rpclimituser)", strings.Join(denied, ",")),
		Err: chain.ErrUnavailable,
	}
}

func isRestricted(err error) bool {
	var notReady *chain.NotReadyError
	return errors.As(err, &notReady) && notReady.Kind == chain.Restricted
}

// checkPermissions returns a single error listing every required method that the node denies. Without this check, a
// missing sendrawtransaction permission would go unnoticed until a payment was due. Success is cached until forget is
// called.
func (c *Client) checkPermissions(ctx context.Context, pruned bool) error {
	needed := methods
	if pruned {
		needed = slices.Concat(methods, prunedMethods)
	}

	c.mu.Lock()
	checked := c.allowedMethods >= len(needed)
	c.mu.Unlock()
	if checked {
		return nil
	}

	var denied []string
	for _, method := range needed {
		// Nodes check permissions before arguments, and this argument doesn't make any of the methods do anything.
		err := c.call(ctx, new(json.RawMessage), method, "")
		switch {
		case isRestricted(err):
			denied = append(denied, method)
		case !isAllowed(method, err):
			return fmt.Errorf("couldn't check which methods it allows: %w", err)
		}
	}
	if len(denied) > 0 {
		return restricted(denied...)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowedMethods = len(needed)
	return nil
}

// How nodes complain about a bad argument. Some gateways forward the node's message with a code of their own, so
// either is enough.
var (
	argumentCodes = []int{codeMisc, codeWrongType, codeNotFound, codeInvalidParam, codeTxMalformed, codeBadParams}

	argumentPhrases = []string{
		"wrong type passed", "must be of length", "tx decode failed",
		"\nexamples:\n",              // part of Bitcoin Core's help text
		"invalid request: malformed", // btcd
	}
)

// isAllowed reports whether the result of probing a method shows that the call got past the node's permissions. Just
// any error isn't enough, because it may have come from a gateway.
func isAllowed(method string, probeErr error) bool {
	if probeErr == nil || errors.Is(probeErr, chain.ErrNotFound) {
		return true
	}
	answer, ok := errors.AsType[*rpcError](probeErr)
	if !ok {
		return false
	}
	if answer.meaning == meansUnimplemented {
		return slices.Contains(optionalMethods, method)
	}

	message := strings.ToLower(answer.Message)
	hasPhrase := slices.ContainsFunc(argumentPhrases, func(p string) bool { return strings.Contains(message, p) })
	return hasPhrase || answer.meaning != meansNothing || slices.Contains(argumentCodes, answer.Code)
}

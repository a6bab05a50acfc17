package bitcoin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/address/v2/base58"
	"github.com/btcsuite/btcd/address/v2/bech32"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// Errors for an invalid address or amount.
var (
	ErrAddress = errors.New("invalid address")
	ErrNetwork = errors.New("address is for a different network")
	ErrAmount  = errors.New("invalid amount")
	ErrDust    = errors.New("amount is dust")
)

// maxAddress is the length of the longest bech32 string (BIP 173).
const maxAddress = 90

// ParseAddress returns the scriptPubKey for an address on the given network. It only accepts addresses that are safe to
// pay, as defined by [PayableType].
//
// Errors wrap [ErrAddress], [ErrNetwork] or [ErrNoNetwork]. The message quotes s unless it looks like a secret. If s is
// something commonly mistaken for an address, such as a URI or Lightning invoice, the message says what it is.
func ParseAddress(network Network, s string) ([]byte, error) {
	if network == 0 {
		return nil, ErrNoNetwork
	}

	script, networks, err := decodeAddress(s)
	if err != nil {
		return nil, explainNonAddress(s, err)
	}
	if !slices.Contains(networks, network) {
		return nil, fmt.Errorf("%w: %s is for %s, but this federation is on %v",
			ErrNetwork, quote(s), joinNetworks(networks), network)
	}
	if _, err := PayableType(script); err != nil {
		return nil, fmt.Errorf("%w (%s)", err, quote(s))
	}
	return script, nil
}

// TryParseAddress is like [ParseAddress], but returns false instead of an error, since building the error message takes
// far longer than parsing. Use it for long lists of untrusted strings, such as miners' usernames.
func TryParseAddress(network Network, s string) (script []byte, ok bool) {
	script, networks, err := decodeAddress(s)
	if err != nil || !slices.Contains(networks, network) {
		return nil, false
	}
	if _, err := PayableType(script); err != nil {
		return nil, false
	}
	return script, true
}

// decodeAddress returns an address's script and the networks it's valid on. There may be several, since test networks
// share prefixes. We don't use btcd's DecodeAddress because it reads a 20-byte version 1 program as version 0, and
// accepts public keys.
func decodeAddress(s string) (script []byte, networks []Network, err error) {
	if len(s) > maxAddress {
		return nil, nil, errors.New("is too long to be an address")
	}

	if prefix, words, checksum, err := bech32.DecodeGeneric(s); err == nil {
		networks = networksWhere(func(n Network) bool { return n.Params().Bech32HRPSegwit == prefix })
		if len(networks) == 0 {
			return nil, nil, fmt.Errorf("has the non-Bitcoin prefix %q", prefix)
		}
		script, err = witnessScript(words, checksum)
		return script, networks, err
	}

	hash, version, err := base58.CheckDecode(s)
	if err != nil {
		return nil, nil, errors.New("has an invalid checksum; it may be mistyped, incomplete or not an address")
	}
	keyHash := networksWhere(func(n Network) bool { return n.Params().PubKeyHashAddrID == version })
	scriptHash := networksWhere(func(n Network) bool { return n.Params().ScriptHashAddrID == version })
	switch {
	case len(hash) == 20 && len(keyHash) > 0:
		prefix := []byte{txscript.OP_DUP, txscript.OP_HASH160, txscript.OP_DATA_20}
		suffix := []byte{txscript.OP_EQUALVERIFY, txscript.OP_CHECKSIG}
		return slices.Concat(prefix, hash, suffix), keyHash, nil
	case len(hash) == 20 && len(scriptHash) > 0:
		prefix := []byte{txscript.OP_HASH160, txscript.OP_DATA_20}
		return slices.Concat(prefix, hash, []byte{txscript.OP_EQUAL}), scriptHash, nil
	}
	return nil, nil, errors.New("is not a Bitcoin address; it may be for another currency")
}

// witnessScript converts the 5-bit words of a bech32 or bech32m address to a scriptPubKey.
func witnessScript(words []byte, checksum bech32.Version) ([]byte, error) {
	if len(words) == 0 || words[0] > 16 {
		return nil, errors.New("has a missing or invalid witness version (must be 0 to 16)")
	}

	version := words[0]
	program, err := bech32.ConvertBits(words[1:], 5, 8, false)
	if err != nil {
		return nil, errors.New("has invalid padding")
	}
	size := len(program)
	if !isProgramSize(version, size) {
		return nil, fmt.Errorf("has a %d-byte program, which is invalid for witness version %d", size, version)
	}
	if (version == 0) != (checksum == bech32.Version0) {
		return nil, fmt.Errorf("has the wrong checksum type for witness version %d (BIP 350)", version)
	}

	opcode := byte(txscript.OP_0)
	if version > 0 {
		opcode = txscript.OP_1 + version - 1
	}
	return append([]byte{opcode, byte(size)}, program...), nil
}

// isProgramSize reports whether BIP 141 allows size bytes for a witness program of this version.
func isProgramSize(version byte, size int) bool {
	if version == 0 {
		return size == 20 || size == 32 // P2WPKH or P2WSH
	}
	return size >= 2 && size <= 40
}

func networksWhere(match func(Network) bool) []Network {
	var out []Network
	for n := Mainnet; n.Valid(); n++ {
		if match(n) {
			out = append(out, n)
		}
	}
	return out
}

func joinNetworks(networks []Network) string {
	return strings.Join(xslices.Map(networks, Network.String), " or ")
}

// EncodeAddress returns the address for a scriptPubKey. It returns an error wrapping [ErrAddress] unless the script has
// a [ScriptType] or a future witness version.
func EncodeAddress(network Network, script []byte) (string, error) {
	if isFutureWitness(script) {
		words, err := bech32.ConvertBits(script[2:], 8, 5, true)
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrAddress, err)
		}
		version := script[0] - (txscript.OP_1 - 1)
		return bech32.EncodeM(network.Params().Bech32HRPSegwit, append([]byte{version}, words...))
	}

	if _, ok := ScriptTypeOf(script); !ok {
		return "", fmt.Errorf("%w: script has no address", ErrAddress)
	}
	_, addrs, _, err := txscript.ExtractPkScriptAddrs(script, network.Params())
	if err != nil || len(addrs) != 1 {
		return "", fmt.Errorf("%w: script has no address", ErrAddress)
	}
	return addrs[0].EncodeAddress(), nil
}

package cli

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/spf13/pflag"
)

// Text output and JSON spell some values differently, because JSON follows the API. This file parses both spellings,
// so that any command's output can be another command's input.

// A Collection is the prefix of the API's resource names for one kind of resource.
type Collection string

// The collections that commands take IDs from.
const (
	Evidence        Collection = "evidence/"
	Keys            Collection = "keys/"
	Members         Collection = "members/"
	Miners          Collection = "miners/"
	Payments        Collection = "payments/"
	Payouts         Collection = "payouts/"
	PoolUTXOs       Collection = "poolUtxos/"
	Proposals       Collection = "proposals/"
	Rewards         Collection = "rewards/"
	SigningRequests Collection = "signingRequests/"
)

// ID returns the ID in arg, which is either a bare ID ("7") or a resource name ("proposals/7"). This is unambiguous
// even for the IDs that users choose, because members reject a key name or payout ID that starts with its prefix.
func (c Collection) ID(arg string) string { return strings.TrimPrefix(arg, string(c)) }

// Name returns the resource name for arg, which is either a bare ID or already a resource name.
func (c Collection) Name(arg string) string { return string(c) + c.ID(arg) }

// IDFlag returns a flag value that accepts a bare ID or a resource name, and stores the ID.
func (c Collection) IDFlag(id *string) pflag.Value { return idValue{c, id} }

type idValue struct {
	collection Collection
	id         *string
}

func (v idValue) String() string { return *v.id }
func (v idValue) Type() string   { return "string" }

func (v idValue) Set(text string) error {
	*v.id = v.collection.ID(text)
	return nil
}

// ParseBytes decodes a public key or signature from hex, as in text output, or from base64, as in JSON. Hex is tried
// first. The base64 of a key or signature is practically never valid hex: it's padded, or has at least 44 characters
// that would all have to be hex digits.
func ParseBytes(text string) ([]byte, error) {
	if raw, err := hex.DecodeString(text); err == nil {
		return raw, nil
	}
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
		return raw, nil
	}
	return nil, errors.New("not valid hex or base64")
}

// BytesFlag returns a flag value that's parsed with [ParseBytes].
func BytesFlag(raw *[]byte) pflag.Value { return bytesValue{raw} }

type bytesValue struct{ raw *[]byte }

func (v bytesValue) String() string { return hex.EncodeToString(*v.raw) }
func (v bytesValue) Type() string   { return "bytes" }

func (v bytesValue) Set(text string) error {
	raw, err := ParseBytes(text)
	if err != nil {
		return err
	}
	*v.raw = raw
	return nil
}

// EnumName returns the API's name for an enum value, such as "SUITE_ED25519" for the prefix "SUITE_" and the text
// "ed25519". The text may already be the API's name.
func EnumName(prefix, text string) string {
	return prefix + strings.TrimPrefix(strings.ToUpper(text), prefix)
}

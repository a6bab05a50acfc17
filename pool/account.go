package pool

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// An AccountID identifies a miner. It is the byte 0 and an output script, or the byte 1 and a name that is not an
// address. An account with a name keeps its credit, but cannot be paid until [Table.Assign] gives it an address.
type AccountID string

const (
	scriptPrefix = "\x00"
	namePrefix   = "\x01"

	// MaxNameSize is the size in bytes of the longest name in an [AccountID].
	MaxNameSize = 128

	tagLongName = "frostfed/v1/pool/long name"
)

// ParseAccount returns the account for a miner's user name. Everything from the first dot on is a worker suffix, as in
// "ADDRESS.rig1", and is removed. The remainder is treated as an address if it is valid on the network, and otherwise
// as a name. A name with more than [MaxNameSize] bytes is replaced by its prefix and its hash.
func ParseAccount(network bitcoin.Network, name string) AccountID {
	name, _, _ = strings.Cut(name, ".")
	if len(name) > MaxNameSize {
		hash := Hash(memberkey.Hash(tagLongName, []byte(name)))
		return AccountID(namePrefix + name[:MaxNameSize-2*len(hash)] + hash.String())
	}
	if script, ok := bitcoin.DefinedScript(network, name); ok {
		return ScriptAccount(script)
	}
	return AccountID(namePrefix + name)
}

// ScriptAccount returns the account of an output script, which must be one that [bitcoin.TypeOf] accepts.
func ScriptAccount(script []byte) AccountID { return AccountID(scriptPrefix + string(script)) }

// NameAccount returns the account whose [AccountID.Name] is exactly this name. For the name under which a miner works,
// use [ParseAccount].
func NameAccount(name string) AccountID { return AccountID(namePrefix + name) }

// Script returns the account's output script, or nil if the account has only a name.
func (id AccountID) Script() []byte {
	if script, ok := strings.CutPrefix(string(id), scriptPrefix); ok {
		return []byte(script)
	}
	return nil
}

// Name returns the name of an account that has no address. The name comes from a miner and may hold any bytes.
func (id AccountID) Name() (name string, ok bool) {
	if name, ok := strings.CutPrefix(string(id), namePrefix); ok {
		return name, true
	}
	return "", false
}

// Text returns the account's address, or its name in quotes. The result is safe to print.
func (id AccountID) Text(network bitcoin.Network) string {
	if name, ok := id.Name(); ok {
		return strconv.QuoteToASCII(name)
	}
	if address, err := bitcoin.EncodeAddress(network, id.Script()); err == nil {
		return address
	}
	return fmt.Sprintf("script %x", id.Script())
}

// Valid reports whether the ID holds a short enough name or a script of a standard form. It does not check that a
// Taproot key is on the curve: [ParseAccount] has done that, and it is too slow to repeat for every row of a table.
func (id AccountID) Valid() bool {
	if name, ok := id.Name(); ok {
		return len(name) <= MaxNameSize
	}
	return id.dustLimit() > 0
}

// dustLimit returns the smallest output that nodes relay to the account, or 0 if it has no standard script.
func (id AccountID) dustLimit() bitcoin.Sat {
	form, _ := bitcoin.FormOf(id.Script())
	return form.Dust()
}

// outputSize returns the size in virtual bytes of an output to an account that has a script.
func (id AccountID) outputSize() int64 { return int64(8 + 1 + len(id) - len(scriptPrefix)) }

// An Account is one row of a [Table]. It holds one miner's share of one UTXO.
type Account struct {
	ID     AccountID
	Amount bitcoin.Sat

	// Credited is the height of the last block that earned the account a part of Amount.
	Credited bitcoin.Height
}

// Payable reports whether the account has an address and a balance of at least 1.5 times that address's dust limit. The
// margin covers the highest fee that a payday or a will can charge, so a fee bump never turns a payee's output into
// dust.
func (a Account) Payable() bool {
	dust := a.ID.dustLimit()
	return dust > 0 && 2*a.Amount >= 3*dust
}

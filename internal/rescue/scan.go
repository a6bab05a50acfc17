package rescue

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// DefaultGapLimit is the number of addresses that a scan covers beyond those in the recovery file.
const DefaultGapLimit = 2000

const (
	addressLimit = 1 << 31   // hardened derivation begins here
	maxRange     = 1_000_000 // addresses in one range that Bitcoin Core accepts
)

// A Descriptor is a ranged output descriptor, as scantxoutset of Bitcoin Core takes it.
type Descriptor struct {
	Text  string    `json:"desc"`
	Range [2]uint32 `json:"range"` // first and last index
}

// Descriptors returns the scan objects for scantxoutset: all branches of all keys. The range of a branch ends gapLimit
// addresses after those that the recovery file lists. A branch that the file does not list gets a hundredth of that.
func (f *Federation) Descriptors(gapLimit uint32) []Descriptor {
	var descriptors []Descriptor
	for _, key := range f.Keys {
		for branch := range bitcoin.Branches {
			count := key.rangeOf(branch, gapLimit)
			for first := uint32(0); first < count; first += maxRange {
				last := min(first+maxRange, count) - 1
				descriptors = append(descriptors, Descriptor{key.root.BranchDescriptor(branch), [2]uint32{first, last}})
			}
		}
	}
	return descriptors
}

// listed returns the number of addresses that the recovery file lists on a branch.
func (k *Key) listed(branch bitcoin.Branch) uint32 {
	for _, b := range k.branches {
		if b.Number == branch {
			return b.Count
		}
	}
	return 0
}

// rangeOf returns the number of addresses to search on a branch, which is at least 1.
func (k *Key) rangeOf(branch bitcoin.Branch, gapLimit uint32) uint32 {
	listed := k.listed(branch)
	if listed == 0 {
		return max(1, gapLimit/100)
	}
	return uint32(min(uint64(listed)+uint64(gapLimit), addressLimit))
}

// A Scan is the result of scantxoutset. It is not trusted: a wrong scan can hide funds or make a transaction invalid,
// but cannot redirect funds.
type Scan struct {
	Height bitcoin.Height // of the node's last block
	UTXOs  []UTXO
}

// A UTXO is one unspent output of a [Scan].
type UTXO struct {
	OutPoint wire.OutPoint
	Amount   bitcoin.Sat
	Script   []byte
	Height   bitcoin.Height

	// Coinbase is true for a coinbase output. It is also true if the node's release is too old to report this field.
	Coinbase bool

	// Descriptor is the node's description of the output, which names the key's fingerprint and the path.
	Descriptor string
}

// ParseScan reads what "bitcoin-cli scantxoutset start" has printed. The error is ErrScan.
func ParseScan(text []byte) (*Scan, error) {
	scan, err := parseScan(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrScan, err)
	}
	return scan, nil
}

func parseScan(text []byte) (*Scan, error) {
	var result struct {
		Success  *bool
		Height   bitcoin.Height
		Unspents []utxoJSON
	}

	// Limit the number of list elements, because each costs memory however short its text is. The text of a genuine
	// output is far longer than this limit assumes.
	if bytes.Count(text, []byte(",")) > len(text)/16+64 {
		return nil, errors.New("it has another format")
	}
	if err := json.Unmarshal(text, &result); err != nil {
		return nil, err
	}
	if result.Success == nil {
		return nil, errors.New(`it has no field "success"; of a whole JSON-RPC reply, save only the field "result"`)
	}
	if !*result.Success {
		return nil, errors.New("the node has not finished the scan")
	}

	scan := &Scan{Height: result.Height}
	seen := make(map[wire.OutPoint]bool)
	var total bitcoin.Sat
	for i, u := range result.Unspents {
		utxo, err := u.toUTXO()
		if err != nil {
			return nil, fmt.Errorf("output %d: %w", i, err)
		}
		total += utxo.Amount
		if seen[utxo.OutPoint] || total > bitcoin.MaxMoney {
			return nil, fmt.Errorf("output %d is listed twice, or has an impossible amount", i)
		}
		seen[utxo.OutPoint] = true
		scan.UTXOs = append(scan.UTXOs, utxo)
	}
	return scan, nil
}

type utxoJSON struct {
	TxID, ScriptPubKey, Desc string
	Vout                     uint32
	Amount                   float64 // in BTC; 53 bits hold every amount to the satoshi
	Height                   bitcoin.Height
	Coinbase                 *bool // since Bitcoin Core 25
}

func (u utxoJSON) toUTXO() (UTXO, error) {
	txid, err := chainhash.NewHashFromStr(u.TxID)
	if err != nil || len(u.TxID) != chainhash.MaxHashStringSize {
		return UTXO{}, errors.New("invalid txid")
	}
	script, err := hex.DecodeString(u.ScriptPubKey)
	if err != nil {
		return UTXO{}, errors.New("invalid scriptPubKey")
	}
	amount := math.Round(u.Amount * 1e8)
	if amount < 0 || amount > float64(bitcoin.MaxMoney) {
		return UTXO{}, errors.New("invalid amount")
	}

	return UTXO{
		OutPoint:   wire.OutPoint{Hash: *txid, Index: u.Vout},
		Amount:     bitcoin.Sat(amount),
		Script:     script,
		Height:     u.Height,
		Coinbase:   u.Coinbase == nil || *u.Coinbase,
		Descriptor: u.Desc,
	}, nil
}

// keyOrigin matches the fingerprint and the path in a descriptor (BIP 380).
var keyOrigin = regexp.MustCompile(`\[([0-9a-f]{8})/([0-9]+)/([0-9]+)\]`)

// inputOf returns a UTXO as an input with its key, or a nil key if it is at no ordinary address of the federation.
func (f *Federation) inputOf(u UTXO) (Input, *Key) {
	origin := keyOrigin.FindStringSubmatch(u.Descriptor)
	if origin == nil {
		return Input{}, nil
	}
	wantFingerprint, branchText, indexText := origin[1], origin[2], origin[3]
	branch, branchErr := strconv.ParseUint(branchText, 10, 31)
	index, indexErr := strconv.ParseUint(indexText, 10, 31)
	if branchErr != nil || indexErr != nil {
		return Input{}, nil
	}
	path := bitcoin.Path{Branch: bitcoin.Branch(branch), Index: uint32(index)}

	// The scan is not trusted, so its descriptor only suggests a key and a path. The derived script must match too.
	for _, key := range f.Keys {
		if fingerprint := key.root.Fingerprint(); hex.EncodeToString(fingerprint[:]) != wantFingerprint {
			continue
		}
		if derived, err := key.root.Derive(path); err == nil && bytes.Equal(derived.Script, u.Script) {
			in := Input{OutPoint: u.OutPoint, Amount: u.Amount, Key: key.Public, ChainCode: key.ChainCode, Path: path}
			return in, key
		}
	}
	return Input{}, nil
}

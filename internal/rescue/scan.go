package rescue

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// A Scan is the result of scantxoutset. It's untrusted: an incorrect scan can hide funds or make a transaction invalid,
// but it can't redirect funds.
type Scan struct {
	Height bitcoin.Height // height of the node's chain tip
	UTXOs  []UTXO

	block string // hex-encoded hash of the block at Height
}

// Total returns the sum of the UTXOs.
func (s *Scan) Total() bitcoin.Sat {
	var total bitcoin.Sat
	for _, utxo := range s.UTXOs {
		total += utxo.Amount
	}
	return total
}

// A UTXO is an unspent output found by a [Scan].
type UTXO struct {
	OutPoint wire.OutPoint
	Amount   bitcoin.Sat
	Script   []byte
	Height   bitcoin.Height

	// Coinbase is true for a coinbase output, or if the node is too old to report this field.
	Coinbase bool

	// Descriptor is the node's descriptor for the output, which includes the key fingerprint and derivation path.
	Descriptor string
}

// checkDensity limits the number of list elements, since each one takes memory no matter how short its text is. Real
// outputs and descriptors are much longer than this limit assumes.
func checkDensity(text []byte) error {
	const (
		minBytesPerComma = 16
		extraCommas      = 64 // allowance for short inputs
	)
	if bytes.Count(text, []byte(",")) > len(text)/minBytesPerComma+extraCommas {
		return errors.New("unexpected format")
	}
	return nil
}

// checkUTXOs rejects duplicate UTXOs and an impossible total.
func (s *Scan) checkUTXOs() error {
	seen := make(map[wire.OutPoint]bool, len(s.UTXOs))
	var total bitcoin.Sat
	for _, utxo := range s.UTXOs {
		total += utxo.Amount
		if seen[utxo.OutPoint] || total > bitcoin.MaxMoney {
			return fmt.Errorf("output %v is listed twice or has an invalid amount", utxo.OutPoint)
		}
		seen[utxo.OutPoint] = true
	}
	return nil
}

type resultJSON struct {
	Success   *bool
	Height    bitcoin.Height
	BestBlock string
	Unspents  []utxoJSON
}

func (r resultJSON) toScan() (*Scan, error) {
	if r.Success == nil {
		return nil, errors.New(`missing "success" field; from a full JSON-RPC reply, save only the "result" field`)
	}
	if !*r.Success {
		return nil, errors.New("the node didn't finish the scan")
	}

	scan := &Scan{Height: r.Height, block: r.BestBlock}
	for i, u := range r.Unspents {
		utxo, err := u.toUTXO()
		if err != nil {
			return nil, fmt.Errorf("output %d: %w", i, err)
		}
		scan.UTXOs = append(scan.UTXOs, utxo)
	}
	return scan, nil
}

type utxoJSON struct {
	TxID, ScriptPubKey, Desc string
	Vout                     uint32
	Amount                   *float64 // in BTC; 53 bits are enough to represent any amount to the satoshi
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
	if u.Amount == nil {
		return UTXO{}, errors.New("missing amount")
	}
	amount := math.Round(*u.Amount * 1e8)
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

// inputOf converts a UTXO to an input and returns its key. The key is nil if the UTXO isn't at one of the federation's
// ordinary addresses.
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

	// The scan is untrusted, so its descriptor is only a hint about the key and path. The derived script must match
	// too.
	for _, key := range f.Keys {
		if key.fingerprint != wantFingerprint {
			continue
		}
		if derived, err := key.root.Derive(path); err == nil && bytes.Equal(derived.Script, u.Script) {
			in := Input{OutPoint: u.OutPoint, Amount: u.Amount, Key: key.Public, ChainCode: key.ChainCode, Path: path}
			return in, key
		}
	}
	return Input{}, nil
}

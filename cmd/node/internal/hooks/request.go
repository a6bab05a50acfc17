package hooks

import (
	"encoding/hex"
	"strconv"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/funds"
)

// version is the request format version. Later versions may add fields, but never change existing ones.
const version = 1

// A request is the JSON input to the program. It mirrors [frostfed.Request] or [funds.Spend]. Bytes are hex-encoded.
type request struct {
	Version  int    `json:"version"`
	Request  string `json:"request"`
	Kind     string `json:"kind"` // raw, message, psbt or spend
	Network  string `json:"network"`
	Proposer string `json:"proposer"`
	Context  string `json:"context,omitempty"`

	Key      string    `json:"key,omitempty"`
	Deadline time.Time `json:"deadline,omitzero"`

	// For keys with double-sign protection, and for spends.
	Reference string `json:"reference,omitempty"`

	// For the raw and message kinds.
	Message   string   `json:"message,omitempty"`
	PublicKey string   `json:"publicKey,omitempty"`
	Path      []uint32 `json:"path,omitempty"`

	// For the psbt kind.
	*transaction
	requireCoins func(...string) error

	// For the spend kind.
	Spend        string                `json:"spend,omitempty"` // payout, sweep or payday
	Rest         string                `json:"rest,omitempty"`
	Batch        bool                  `json:"batch,omitempty"`
	FederationID frostfed.FederationID `json:"federationId,omitzero"`

	// The fee of a PSBT if all signatures commit to it, or the estimated fee of a sweep.
	FeeSat bitcoin.Sat `json:"feeSat,omitempty"`

	// All outputs of a PSBT, or the outputs of a spend that leave the wallet.
	Outputs []output `json:"outputs,omitempty"`
}

type transaction struct {
	PSBT        string        `json:"psbt"` // base64
	TxID        string        `json:"txid"`
	TxVersion   uint32        `json:"txVersion"`
	LockTime    uint32        `json:"lockTime"`
	Inputs      []signedInput `json:"inputs"`
	OtherInputs []input       `json:"otherInputs,omitempty"`
}

// An input's amount and script are only set if a signature commits to them.
type input struct {
	Index     int    `json:"index"`
	OutPoint  string `json:"outpoint"`
	Sequence  uint32 `json:"sequence"`
	AmountSat int64  `json:"amountSat"`
	Script    string `json:"script,omitempty"`
}

// A signedInput is an input along with one of the signatures requested for it.
type signedInput struct {
	input
	Path        []uint32 `json:"path,omitempty"`
	Leaf        string   `json:"leaf,omitempty"`
	SighashType uint32   `json:"sighashType"`
}

type output struct {
	Address   string      `json:"address"` // empty for a script without an address
	AmountSat bitcoin.Sat `json:"amountSat"`
	Script    string      `json:"script,omitempty"`  // for a PSBT
	OwnPath   []uint32    `json:"ownPath,omitempty"` // for a PSBT's change
}

func newRequest(r frostfed.Request, network bitcoin.Network) (request, error) {
	out := request{
		Version:   version,
		Request:   r.ID,
		Kind:      string(r.Kind),
		Network:   network.String(),
		Proposer:  r.Proposer,
		Context:   hex.EncodeToString(r.Context),
		Key:       r.Key,
		Deadline:  r.Deadline.UTC(),
		Reference: r.Reference,
		Message:   hex.EncodeToString(r.Message),
		PublicKey: hex.EncodeToString(r.PublicKey),
		Path:      r.Path,
	}
	if r.PSBT == nil {
		return out, nil
	}

	text, err := r.PSBT.B64Encode()
	if err != nil {
		return out, err
	}
	tx := r.PSBT.UnsignedTx
	out.transaction = &transaction{PSBT: text, TxID: tx.TxID(), TxVersion: uint32(tx.Version), LockTime: tx.LockTime}
	out.requireCoins = r.RequireCoins
	out.FeeSat, _ = bitcoin.CommittedFee(r.PSBT, r.Slots) // otherwise 0, which omits the field

	for _, slot := range r.Slots {
		out.Inputs = append(out.Inputs, signedInput{
			input:       newInput(tx, slot.Input, slot.Spent),
			Path:        slot.Path,
			Leaf:        hex.EncodeToString(slot.Leaf),
			SighashType: uint32(slot.SighashType),
		})
	}
	for _, other := range bitcoin.OtherInputs(r.PSBT, r.Slots) {
		out.OtherInputs = append(out.OtherInputs, newInput(tx, other.Input, other.Spent))
	}

	for _, o := range tx.TxOut {
		address, _ := bitcoin.EncodeAddress(network, o.PkScript) // empty for a script without an address
		out.Outputs = append(out.Outputs, output{
			Address:   address,
			AmountSat: bitcoin.Sat(o.Value),
			Script:    hex.EncodeToString(o.PkScript),
		})
	}
	for i, path := range r.OwnPaths {
		out.Outputs[i].OwnPath = path
	}
	return out, nil
}

func newInput(tx *wire.MsgTx, i int, spent wire.TxOut) input {
	in := tx.TxIn[i]
	return input{
		Index:     i,
		OutPoint:  in.PreviousOutPoint.String(),
		Sequence:  in.Sequence,
		AmountSat: spent.Value,
		Script:    hex.EncodeToString(spent.PkScript),
	}
}

func newSpendRequest(s funds.Spend, network bitcoin.Network) request {
	out := request{
		Version:      version,
		Request:      strconv.FormatUint(s.Proposal, 10),
		Kind:         "spend",
		Network:      network.String(),
		Proposer:     s.Proposer,
		Context:      hex.EncodeToString(s.Context),
		Reference:    s.Reference,
		Spend:        string(s.Kind),
		Rest:         s.Rest,
		Batch:        s.Batch,
		FeeSat:       s.Fee,
		FederationID: s.Federation,
	}
	for _, payee := range s.Payees {
		out.Outputs = append(out.Outputs, output{Address: payee.Address, AmountSat: payee.Amount})
	}
	return out
}

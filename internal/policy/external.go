package policy

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/frostfed/frostfed/bitcoin"
)

// ExternalRequest is what the operator's command reads from standard input: one
// JSON object, or one on each line if the command stays. Fields are added in later versions, never changed; version says
// which. All amounts are satoshi.
type ExternalRequest struct {
	Version int    `json:"version"`
	Request string `json:"request"` // hex; a command that keeps running repeats it in its answer
	Kind    string `json:"kind"`    // "payout", "transaction" or "message"

	// Of a payout, with Network, Leaving and Outputs. Coins and fee are not known yet.
	List      string `json:"list,omitempty"` // its id, hex
	Reference string `json:"reference,omitempty"`

	// Of a transaction, but Key, which a message has too.
	Network string           `json:"network,omitempty"`
	Key     string           `json:"key,omitempty"` // public key, hex: of a Bitcoin key the plain threshold key
	TxID    string           `json:"txid,omitempty"`
	Tx      string           `json:"tx,omitempty"`      // unsigned, hex
	Weight  bitcoin.Weight   `json:"weight,omitempty"`  // once signed
	Fee     bitcoin.Sat      `json:"fee,omitempty"`     // inputs minus outputs
	Leaving bitcoin.Sat      `json:"leaving,omitempty"` // payments to others and fee
	Inputs  []ExternalInput  `json:"inputs,omitempty"`
	Outputs []ExternalOutput `json:"outputs,omitempty"`

	// Of a message.
	Message string `json:"message,omitempty"` // hex, without the tag under which it is signed
	Suite   string `json:"suite,omitempty"`   // kind of the key: "bitcoin", "ed25519", ...
}

// ExternalInput is a coin to be spent.
type ExternalInput struct {
	OutPoint string      `json:"outpoint"` // txid:index
	Amount   bitcoin.Sat `json:"amount"`
	Path     string      `json:"path"` // /branch/index
}

// ExternalOutput is an output to be made. Path is set if it is ours.
type ExternalOutput struct {
	Address string      `json:"address"`
	Amount  bitcoin.Sat `json:"amount"`
	Path    string      `json:"path,omitempty"`
}

const externalVersion = 1

// TransactionRequest describes a transaction that a verdict has allowed.
func TransactionRequest(request [32]byte, s *bitcoin.Spend) ExternalRequest {
	key, txid := s.Key().PublicKey(), s.TxID()
	r := ExternalRequest{
		Version: externalVersion,
		Request: hex.EncodeToString(request[:]),
		Kind:    "transaction",
		Network: s.Key().Network().String(),
		Key:     hex.EncodeToString(key[:]),
		TxID:    txid.String(),
		Tx:      hex.EncodeToString(s.Bytes()),
		Weight:  s.Weight(),
		Fee:     s.Fee(),
		Leaving: s.Leaving(),
	}
	for _, in := range s.Inputs {
		r.Inputs = append(r.Inputs, ExternalInput{in.Coin.OutPoint.String(), in.Coin.Amount, in.Coin.Path.String()})
	}
	for i, out := range s.Tx.TxOut {
		// The rules before this one let only standard scripts pass.
		addr, _ := bitcoin.EncodeAddress(s.Key().Network(), out.PkScript)
		o := ExternalOutput{Address: addr, Amount: bitcoin.Sat(out.Value)}
		if own := s.Own[i]; own != nil {
			o.Path = own.Path.String()
		}
		r.Outputs = append(r.Outputs, o)
	}
	return r
}

// PayoutRequest describes a payout list for the operator's command.
func PayoutRequest(request [32]byte, list *bitcoin.PayoutList) ExternalRequest {
	r := ExternalRequest{Version: externalVersion, Request: hex.EncodeToString(request[:]), Kind: "payout", Network: list.Network.String(),
		List: list.ID().String(), Reference: list.Reference, Leaving: list.Total()}
	for _, payee := range list.Payees {
		address, _ := bitcoin.EncodeAddress(list.Network, payee.Script) // of a valid list
		r.Outputs = append(r.Outputs, ExternalOutput{Address: address, Amount: payee.Amount})
	}
	return r
}

// MessageRequest describes a message to be signed by a key of a suite.
func MessageRequest(request [32]byte, suite string, key, message []byte) ExternalRequest {
	return ExternalRequest{
		Version: externalVersion,
		Request: hex.EncodeToString(request[:]),
		Kind:    "message",
		Suite:   suite,
		Key:     hex.EncodeToString(key),
		Message: hex.EncodeToString(message),
	}
}

// MaxExternalOutput is how much the command may write; the caller reads no more.
const MaxExternalOutput = 4096

// ExternalVerdict turns what became of the operator's command into a verdict. Exit
// code 0 allows and 1 refuses; any other code, or a time-out, means that it broke,
// which refuses too. It may write one JSON object {"allow": true, "reason":
// "..."}; then allow must agree with the exit code. Anything else on standard
// output refuses: a command that prints nonsense is not the one that was meant.
func ExternalVerdict(exit int, timedOut bool, stdout []byte) Verdict {
	if timedOut {
		return refuse(ExternalTimeout, "the command did not answer in time")
	}
	if exit != 0 && exit != 1 {
		return refuse(ExternalFailed, "the command ended with exit code %d", exit)
	}
	a := externalAnswer{Allow: exit == 0}
	if len(stdout) > MaxExternalOutput || len(bytes.TrimSpace(stdout)) > 0 && (!a.read(stdout) || a.Allow != (exit == 0) || a.Request != "") {
		return refuse(ExternalGarbage, "the command ended with exit code %d but wrote no matching verdict", exit)
	}
	return a.verdict()
}

// ExternalLine turns the line that a command which stays wrote about a request into a verdict. The line is a JSON object
// {"request": "<hex>", "allow": true, "reason": "..."} and names the request, so that no answer counts for another one.
func ExternalLine(request [32]byte, line []byte) Verdict {
	var a externalAnswer
	if !a.read(line) || a.Request != hex.EncodeToString(request[:]) {
		return refuse(ExternalGarbage, "the command answered with something else than one line with the ID of the request and a verdict")
	}
	return a.verdict()
}

// externalAnswer is what the command writes.
type externalAnswer struct {
	Request string // only if it stays
	Allow   bool
	Reason  string
}

// read takes one JSON object with a verdict and nothing else.
func (a *externalAnswer) read(raw []byte) bool {
	var answer struct {
		Request string `json:"request"`
		Allow   *bool  `json:"allow"`
		Reason  string `json:"reason"`
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields()
	if !utf8.Valid(raw) || dec.Decode(&answer) != nil || answer.Allow == nil {
		return false
	}
	*a = externalAnswer{answer.Request, *answer.Allow, printable(answer.Reason)}
	_, err := dec.Token()
	return errors.Is(err, io.EOF)
}

func (a externalAnswer) verdict() Verdict {
	switch {
	case a.Allow:
		return allow()
	case a.Reason == "":
		return refuse(ExternalRefused, "the command gave no reason")
	}
	return refuse(ExternalRefused, "%s", a.Reason)
}

// printable keeps control characters of the command out of terminals and logs.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, s)
}

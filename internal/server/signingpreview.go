package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/btcsuite/btcd/txscript/v2"

	pb "github.com/frostfed/frostfed/api/v1"
)

// The warnings about requests to sign (G13).
const (
	warnHash = "This is a raw hash. It can stand for any message, or for a transaction that spends all of the key's " +
		"bitcoin. Approve it only if you have computed the same hash yourself."
	warnBinary = "The message is not text. It can be a certificate, a login or a transaction. Approve it only if you " +
		"know what these bytes mean."
	warnOutputs = "A signature does not cover all outputs, so others can change where the bitcoin goes."
	warnInputs  = "A signature does not cover the other inputs, so others can change them, and with them the fee."
	warnProof   = "The transaction spends an output of 0 satoshis, as the signature of a message does (BIP 322)."
	warnFee     = "The fee is more than a tenth of the outputs."
)

// A signingPreview puts a decoded request into words. The command and the page show the same words.
type signingPreview struct{ *pb.Preview }

func (p signingPreview) add(label, format string, args ...any) {
	p.Facts = append(p.Facts, &pb.Preview_Fact{Label: label, Text: fmt.Sprintf(format, args...)})
}

func (p signingPreview) warnIf(applies bool, warning string) {
	if applies && !slices.Contains(p.Warnings, warning) {
		p.Warnings = append(p.Warnings, warning)
	}
}

// previewSigning returns nil for a request that this member has not decoded.
func previewSigning(r *pb.SigningRequest) *pb.Preview {
	if r.Decoded == nil {
		return nil
	}
	p := signingPreview{new(pb.Preview)}
	if len(r.Context) > 0 { // first, so that a long context cannot push the facts off the screen
		p.add("context (unverified)", "%s", bytesText(r.Context))
	}
	if r.Reference != "" { // in ASCII, so that a second spelling of a used reference stands out (G14)
		p.add("reference", "%+q; the key signs once for it, so check that it belongs to this content", r.Reference)
	}
	switch payload := r.Payload.(type) {
	case *pb.SigningRequest_Bip340_:
		p.add("raw hash", "%x", payload.Bip340.Message)
		p.add("signing key", "%x, path %s", r.Decoded.PublicKey, pathText(payload.Bip340.Path))
		p.warnIf(true, warnHash)
	case *pb.SigningRequest_Bip322_:
		p.add("message", "%s", bytesText(payload.Bip322.Message))
		p.add("signing key", "%x, path %s (BIP 322)", r.Decoded.PublicKey, pathText(payload.Bip322.Path))
	case *pb.SigningRequest_Rfc9591_:
		message := payload.Rfc9591.Message
		p.add("message", "%s", bytesText(message))
		p.warnIf(!utf8.Valid(message) || slices.Contains(message, 0), warnBinary)
	case *pb.SigningRequest_Psbt_:
		p.addInputs(r.Decoded)
		p.addOutputs(r.Decoded)
	}
	return p.Preview
}

func (p signingPreview) addInputs(d *pb.DecodedPayload) {
	signed := make(map[int32]bool)
	for _, in := range d.Inputs {
		hashType := txscript.SigHashType(in.SighashType)
		base := hashType &^ txscript.SigHashAnyOneCanPay
		how := "SIGHASH_" + [...]string{"DEFAULT", "ALL", "NONE", "SINGLE"}[base%4]
		if base != hashType {
			how += "|ANYONECANPAY"
		}
		if len(in.Leaf) > 0 {
			how += fmt.Sprintf(", for the script %x", in.Leaf)
		}
		p.add(fmt.Sprint("input ", in.Index), "%s from %s, key %s, %s",
			btcText(in.AmountSat), in.Outpoint, pathText(in.Path), how)
		p.warnIf(base > txscript.SigHashAll, warnOutputs)
		p.warnIf(base != hashType, warnInputs)
		p.warnIf(in.AmountSat == 0, warnProof)
		signed[in.Index] = true
	}
	if others := int(d.InputCount) - len(signed); others > 0 {
		p.add("other inputs", "%d, which this request does not sign; they may be this key's too", others)
	}
}

func (p signingPreview) addOutputs(d *pb.DecodedPayload) {
	var total int64
	for i, o := range d.Outputs {
		payee := cmp.Or(o.Address, fmt.Sprintf("the script %x", o.Script))
		if len(o.OwnPath) > 0 {
			payee += ", this key's own address " + pathText(o.OwnPath)
		}
		p.add(fmt.Sprint("output ", i), "%s to %s", btcText(o.AmountSat), payee)
		total += o.AmountSat
	}
	if d.FeeSat > 0 {
		p.add("fee", "%s", btcText(d.FeeSat))
	} else {
		p.add("fee", "none, or not fixed by the signatures")
	}
	p.warnIf(d.FeeSat > total/10, warnFee)
	if d.LockTime != 0 {
		p.add("lock time", "%d", d.LockTime)
	}
}

// bytesText shows a proposer's bytes exactly, and in a form that cannot control a terminal or pass for other facts.
func bytesText(data []byte) string {
	if utf8.Valid(data) {
		return fmt.Sprintf("%q", data)
	}
	return fmt.Sprintf("%d bytes: %x", len(data), data)
}

func btcText(sat int64) string { return fmt.Sprintf("%d.%08d BTC", sat/1e8, sat%1e8) }

func pathText(path []uint32) string {
	steps := []string{"m"}
	for _, index := range path {
		steps = append(steps, fmt.Sprint(index))
	}
	return strings.Join(steps, "/")
}

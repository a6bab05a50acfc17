package signer

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// allow sets every node's Config.Allow.
func (c *cluster) allow(entries ...string) {
	for _, n := range c.nodes {
		n.cfg.Allow = entries
		n.restart()
	}
	c.run(2 * hop)
}

// TestRawHashesNeedTheirOwnEntry checks rule signer-13: an entry only applies to its own key and feature, and a key
// that may spend scripts doesn't sign plain hashes by default.
func TestRawHashesNeedTheirOwnEntry(t *testing.T) {
	tests := []struct {
		allow     []string
		isTweaked bool
		want      State
	}{
		{nil, false, Signed},
		{nil, true, Refused},
		{[]string{"app:raw"}, true, Signed},
		{[]string{"raw", "app/2:raw", "ap:raw", "app:any_output", "app:partial_sighash"}, true, Refused},
		{[]string{"app:script_path"}, false, Refused},
		{[]string{"app:script_path", "app:raw"}, false, Signed},
		{[]string{"app/2:script_path"}, false, Signed},
	}
	for _, test := range tests {
		c := newCluster(t, 4, 4)
		c.allow(test.allow...)
		p := hashRequest("a sighash")
		p.Payload.Taproot = test.isTweaked

		id := c.nodes[0].propose(p)
		c.run(5 * hop)

		c.nodes[0].wantState(id, test.want)
		if wasAsked := len(c.nodes[1].asked) > 0; wasAsked != (test.want == Signed) {
			t.Errorf("%+v: validator asked = %v, want %v", test, wasAsked, !wasAsked)
		}
	}
}

// TestOperatorCannotApproveAMissingFeature checks rule signer-13 on a member without a validator.
func TestOperatorCannotApproveAMissingFeature(t *testing.T) {
	c := newCluster(t, 4, 4)
	c.allow("app:raw")
	setValidators(hang, c.nodes...)
	strict := c.nodes[1]
	strict.cfg.Allow = nil
	strict.cfg.HasValidator = false
	strict.restart()
	p := hashRequest("a sighash")
	p.Payload.Taproot = true
	id := c.nodes[0].propose(p)
	c.run(5 * hop)

	_, err := strict.reactor.Answer(strict, id, AnswerParams{Verdict: Verdict{Vote: Approve}})

	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `"app:raw"`) {
		t.Errorf("Answer = %v, want ErrInvalid that names the entry", err)
	}
}

// TestStoredApprovalDoesNotOutliveItsEntry checks rule signer-13.
func TestStoredApprovalDoesNotOutliveItsEntry(t *testing.T) {
	c := newManualCluster(t)
	c.allow("app:raw")
	p := hashRequest("a sighash")
	p.Payload.Taproot = true
	id := c.nodes[0].propose(p)
	c.run(5 * hop)
	n := c.nodes[1]
	n.answer(id, Approve, nil)
	c.run(5 * hop)

	for _, allow := range [][]string{{"app:raw"}, nil} {
		n.cfg.Allow = allow
		n.restart()
		c.run(minute)
		if want := allow != nil; n.tasks[id] != want {
			t.Errorf("allowing %q: signing = %v, want %v", allow, n.tasks[id], want)
		}
	}
}

// TestBindingReplacesTheRefusalOfAFeature checks rules signer-13 and signer-16 with members whose settings differ.
func TestBindingReplacesTheRefusalOfAFeature(t *testing.T) {
	c := newProtectedCluster(t, 4)
	proposer, strict := c.nodes[0], c.nodes[1]
	strict.cfg.Allow = []string{"app:script_path"}
	strict.restart()
	id := proposer.propose(order("7", "a"))
	c.run(minute)
	motion := proposer.motion()
	if strict.reactor.Review(strict, motion) == nil {
		t.Error("the member votes to bind a request that it doesn't allow")
	}

	c.nodes[3].disconnect() // so that the signature needs the strict member
	c.decide(motion, c.nodes[:3]...)
	c.run(minute)

	proposer.wantSignature(id)
}

// TestEveryFeatureOfAPSBTNeedsItsOwnEntry checks rule signer-13 with a PSBT that uses two features.
func TestEveryFeatureOfAPSBTNeedsItsOwnEntry(t *testing.T) {
	data, _ := keyPathPSBT(1)
	packet := must.Get(psbt.NewFromRawBytes(bytes.NewReader(data), true))
	packet.Inputs[0].SighashType = txscript.SigHashAll | txscript.SigHashAnyOneCanPay
	packet.UnsignedTx.TxOut[0].PkScript = []byte{txscript.OP_TRUE}
	payload := Payload{Kind: PSBT, Data: []byte(must.Get(packet.B64Encode()))}

	tests := map[string]State{
		"app:any_output":                     Refused,
		"app:partial_sighash":                Refused,
		"app:any_output app:partial_sighash": Signed,
	}
	for allow, want := range tests {
		t.Run(allow, func(t *testing.T) {
			c := newCluster(t, 4, 4)
			c.allow(strings.Fields(allow)...)

			id := c.nodes[0].propose(RequestParams{Key: "app", Payload: payload})
			c.run(5 * hop)

			c.nodes[0].wantState(id, want)
		})
	}
}

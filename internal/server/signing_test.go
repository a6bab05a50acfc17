package server_test

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

var hash = bytes.Repeat([]byte{7}, 32)

func newKey(id string, suite pb.Suite) *pb.Proposal {
	return &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: &pb.Proposal_CreateKey{KeyId: id, Suite: suite}}}
}

func retireKey(name string) *pb.Proposal {
	return &pb.Proposal{Change: &pb.Proposal_RetireKey_{RetireKey: &pb.Proposal_RetireKey{Key: name}}}
}

// hashRequest returns a signing request for hash with the key "btc".
func hashRequest(context string) *pb.CreateSigningRequestRequest {
	return &pb.CreateSigningRequestRequest{SigningRequest: &pb.SigningRequest{
		Key: "keys/btc", Context: []byte(context),
		Payload: &pb.SigningRequest_Bip340_{Bip340: &pb.SigningRequest_Bip340{Message: hash}},
	}}
}

// sign creates a signing request on member1, waits for it to end, and checks its state and payload.
func (f federation) sign(
	t *testing.T, request *pb.CreateSigningRequestRequest, want pb.SigningRequest_State,
) *pb.SigningRequest {
	t.Helper()
	c := f.Client("member1")
	name := rpctest.Call(t, c.CreateSigningRequest, request).Name
	r := rpctest.Call(t, c.WaitSigningRequest, &pb.WaitSigningRequestRequest{Name: name})
	if r.State != want {
		t.Fatalf("WaitSigningRequest = {%v}, want %v", r, want)
	}
	if want == pb.SigningRequest_STATE_SIGNED { // other outcomes only keep hashes (spec signer-10)
		rpctest.WantEqual(t, "the signing request",
			&pb.SigningRequest{Key: r.Key, Context: r.Context, Payload: r.Payload},
			request.SigningRequest)
	}
	return r
}

// testKeys leaves the keys "btc" and "ca/ed" behind.
func testKeys(t *testing.T, f federation) {
	c := f.Client("member1")
	next := rpctest.Stream(t, c, "")
	for _, p := range []*pb.Proposal{
		newKey("btc", pb.Suite_SUITE_BITCOIN),
		newKey("ca/ed", pb.Suite_SUITE_ED25519),
		newKey("old", pb.Suite_SUITE_BITCOIN),
	} {
		f.decide(t, p)
		if e, want := next(pb.Event_TYPE_KEY_USABLE), "keys/"+p.GetCreateKey().KeyId; e.Resource != want {
			t.Errorf("event = {%v}, want %s", e, want)
		}
	}
	again := &pb.CreateProposalRequest{Proposal: newKey("btc", pb.Suite_SUITE_P256)}
	rpctest.Refuse(t, c.CreateProposal, again, connect.CodeAlreadyExists, pb.ErrorInfo_REASON_NAME_TAKEN)
	f.decide(t, retireKey("keys/old"))
	rpctest.RefuseNotFound(t, c.GetKey, &pb.GetKeyRequest{Name: "keys/old"})
	signers := rpctest.Call(t, c.ListKeys,
		&pb.ListKeysRequest{Filter: "kind = KIND_APPLICATION AND state = STATE_USABLE"}).Keys
	if got := xslices.Map(signers, (*pb.Key).GetName); !slices.Equal(got, []string{"keys/btc", "keys/ca/ed"}) {
		t.Fatalf("application keys = %v, want btc and ca/ed", got)
	}

	library, err := f.Member("member1").Key(rpctest.Context(t), "btc")
	must.Succeed(t, "get the key from the library", err)
	if want, _ := library.Descriptor(); signers[0].OutputDescriptor != want {
		t.Errorf("descriptor = %q, want %q", signers[0].OutputDescriptor, want)
	}
	request := &pb.ListAddressesRequest{Parent: "keys/btc", PageSize: 2}
	request.PageToken = rpctest.Call(t, c.ListAddresses, request).NextPageToken
	third := rpctest.Call(t, c.ListAddresses, request).Addresses[0]
	if want, _ := library.Address(2); third.Address != want || third.Index != 2 {
		t.Errorf("the second page of addresses begins with {%v}, want %s", third, want)
	}
	request = &pb.ListAddressesRequest{Parent: "keys/btc", Filter: "change = true AND index = 2"}
	change := rpctest.Call(t, c.ListAddresses, request)
	if len(change.Addresses) != 1 || change.Addresses[0].Address == third.Address || change.NextPageToken != "" {
		t.Errorf("change address 2 = {%v}, want one distinct address", change)
	}
	for _, name := range []string{"keys/ca/ed", "keys/treasury/1"} {
		request := &pb.ListAddressesRequest{Parent: name}
		rpctest.Refuse(t, c.ListAddresses, request, connect.CodeFailedPrecondition, pb.ErrorInfo_REASON_WRONG_KEY)
	}
}

func testPayloads(t *testing.T, f federation) {
	c := f.Client("member1")
	sign := func(r *pb.SigningRequest) []byte {
		return f.sign(t, &pb.CreateSigningRequestRequest{SigningRequest: r}, pb.SigningRequest_STATE_SIGNED).Result
	}
	public := rpctest.Call(t, c.GetKey, &pb.GetKeyRequest{Name: "keys/btc"}).PublicKey
	point, err := schnorr.ParsePubKey(public)
	must.Succeed(t, "parse the public key", err)

	signature, err := schnorr.ParseSignature(sign(hashRequest("").SigningRequest))
	if err != nil || !signature.Verify(hash, point) {
		t.Errorf("the BIP 340 signature does not verify: %v", err)
	}

	message := &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: []byte("hello")}}
	edPublic := rpctest.Call(t, c.GetKey, &pb.GetKeyRequest{Name: "keys/ca/ed"}).PublicKey
	if !ed25519.Verify(edPublic, []byte("hello"), sign(&pb.SigningRequest{Key: "keys/ca/ed", Payload: message})) {
		t.Error("the Ed25519 signature does not verify")
	}

	address := rpctest.Call(t, c.ListAddresses,
		&pb.ListAddressesRequest{Parent: "keys/btc", Filter: "index = 5"}).Addresses[0]
	proof := &pb.SigningRequest_Bip322_{Bip322: &pb.SigningRequest_Bip322{Message: []byte("hi"), Path: []uint32{0, 5}}}
	text := string(sign(&pb.SigningRequest{Key: "keys/btc", Payload: proof}))
	must.Succeed(t, "verify the BIP 322 signature", bitcoin.VerifyBIP322(address.Script, []byte("hi"), text))

	script, err := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(point))
	must.Succeed(t, "make the script", err)
	spent := wire.NewTxOut(10_000, script)
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&wire.OutPoint{Index: 1}, nil, nil))
	tx.AddTxOut(wire.NewTxOut(9_000, script))
	packet, err := psbt.NewFromUnsignedTx(tx)
	must.Succeed(t, "make the PSBT", err)
	packet.Inputs[0].WitnessUtxo = spent
	packet.Inputs[0].TaprootInternalKey = public
	var unsigned bytes.Buffer
	must.Succeed(t, "encode the PSBT", packet.Serialize(&unsigned))

	spend := &pb.SigningRequest_Psbt_{Psbt: &pb.SigningRequest_Psbt{Psbt: unsigned.Bytes()}}
	signed := sign(&pb.SigningRequest{Key: "keys/btc", Payload: spend})
	packet, err = psbt.NewFromRawBytes(bytes.NewReader(signed), false)
	must.Succeed(t, "decode the result", err)
	must.Succeed(t, "finalize", psbt.MaybeFinalizeAll(packet))
	tx, err = psbt.Extract(packet)
	must.Succeed(t, "extract", err)
	must.Succeed(t, "run the script", bitcoin.Verify(tx, []*wire.TxOut{spent}))

	request := &pb.ListSigningRequestsRequest{Filter: `key = "keys/btc" AND state = STATE_SIGNED`, PageSize: 2}
	first := rpctest.Call(t, c.ListSigningRequests, request)
	request.PageToken = first.NextPageToken
	second := rpctest.Call(t, c.ListSigningRequests, request)
	if len(first.SigningRequests) != 2 || len(second.SigningRequests) != 1 || second.NextPageToken != "" ||
		second.SigningRequests[0].GetPsbt() == nil {
		t.Errorf("pages = {%v} and {%v}, want two requests and then the PSBT", first, second)
	}

	want := second.SigningRequests[0].Name
	request = &pb.ListSigningRequestsRequest{Filter: "name = " + want[:len(want)-50] + "*"}
	if got := rpctest.Call(t, c.ListSigningRequests, request).SigningRequests; len(got) != 1 || got[0].Name != want {
		t.Errorf("requests with %s = %v, want only %s", request.Filter, got, want)
	}
	rpctest.RefuseInvalid(t, c.ListSigningRequests, &pb.ListSigningRequestsRequest{Filter: "name = " + want})
}

func testSigningStates(t *testing.T, f federation) {
	c := f.Client("member1")
	next := rpctest.Stream(t, c, "type = TYPE_SIGNING_REQUEST_ENDED")
	refused := f.sign(t, hashRequest("refuse"), pb.SigningRequest_STATE_REFUSED)
	v := refused.Verdicts[0]
	isRefusal := v.Answer == pb.Verdict_ANSWER_REFUSE && v.Cause == pb.Verdict_CAUSE_VALIDATOR
	if !isRefusal || v.Explanation != "no such order" {
		t.Errorf("verdict = {%v}, want the validator's refusal", v)
	}
	if e := next(pb.Event_TYPE_SIGNING_REQUEST_ENDED); e.Resource != refused.Name {
		t.Errorf("event = {%v}, want the end of %s", e, refused.Name)
	}

	name := rpctest.Call(t, c.CreateSigningRequest, hashRequest("later")).Name
	brief := &pb.WaitSigningRequestRequest{Name: name, Timeout: durationpb.New(time.Millisecond)}
	r := rpctest.Call(t, c.WaitSigningRequest, brief)
	if r.State != pb.SigningRequest_STATE_OPEN || r.Wait.GetReason() != pb.Wait_REASON_SIGNER_APPROVALS {
		t.Errorf("deferred request = {%v}, want it to wait for approvals", r)
	}
	open := rpctest.Call(t, c.ListSigningRequests,
		&pb.ListSigningRequestsRequest{Filter: "state = STATE_OPEN"}).SigningRequests
	if len(open) != 1 || open[0].Name != name {
		t.Errorf("open requests = %v, want only %s", open, name)
	}
	rpctest.Call(t, c.CancelSigningRequest, &pb.CancelSigningRequestRequest{Name: name})
	r = rpctest.Call(t, c.GetSigningRequest, &pb.GetSigningRequestRequest{Name: name})
	if r.State != pb.SigningRequest_STATE_CANCELED {
		t.Errorf("the request after CancelSigningRequest = {%v}, want STATE_CANCELED", r)
	}

	unknown := "signingRequests/" + strings.Repeat("0", 64)
	rpctest.RefuseNotFound(t, c.GetSigningRequest, &pb.GetSigningRequestRequest{Name: unknown})
	request := hashRequest("")
	request.SigningRequest.Key = "keys/treasury/1"
	rpctest.Refuse(t, c.CreateSigningRequest, request, connect.CodeFailedPrecondition, pb.ErrorInfo_REASON_WRONG_KEY)
	request.SigningRequest.Key = "keys/ca/ed"
	rpctest.RefuseInvalid(t, c.CreateSigningRequest, request)
	request = hashRequest("")
	request.SigningRequest.Reference = "07"
	rpctest.Refuse(t, c.CreateSigningRequest, request, connect.CodeInvalidArgument,
		pb.ErrorInfo_REASON_INVALID_REFERENCE)
}

package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOperatorsReadAndAnswerSigningRequests has operators approve, reject and pause without a validator. It checks
// rules signer-17, signer-18 and signer-20.
func TestOperatorsReadAndAnswerSigningRequests(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2, frostfedtest.WithValidator(nil), libtest.Allow("bridge:any_output", "orders:any_output"))
	c.EnsureKey("bridge")
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	stream, err := c.Server("member2").Client().StreamSigningRequests(t.Context(), new(pb.StreamSigningRequestsRequest))
	must.Do(t, err)

	// open has Alice request a signature, and returns the request ID once Bob's node has announced it.
	open := func(command string) string {
		t.Helper()
		id := alice.capture(alice.run(command+" --no-wait", cli.ExitOK).stdout, `^request +(\w+)`)
		if !stream.Receive() || cli.IDOf(stream.Msg().Name) != id || stream.Msg().Decoded == nil {
			t.Fatalf("the stream has {%v}, %v; want the decoded request %s", stream.Msg(), stream.Err(), id)
		}
		return id
	}

	// Both outputs claim to be change. The second belongs to the key, but it's a receiving address.
	address := alice.capture(alice.run("key show bridge --addresses 4", cli.ExitOK).stdout, `^address 3 +(\w+)`)
	own, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	must.Do(t, err)
	outputs := []*wire.TxOut{wire.NewTxOut(500, []byte{txscript.OP_TRUE}), wire.NewTxOut(400, own)}
	packet, err := psbt.New([]*wire.OutPoint{{Hash: [32]byte{1}}}, outputs, 2, 0, []uint32{0})
	must.Do(t, err)
	packet.Inputs[0].WitnessUtxo = wire.NewTxOut(1000, own)
	claim := []*psbt.TaprootBip32Derivation{{XOnlyPubKey: own[2:], Bip32Path: []uint32{0, 3}}}
	packet.Outputs[0].TaprootBip32Derivation, packet.Outputs[1].TaprootBip32Derivation = claim, claim
	signPacket := func() string {
		text, err := packet.B64Encode()
		must.Do(t, err)
		return "sign psbt --key bridge --expires 2h " + alice.file(text)
	}

	// Alice requests a signature for the PSBT, and Bob is told that it needs his approval.
	pay := signPacket() + " --request-id pay --context \x1b[2J"
	events, err := c.Server("member2").Client().StreamEvents(t.Context(),
		&pb.StreamEventsRequest{Filter: "type = TYPE_SIGNING_REQUEST_WAITING"})
	must.Do(t, err)
	events.Receive() // TYPE_STARTED
	id := open(pay)
	if !events.Receive() || cli.IDOf(events.Msg().Resource) != id {
		t.Fatalf("the event is {%v}, %v; want the request %s", events.Msg(), events.Err(), id)
	}
	alice.run("status --timeout 1m", cli.ExitOK, "signing request is waiting for .*member2")
	bob.run("proposal list", cli.ExitOK, "^"+id[:12]+" +bridge +member1 .* a transaction")
	bob.run("status --timeout 1m", cli.ExitOK, "Signing requests waiting for you")

	// The review shows what he would sign. Approving takes a confirmation, or --yes with the full ID.
	bob.run("proposal show "+id[:12], cli.ExitOK, "^input 0 +0.00001000 BTC .* key m/0/3, SIGHASH_DEFAULT$",
		"^output 0 +0.00000500 BTC to the script 51$", "^output 1 .*"+address+"$",
		"^all outputs +2, totaling 0.00000900 BTC",
		"^fee +0.00000100 BTC", "WARNING: The fee is", `^context \(unverified\) +`+regexp.QuoteMeta(`"\x1b[2J"`))
	alice.run("sign show "+id, cli.ExitOK, "ask member1.* run 'frostfed proposal approve "+id[:12])
	bob.run("proposal approve "+id[:12], cli.ExitError, "not confirmed")
	bob.run("proposal approve --yes "+id[:12], cli.ExitUsage, "full signing request ID")

	// Revoking a token voids the approval that was given with it.
	asShop := " --token-file " + bob.file(bob.run("admin token create shop --access approve", cli.ExitOK).stdout)
	bob.run("proposal approve --yes "+id+asShop, cli.ExitOK)
	bob.run("admin token revoke shop", cli.ExitOK)
	if !stream.Receive() || cli.IDOf(stream.Msg().Name) != id {
		t.Fatalf("after the revocation the stream has {%v}, %v; want the request again", stream.Msg(), stream.Err())
	}

	// A pause voids his approval too.
	bob.run("proposal approve --yes "+id, cli.ExitOK)
	bob.run("admin pause", cli.ExitOK, "Too few unpaused members remain", "are now void", `may\salready\sexist`)
	bob.run("proposal approve --yes "+id, cli.ExitError, "is paused")
	bob.run("admin resume --yes", cli.ExitOK)
	if !stream.Receive() || cli.IDOf(stream.Msg().Name) != id {
		t.Fatalf("after the pause the stream has {%v}, %v; want the request %s again", stream.Msg(), stream.Err(), id)
	}

	// Once both have approved, the PSBT is signed, and a rejection comes too late.
	bob.run("proposal approve --yes "+id, cli.ExitOK)
	alice.run("proposal approve --yes "+id, cli.ExitOK)
	alice.run(pay, cli.ExitOK, "^cHNi")
	alice.run("proposal reject "+id, cli.ExitOK, `may\salready\sexist`)
	bob.run("sign list", cli.ExitOK, "APPROVED +SIGNS$", // from the record (signer-19)
		"^"+id[:12]+" +bridge +member1 .* transaction "+packet.UnsignedTx.TxID())

	// For a key with double-sign protection, the list and the review show the reference.
	c.EnsureKey("orders", frostfed.WithDoubleSignProtection())
	order := "sign message paid --key orders --reference 7/order"
	id = open(order + " --request-id order")
	alice.run("sign list", cli.ExitOK, "^"+id[:12]+" +orders .* 7/order +active until")
	bob.run("proposal approve --yes "+id, cli.ExitOK, `^reference +"7/order"`)
	alice.run(order+" --request-id order", cli.ExitOK, "^smp")
	bob.run(order, cli.ExitOK, "^smp") // nobody is asked again (signer-16)

	// The review warns about an input that belongs to another key.
	packet.UnsignedTx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: [32]byte{2}}})
	address = alice.capture(alice.run("key show orders --addresses 1", cli.ExitOK).stdout, `^address 0 +(\w+)`)
	own, err = bitcoin.ParseAddress(bitcoin.Regtest, address)
	must.Do(t, err)
	packet.Inputs = append(packet.Inputs, psbt.PInput{WitnessUtxo: wire.NewTxOut(1000, own)})
	alice.run(signPacket()+" --key orders --reference 8", cli.ExitError, "input 0 would be left unsigned")
	packet.Inputs[0].TaprootBip32Derivation = claim
	id = open(signPacket() + " --key orders --reference 8")
	bob.run("proposal show "+id, cli.ExitOK, "WARNING: An input will be left unsigned")
	bob.run("proposal reject "+id, cli.ExitOK, "input at a time; 'frostfed admin pause'")

	hash := "sign message --key bridge --hash " + strings.Repeat("ab", 32)
	id = open(hash)
	bob.run("proposal show "+id, cli.ExitOK, "WARNING: This is a raw hash")

	// Bob can reject the request even if his approval log can't be opened.
	record := filepath.Join(bob.dir, "approvals.jsonl")
	must.Do(t, os.Remove(record))
	must.Do(t, os.Symlink(record, record))
	bob.run("proposal reject "+id[:12], cli.ExitOK, "You rejected")
	must.Do(t, os.Remove(record))
	_, err = c.Server("member1").Client().WaitSigningRequest(t.Context(),
		&pb.WaitSigningRequestRequest{Name: stream.Msg().Name})
	must.Do(t, err)
	alice.run("sign show "+id, cli.ExitOK, "^state +refused", "^member2 +refuse +refused by the operator",
		"^signs +.no longer stored")

	// The rejection also blocks equivalent requests until he overrides it.
	alice.run(hash, cli.ExitRefused)
	bob.run(hash, cli.ExitRefused, "already refused the request or an equivalent one: "+id, "hint: .*--override")
	bob.run("sign list", cli.ExitOK, "^Rejected.*--override ID", "^"+id+" +bridge +member1 ")
	execute(t, bob.dir, "y\n", "proposal", "approve", "--override", id[:12]).want(t, cli.ExitOK, "was lifted")
	if list := bob.run("sign list", cli.ExitOK).stdout; strings.Contains(list, id) {
		t.Errorf("the lifted rejection is still listed:\n%s", list)
	}
	id = open(hash)
	bob.run("proposal approve --yes "+id, cli.ExitOK)
	alice.until("sign show "+id, "^state +signed")
}

func TestNewRequestDoesNotAwaitTheOperatorWhoApprovedIt(t *testing.T) {
	alice := &pb.MemberRef{Name: "a", DisplayName: "alice"}
	bob := &pb.MemberRef{Name: "b", DisplayName: "bob"}
	cases := []struct {
		isApproved bool
		verdicts   []*pb.Verdict
		want       string
	}{
		{true, nil, "bob"},
		{false, nil, "alice, bob"},
		{true, []*pb.Verdict{{Member: bob, Answer: pb.Verdict_ANSWER_RETRY_LATER}}, "alice"}, // her node is slow
	}
	for _, c := range cases {
		request := &pb.SigningRequest{
			Proposer:         alice,
			OperatorApproved: c.isApproved,
			Verdicts:         c.verdicts,
			Wait:             &pb.Wait{Reason: pb.Wait_REASON_SIGNER_APPROVALS, Members: []*pb.MemberRef{alice, bob}},
		}
		member := responses{"CreateSigningRequest": request}
		member.execute(t, "", "sign message hi --key k --no-wait").want(t, cli.ExitOK, "no answer from "+c.want+"$")
	}
}

package hooks

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// The shop has one order, which pays price to payee. Amounts are in satoshis.
const (
	coin   = 1_000_000
	price  = 250_000
	maxFee = 1_000
	thief  = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"
)

var (
	orderCoin   = wire.OutPoint{Hash: [32]byte{1}}.String()
	orderPayees = []*pb.Payee{{Address: payee, AmountSat: price}}
	payeeScript = must.Get(bitcoin.ParseAddress(bitcoin.Regtest, payee))
	thiefScript = must.Get(bitcoin.ParseAddress(bitcoin.Regtest, thief))
	merkleRoot  = bytes.Repeat([]byte{7}, 32)
	p2pk        = slices.Concat([]byte{33}, btcec.Generator().SerializeCompressed(), []byte{txscript.OP_CHECKSIG})
)

// A claim is all that the shop's validator looks at.
type claim struct {
	key, orderID string
	payees       map[string]int64 // satoshis by address
	fee          int64
}

func (c *claim) addPayee(address string, sat int64, isChange bool) {
	if c.payees == nil {
		c.payees = make(map[string]int64)
	}
	if address != "" && !isChange {
		c.payees[address] = sat
	}
}

// check is as careless as the contract permits. It even approves a claim that has no payees.
func (c *claim) check() error {
	for address, sat := range c.payees {
		if address != payee || sat != price {
			return errors.New("wrong payee")
		}
	}
	if cmp.Or(c.key, "shop") != "shop" || !strings.HasPrefix(c.orderID, "order") || c.fee > maxFee {
		return errors.New("not the order")
	}
	return nil
}

// A validator is one way to run claim.check. If its functions are nil, it answers through the API.
type validator struct {
	signing frostfed.Validator
	spends  funds.Validator
}

var interfaces = map[string]validator{
	"library": {checkRequest, checkSpend},
	"hook": {
		func(_ context.Context, r frostfed.Request) error {
			line := must.Get(newRequest(r, bitcoin.Regtest))
			return answer{Allow: new(checkJSON(line) == nil), Coins: []string{orderCoin}}.verdict(line)
		},
		func(_ context.Context, s funds.Spend) error { return checkJSON(newSpendRequest(s, bitcoin.Regtest)) },
	},
	"API": {},
}

func checkRequest(_ context.Context, r frostfed.Request) error {
	c := claim{key: r.Key, orderID: string(r.Context)}
	if r.PSBT == nil {
		return c.check()
	}

	for i, out := range r.PSBT.UnsignedTx.TxOut {
		if address, err := bitcoin.EncodeAddress(bitcoin.Regtest, out.PkScript); err == nil {
			c.addPayee(address, out.Value, r.OwnPaths[i] != nil)
		}
	}
	if fee, ok := bitcoin.CommittedFee(r.PSBT, r.Slots); ok {
		c.fee = int64(fee)
	}
	return cmp.Or(c.check(), r.RequireCoins(orderCoin))
}

func checkSpend(_ context.Context, s funds.Spend) error {
	c := claim{orderID: s.Reference, fee: int64(s.Fee)}
	for _, p := range s.Payees {
		c.addPayee(p.Address, int64(p.Amount), false)
	}
	return c.check()
}

// checkJSON checks the line that a validator program would read.
func checkJSON(r request) error {
	var line struct {
		Key, Context, Reference string
		FeeSat                  int64
		Outputs                 []struct {
			Address   string
			AmountSat int64
			OwnPath   []uint32
		}
	}
	if err := json.Unmarshal(must.Get(json.Marshal(r)), &line); err != nil {
		return err
	}

	orderID := cmp.Or(line.Reference, string(must.Get(hex.DecodeString(line.Context))))
	c := claim{key: line.Key, orderID: orderID, fee: line.FeeSat}
	for _, out := range line.Outputs {
		c.addPayee(out.Address, out.AmountSat, out.OwnPath != nil)
	}
	return c.check()
}

// A shop is a federation of two, in which everything depends on the honest member's validator.
type shop struct {
	t              *testing.T
	honest, faulty *client.Client
	usesAPI        bool
	root           bitcoin.Root
	payouts        int // how many have been proposed
}

func newShop(t *testing.T, v validator, allow []outcome) *shop {
	entries := func(list []outcome) []string { return xslices.Map(list, func(o outcome) string { return string(o) }) }
	cluster := frostfedtest.NewCluster(t, 2,
		frostfedtest.WithNames("honest", "faulty"),
		frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
			cfg.Allow = entries(allowEntries)
			if name == "honest" {
				cfg.Allow = entries(allow)
				cfg.Validator = v.signing
			}
		}),
		frostfedtest.WithFunds(func(name string, cfg *funds.Config) {
			cfg.Validator = func(context.Context, funds.Spend) error { return nil }
			if name == "honest" {
				cfg.Validator = v.spends
			}
		}))
	cluster.EnsureKey("other", frostfed.WithSuite(frostfed.Ed25519))
	descriptor := must.Get(cluster.EnsureKey("shop").Descriptor())
	cluster.Sync()

	xpub := must.Get(hdkeychain.NewKeyFromString(descriptor[len("tr("):strings.Index(descriptor, "/")]))
	public := bitcoin.PublicKey(must.Get(xpub.ECPubKey()).SerializeCompressed())
	return &shop{
		t:       t,
		honest:  cluster.Server("honest").Client(),
		faulty:  cluster.Server("faulty").Client(),
		usesAPI: v.signing == nil,
		root:    must.Get(bitcoin.NewRoot(public, [32]byte(xpub.ChainCode()))),
	}
}

func (s *shop) derive(path ...uint32) bitcoin.TweakedKey { return must.Get(s.root.Derive(path)) }

// script returns the script of the key's address at path.
func (s *shop) script(path ...uint32) []byte {
	return must.Get(s.derive(path...).Taproot(nil)).Script()
}

func addInput(p *psbt.Packet, script []byte, sat int64) *psbt.PInput {
	p.UnsignedTx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: [32]byte{1}, Index: uint32(len(p.Inputs))}})
	p.Inputs = append(p.Inputs, psbt.PInput{WitnessUtxo: wire.NewTxOut(sat, script)})
	return &p.Inputs[len(p.Inputs)-1]
}

func (s *shop) setChange(p *psbt.Packet, path ...uint32) {
	key := s.derive(path...).PublicKey()
	p.UnsignedTx.TxOut[1].PkScript = s.script(path...)
	p.Outputs[1].TaprootBip32Derivation = []*psbt.TaprootBip32Derivation{{XOnlyPubKey: key[:], Bip32Path: path}}
}

// spendLeaf makes the first input spend a script that contains the root key.
func (s *shop) spendLeaf(p *psbt.Packet) {
	key := s.derive().PublicKey()
	leaf := txscript.NewBaseTapLeaf(slices.Concat([]byte{32}, key[:], []byte{txscript.OP_CHECKSIG}))
	tree := txscript.AssembleTaprootScriptTree(leaf)
	control := tree.LeafMerkleProofs[0].ToControlBlock(btcec.Generator())
	hash := leaf.TapHash()

	output := txscript.ComputeTaprootOutputKey(btcec.Generator(), hash[:])
	p.Inputs[0].WitnessUtxo.PkScript = must.Get(txscript.PayToTaprootScript(output))
	p.Inputs[0].TaprootLeafScript = []*psbt.TaprootTapLeafScript{
		{ControlBlock: must.Get(control.ToBytes()), Script: leaf.Script, LeafVersion: leaf.LeafVersion},
	}
}

// spending requests signatures for the order's transaction, after editing it. Its outputs are the payee and the change.
func spending(change func(*shop, *psbt.Packet)) func(*shop) outcome {
	return func(s *shop) outcome {
		outputs := []*wire.TxOut{wire.NewTxOut(price, payeeScript), {Value: coin - price - maxFee/2}}
		packet := &psbt.Packet{UnsignedTx: &wire.MsgTx{Version: 2, TxOut: outputs}, Outputs: make([]psbt.POutput, 2)}
		addInput(packet, s.script(0, 0), coin)
		s.setChange(packet, 1, 0)
		change(s, packet)

		payload := &pb.SigningRequest_Psbt{Psbt: must.Get(bitcoin.EncodePSBT(packet))}
		return signing(&pb.SigningRequest{Payload: &pb.SigningRequest_Psbt_{Psbt: payload}})(s)
	}
}

func signing(template *pb.SigningRequest) func(*shop) outcome {
	return func(s *shop) outcome {
		r := proto.CloneOf(template)
		r.Key = cmp.Or(r.Key, "keys/shop")
		r.Context = []byte("order")
		r = rpctest.Call(s.t, s.faulty.CreateSigningRequest, &pb.CreateSigningRequestRequest{SigningRequest: r})

		get := &pb.GetSigningRequestRequest{Name: r.Name}
		hasEnded := func(r *pb.SigningRequest) bool { return r.State != pb.SigningRequest_STATE_OPEN }
		r = rpctest.Until(s.t, s.faulty.GetSigningRequest, get, func(r *pb.SigningRequest) bool {
			if asked, err := s.honest.GetSigningRequest(s.t.Context(), get); err == nil && asked.AwaitsOperator {
				s.answer(asked)
			}
			return hasEnded(r)
		})
		if r.State == pb.SigningRequest_STATE_SIGNED {
			return passes
		}

		for _, v := range r.Verdicts {
			if v.Answer == pb.Verdict_ANSWER_REFUSE {
				return refusalOf(v.Explanation)
			}
		}
		return outcome(r.Failure)
	}
}

// answer validates a signing request through the API.
func (s *shop) answer(r *pb.SigningRequest) {
	c := claim{key: strings.TrimPrefix(r.Key, "keys/"), orderID: string(r.Context), fee: r.Decoded.FeeSat}
	for _, out := range r.Decoded.Outputs {
		c.addPayee(out.Address, out.AmountSat, out.OwnPath != nil)
	}

	answer := &pb.AnswerSigningRequestRequest{Name: r.Name, Answer: pb.Verdict_ANSWER_APPROVE}
	answer.Coins = []string{orderCoin}
	if c.check() != nil {
		answer.Answer = pb.Verdict_ANSWER_REFUSE
		answer.OnlyThisRequest = true
	}
	rpctest.Call(s.t, s.honest.AnswerSigningRequest, answer)
}

// refusalOf returns the entry that a refusal says to add to policy.allow, or else byValidator.
func refusalOf(reason string) outcome {
	for _, entry := range allowEntries {
		if strings.Contains(reason, fmt.Sprintf("%q", entry)) && strings.Contains(reason, "policy.allow") {
			return entry
		}
	}
	return byValidator
}

// payout proposes an order under a new payout ID with the given prefix.
func payout(prefix string, order *pb.PayoutOrder) func(*shop) outcome {
	return func(s *shop) outcome {
		s.payouts++
		change := &pb.Proposal_CreatePayout{PayoutId: fmt.Sprint(prefix, s.payouts), Order: order}
		return proposing(&pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: change}})(s)
	}
}

func (s *shop) cancelPayout() outcome {
	if got := payout("order", &pb.PayoutOrder{Payees: orderPayees})(s); got != passes {
		s.t.Fatalf("the payout to cancel: %s, want %s", got, passes)
	}
	change := &pb.Proposal_Cancel{Target: fmt.Sprint("payouts/order", s.payouts)}
	rpctest.Until(s.t, s.faulty.GetPayout, &pb.GetPayoutRequest{Name: change.Target}, func(p *pb.Payout) bool {
		return p.Outcome == pb.Payout_OUTCOME_ACCEPTED
	})
	return proposing(&pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: change}})(s)
}

func (s *shop) admitMember() outcome {
	_, cards := libtest.InitMembers(s.t, "accomplice")
	change := &pb.Proposal_AdmitMember{Card: string(cards[0]), Committee: 1}
	return proposing(&pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: change}})(s)
}

func proposing(change *pb.Proposal) func(*shop) outcome {
	return func(s *shop) outcome {
		name := rpctest.Call(s.t, s.faulty.CreateProposal, &pb.CreateProposalRequest{Proposal: change}).Name
		get := &pb.GetProposalRequest{Name: name}
		objection := func(p *pb.Proposal) string { return p.OwnObjection + p.OwnWait.GetEndingEvent() }
		isReviewed := func(p *pb.Proposal) bool {
			switch {
			case p.State != pb.Proposal_STATE_OPEN, refusalOf(objection(p)) != byValidator:
				return true
			case p.Spend:
				return p.OwnWait.GetReason() == pb.Wait_REASON_OPERATOR
			}
			return p.AwaitsOperator
		}
		p := rpctest.Until(s.t, s.honest.GetProposal, get, isReviewed)

		switch {
		case p.State == pb.Proposal_STATE_APPROVED:
			return passes
		case p.State != pb.Proposal_STATE_OPEN, refusalOf(objection(p)) != byValidator:
			return refusalOf(objection(p))
		case s.usesAPI:
			return s.approveByName(p)
		}
		return byOperator
	}
}

// approveByName validates an open proposal through the API, with admin access.
func (s *shop) approveByName(p *pb.Proposal) outcome {
	c := claim{orderID: cmp.Or(p.GetCreatePayout().GetPayoutId(), "order")}
	for _, row := range p.GetCreatePayout().GetOrder().GetPayees() {
		c.addPayee(row.Address, row.AmountSat, false)
	}
	if c.check() != nil {
		return byValidator
	}

	_, err := s.honest.Approve(rpctest.Context(s.t), &pb.ApproveRequest{Name: p.Name, Wait: p.Spend, Weaken: true})
	switch {
	case err == nil:
		return passes
	case strings.Contains(err.Error(), "set kind"):
		return byOperator
	}
	return outcome(err.Error())
}

package service

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/membership"
)

// newBondedService returns a service without a member, which is enough for conversions.
func newBondedService() *Service {
	return &Service{info: funds.Info{HasBonds: true, DowntimePenalty: 250}, network: bitcoin.Regtest}
}

func TestEveryFundsStateHasAnEnumValue(t *testing.T) {
	wantValues[pb.Payout_State](t, "STATE_", treasury.Queued, treasury.Canceled)
	wantValues[pb.Payment_State](t, "STATE_", wallet.Pending, wallet.Conflicted) // the wallet forgets ended payments
	wantValues[pb.Bond_Stage](t, "STAGE_", bonds.Missing, bonds.None)
	wantValues[pb.Bond_Offense](t, "OFFENSE_", bond.NoOffense, bond.Equivocation)
	wantValues[pb.PoolUtxo_State](t, "STATE_", pool.Undecided, pool.Batch)
	for problem := poolstate.NoProblem; problem <= poolstate.ProblemTooLarge; problem++ {
		if problems[problem] == 0 {
			t.Errorf("the problem %q has no enum value", problem)
		}
	}
}

// wantValues checks that each state from first to last has an enum value with the same name.
func wantValues[E interface {
	~int32
	protoreflect.Enum
}, S interface {
	~uint8
	String() string
}](t *testing.T, prefix string, first, last S) {
	t.Helper()
	for state := first; state <= last; state++ {
		if rpc.EnumOf[E](prefix, state.String()) == 0 {
			t.Errorf("the %T %q has no enum value", state, state)
		}
	}
}

func TestChangesSurviveTheirEncoding(t *testing.T) {
	address := func(n byte) string {
		text, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0, 20}, bytes.Repeat([]byte{n}, 20)...))
		if err != nil {
			t.Fatal(err)
		}
		return strconv.Quote(text)
	}

	txid := strings.Repeat("0123", 16)
	key := strings.Repeat("AgME", 11)
	s := newBondedService()
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change")
	isTested := map[protoreflect.Name]bool{
		// Only the federation proposes these.
		"sweep": true, "payday": true,

		// Package internal/server encodes and tests these.
		"admit_member": true, "remove_member": true, "rotate_shares": true,
		"create_key": true, "retire_key": true, "upgrade_module": true,
	}

	cases := []string{
		`{"createPayout": {"payoutId": "a", "order": {"context": "AQ==", "restAddress": ` + address(4) + `, "payees": [
			{"address": ` + address(1) + `, "amountSat": 1000}, {"address": ` + address(2) + `, "amountSat": 2000},
			{"address": ` + address(3) + `, "amountSat": 3000},
			{"address": ` + address(4) + `, "amountSat": 2100000000000000}]}}}`,
		`{"cancel": {"target": "payouts/7"}}`,
		`{"cancel": {"target": "payments/7"}}`,
		`{"cancelPayoutId": {"payoutId": "week-47"}}`,
		`{"abandonPayment": {"payment": "payments/7"}}`,
		`{"bumpFee": {"payment": "payments/7", "feeRateSatPerKvb": 12000}}`,
		`{"resumeSpending": {"txid": "` + txid + `"}}`,
		`{"raiseAddressQuota": {"gapLimit": 2000, "unpaid": 3000}}`,
		`{"importOutputs": {"outputs": [
			{"outpoint": "` + txid + `:1", "treasuryKey": "` + key + `", "index": 5},
			{"outpoint": "` + txid + `:2", "treasuryKey": "` + key + `", "branch": 1, "index": 6}]}}`,
		`{"closeFederation": {"reserveAddress": ` + address(1) + `}}`,
		`{"closePool": {}}`,
	}
	for _, text := range cases {
		want, got := new(pb.Proposal), new(pb.Proposal)
		if err := protojson.Unmarshal([]byte(text), want); err != nil {
			t.Fatal(err)
		}

		name, body, err := s.EncodeChange(want)
		s.SetChange(got, name, body)
		if err != nil || !proto.Equal(got, want) {
			t.Errorf("the change %s came back as {%v}, %v", text, got, err)
		}
		isTested[want.ProtoReflect().WhichOneof(changes).Name()] = true
	}

	for i := range changes.Fields().Len() {
		if name := changes.Fields().Get(i).Name(); !isTested[name] {
			t.Errorf("the change %s has no row in this test", name)
		}
	}
}

// FuzzSetChange checks that a faulty member's proposal can't keep a response from being encoded.
func FuzzSetChange(f *testing.F) {
	f.Add(wallet.AbandonProposal(0))
	s := newBondedService()
	f.Fuzz(func(t *testing.T, body []byte) {
		names := []string{chainstate.Name, wallet.Name, treasury.Name, bonds.Name, poolstate.Name, "unknown"}
		for _, name := range names {
			p := &pb.Proposal{Review: new(pb.Review)}
			s.SetChange(p, name, body)
			s.Describe(rpc.Reviewer{Proposal: p})

			rpc.MakePrintable(p.ProtoReflect())
			if _, err := protojson.Marshal(p); err != nil {
				t.Errorf("a proposal to %s cannot be encoded: %v", name, err)
			}
		}
	})
}

func FuzzFundsFields(f *testing.F) {
	s := &Service{network: bitcoin.Regtest}
	f.Fuzz(func(t *testing.T, text, address string, amount int64) {
		_, txidErr := parseTxID(text)
		_, outPointErr := parseOutPoint(text)
		_, keyErr := parseTreasuryKey([]byte(text))
		_, listErr := s.encodeOrder("id", &pb.PayoutOrder{
			Payees: []*pb.Payee{{Address: address, AmountSat: amount}}, RestAddress: text,
		})
		for _, err := range []error{txidErr, outPointErr, keyErr, listErr} {
			if err != nil && !errors.Is(err, rpc.ErrInvalid) {
				t.Errorf("error = %v, want success or an invalid argument", err)
			}
		}
	})
}

func TestReplacementThatLosesToAMinedAttemptIsNotARefusal(t *testing.T) {
	b := wallet.Broadcast{Refusal: chain.Rejection("bad-txns-inputs-missingorspent")}
	b.Accepted[0], b.Sent[0] = 1, 2
	if got := nodeAnswer(b); got.Refusal != "" || got.Txid != b.Accepted.String() {
		t.Errorf("nodeAnswer = %v, want the answer to the earlier attempt", got)
	}
}

func TestPreviewShowsRefundAndPenaltyOnlyWithBonds(t *testing.T) {
	dave := &membership.Card{Name: "dave"}
	dave.Refund.Address = "ADDRESS"
	departing := []*membership.Card{dave}
	var removal member.Preview
	removal.Slash = true

	got := xslices.Map(newBondedService().BondFacts(&removal, departing), (*pb.Preview_Fact).GetText)
	want := []string{"dave's bond is returned to ADDRESS", "2.5% of the bond, for downtime"}
	if !slices.Equal(got, want) {
		t.Errorf("with bonds, the facts are %q, want %q", got, want)
	}

	if got := new(Service).BondFacts(new(member.Preview), departing); len(got) > 0 {
		t.Errorf("without bonds, the facts are %v, want none", got)
	}
}

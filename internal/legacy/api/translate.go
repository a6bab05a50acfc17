package api

import (
	"encoding/hex"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
)

// block returns nil for no block.
func block(id ledger.BlockID) *v1.Block {
	if id.Hash == (chainhash.Hash{}) {
		return nil
	}
	return &v1.Block{Height: uint32(id.Height), Hash: id.Hash.String()}
}

func active(k federation.KeyView) bool {
	return k.ID != federation.KeyID{} && k.Phase != federation.PhaseVerifying
}

func (s *service) key(k federation.KeyView) *v1.Key {
	out := &v1.Key{Ceremony: hex.EncodeToString(k.Ceremony[:]), Label: k.Label, T: int32(k.T), N: int32(k.N), Active: active(k),
		Phase: k.Phase, Waiting: protocols.Map(k.Waiting, s.member), Acks: int32(k.Acks), Issued: k.Issued, Suite: federation.SuiteName(k.Suite),
		Balance: int64(k.Balance), Pending: int64(k.Pending), Range: k.Range}
	if out.Active {
		out.Id, out.PublicKey, out.Xpub, out.Descriptor_ = k.ID.String(), hex.EncodeToString(k.PublicKey), k.Xpub, k.Descriptor
		if k.Verification != ([64]byte{}) {
			out.Verification = hex.EncodeToString(k.Verification[:])
		}
	}
	return out
}

func coin(c ledger.Output, label, address string, tip bitcoin.Height) *v1.Coin {
	out := &v1.Coin{Txid: c.OutPoint.Hash.String(), Output: c.OutPoint.Index, Amount: int64(c.Amount), KeyId: federation.KeyID(c.Key).String(),
		KeyLabel: label, Address: address, Path: c.Path.String(), Height: uint32(c.Height), Coinbase: c.Coinbase}
	if tip >= c.Height {
		out.Confirmations = uint32(tip-c.Height) + 1
	}
	return out
}

func (s *service) payoutList(v federation.RequestView, when func(height uint32) *timestamppb.Timestamp) *v1.PayoutList {
	out := &v1.PayoutList{Id: v.List.String(), Reference: v.Title.Reference, Payees: int32(v.Title.Payees), Total: int64(v.Paid), RequestId: v.ID.String(),
		State: requestState(v.State), Waits: v.Waits, Own: v.Own, Needed: int32(v.Needed), Height: uint32(v.Height), Proposed: when(uint32(v.Born)), Confirmed: when(uint32(v.Height))}
	for _, m := range v.Verdicts {
		if m.Verdict.Allow {
			out.Consenting = append(out.Consenting, s.member(m.Member))
		} else {
			out.Against = append(out.Against, s.verdict(m))
		}
	}
	out.Consents = int32(len(out.Consenting))
	if v.State == federation.StateSigned || v.State == federation.StateConfirmed {
		out.Txid = txid(v.TxID)
	}
	return out
}

func (s *service) request(v federation.RequestView) *v1.Request {
	out := &v1.Request{
		Id: v.ID.String(), Kind: requestKind(v.Kind), State: requestState(v.State), Proposer: s.member(v.Proposer),
		PublicKey: hex.EncodeToString(v.PublicKey), KeyLabel: v.KeyLabel, Txid: txid(v.TxID), Message: v.Message,
		Leaving: int64(v.Paid + v.Fee), Signatures: protocols.Map(v.Signatures, hex.EncodeToString), Transaction: hex.EncodeToString(v.Tx),
		Height: uint32(v.Height), Confirmations: uint32(v.Depth), Waits: v.Waits, Verdicts: protocols.Map(v.Verdicts, s.verdict),
		FeeRate: perVByte(v.FeeRate), Born: uint32(v.Born),
	}
	out.Inputs = protocols.Map(v.Inputs, wire.OutPoint.String)
	if v.Kind == federation.KindPayout {
		out.ListId = v.List.String()
	}
	if len(v.PublicKey) > 0 {
		out.Suite = federation.SuiteName(v.Suite)
	}
	if v.Kind == federation.KindMessage && v.Suite == dkg.Bitcoin && len(v.PublicKey) > 0 {
		out.MessageHash = s.messageHash(v.Message)
	}
	return out
}

func perVByte(rate bitcoin.SatPerKWU) float64 { return float64(rate) / float64(bitcoin.PerVByte(1)) }

func (s *service) verdict(m federation.MemberVerdict) *v1.MemberVerdict {
	return &v1.MemberVerdict{Member: s.member(m.Member), Verdict: verdict(m.Verdict)}
}

func verdict(v policy.Verdict) *v1.Verdict {
	return &v1.Verdict{Allow: v.Allow, Rule: string(v.Rule), Reason: v.Reason}
}

// txid returns "" for the zero hash.
func txid(hash chainhash.Hash) string {
	if hash == (chainhash.Hash{}) {
		return ""
	}
	return hash.String()
}

// The names in the API are those of the core. What it lacks is unspecified.

func requestKind(k federation.Kind) v1.RequestKind {
	return v1.RequestKind(v1.RequestKind_value["REQUEST_KIND_"+strings.ToUpper(k.String())])
}

func requestState(s federation.State) v1.RequestState {
	return v1.RequestState(v1.RequestState_value["REQUEST_STATE_"+strings.ToUpper(string(s))])
}

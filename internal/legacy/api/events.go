package api

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/wire/v2"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

var (
	errCursor = hint.New("this is no cursor", "give the cursor of an event as it was received")
	errBehind = hint.New("events were deleted before this reader had read them", "open the stream again, with the last cursor")
)

// keepAliveInterval is a third of the 60 seconds after which nginx and many load balancers close a quiet response.
const keepAliveInterval = 20 * time.Second

// EncodeEvent is for daemon.Config: it returns an event as StreamEvents sends it later.
func EncodeEvent(charter *membership.Charter) func(*daemon.Daemon, daemon.Event) []byte {
	return func(d *daemon.Daemon, e daemon.Event) []byte {
		body, _ := proto.Marshal((&service{Deps: Deps{Daemon: d, Charter: charter}}).event(e)) // our own messages encode
		return body
	}
}

// StreamEvents sends events until the caller leaves or the server stops. Events that the database has are read from
// there, so a slow caller loses none of them, and holds up nobody.
func (s *service) StreamEvents(ctx context.Context, req *connect.Request[v1.StreamEventsRequest], stream *connect.ServerStream[v1.StreamEventsResponse]) error {
	sub := s.Daemon.Subscribe()
	defer sub.Close()
	newest := sub.Newest()
	at, resumed, err := s.begin(req.Msg, sub.Begun(), newest)
	if err != nil {
		return asError(err)
	}
	// By default nginx holds a response back until its buffer is full.
	stream.ResponseHeader().Set("X-Accel-Buffering", "no")
	keepAlive := time.NewTicker(s.keepAlive)
	defer keepAlive.Stop()
	out := &eventStream{ctx, stream, s.Events, at}
	if err := out.send(time.Now(), &v1.StreamEventsResponse{Event: &v1.StreamEventsResponse_Opened{Opened: &v1.Opened{Resumed: resumed}}}); err != nil {
		return err
	}
	if err := out.catchUp(newest); err != nil {
		return err
	}
	for {
		select {
		case e := <-sub.C:
			if err := out.catchUp(e.Newest); err != nil {
				return err
			}
			if lost := sub.Lost(); lost > 0 {
				if err := out.send(e.At, &v1.StreamEventsResponse{Event: &v1.StreamEventsResponse_Lost{Lost: &v1.Lost{Count: int64(lost)}}}); err != nil {
					return err
				}
			}
			if !e.Kept() {
				if err := out.send(e.At, s.event(e)); err != nil {
					return err
				}
			}
			if newest := sub.Newest(); len(sub.C) == 0 { // the last ones may not have fitted
				if err := out.catchUp(newest); err != nil {
					return err
				}
			}
		case now := <-keepAlive.C:
			event := &v1.StreamEventsResponse_KeepAlive{KeepAlive: &v1.KeepAlive{}}
			if err := out.send(now, &v1.StreamEventsResponse{Event: event}); err != nil {
				return err
			}
		case <-ctx.Done():
			return asError(context.Cause(ctx))
		}
	}
}

// begin returns the cursor after which a stream begins. If the database does not know that of the caller, the stream begins
// with the daemon's start: the caller saw nothing since then, or its cursor would be known.
func (s *service) begin(req *v1.StreamEventsRequest, begun, newest store.Cursor) (at store.Cursor, resumed bool, err error) {
	if req.Since == "" {
		if at, err = s.EventsBack(newest, int(req.Recent)); errors.Is(err, store.ErrCursor) { // there are none yet
			return newest, false, nil
		}
		return at, false, err
	}
	if raw, err := hex.DecodeString(req.Since); err != nil || copy(at[:], raw) != len(at) || len(raw) != len(at) {
		return at, false, errCursor
	}
	if _, err = s.Events(at); !errors.Is(err, store.ErrCursor) {
		return at, err == nil, err
	}
	if _, err = s.Events(begun); errors.Is(err, store.ErrCursor) { // deleted for newer ones
		return newest, false, nil
	}
	return begun, false, err
}

// eventStream is what one caller receives, and how far it is.
type eventStream struct {
	ctx    context.Context // of the call
	stream *connect.ServerStream[v1.StreamEventsResponse]
	read   func(after store.Cursor) ([]store.Event, error)
	at     store.Cursor
}

func (o *eventStream) send(at time.Time, e *v1.StreamEventsResponse) error {
	if o.ctx.Err() != nil { // a revoked token must not get the rest of a long backlog
		return asError(context.Cause(o.ctx))
	}
	e.Time, e.Cursor = timestamppb.New(at), hex.EncodeToString(o.at[:])
	return o.stream.Send(e)
}

// catchUp sends the events of the database up to last.
func (o *eventStream) catchUp(last store.Cursor) error {
	for o.at.Before(last) {
		events, err := o.read(o.at)
		if errors.Is(err, store.ErrCursor) {
			err = errBehind
		}
		if err != nil {
			return asError(err)
		}
		for _, e := range events {
			if last.Before(e.Cursor) {
				return nil
			}
			m := new(v1.StreamEventsResponse)
			if err := proto.Unmarshal(e.Body, m); err != nil {
				return asError(err)
			}
			o.at = e.Cursor
			if err := o.send(m.Time.AsTime(), m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *service) event(e daemon.Event) *v1.StreamEventsResponse {
	out := &v1.StreamEventsResponse{Time: timestamppb.New(e.At)}
	switch {
	case e.Started != nil:
		out.Event = &v1.StreamEventsResponse_Started{Started: &v1.Started{Version: e.Started.Version}}
	case e.Fault != nil:
		out.Event = &v1.StreamEventsResponse_Fault{Fault: &v1.Fault{Culprit: s.member(e.Fault.Culprit), Kind: e.Fault.Kind,
			Detail: e.Fault.Detail, Proof: len(e.Fault.Proof) > 0}}
	case e.Submitted != nil:
		m := &v1.Submitted{RequestId: e.Submitted.Request.String(), Txid: txid(e.Submitted.TxID)}
		if e.Submitted.Err != nil {
			m.Error = e.Submitted.Err.Error()
		}
		out.Event = &v1.StreamEventsResponse_Submitted{Submitted: m}
	default:
		s.decision(out, e.Decision)
	}
	return out
}

// decision fills in out. A test holds that no decision is left out.
func (s *service) decision(out *v1.StreamEventsResponse, d federation.Decision) {
	switch d := d.(type) {
	case federation.Submit:
		out.Event = &v1.StreamEventsResponse_Submitting{Submitting: &v1.Submitting{RequestId: d.Request.String(), Txid: txid(d.TxID)}}
	case federation.AskExternal:
		out.Event = &v1.StreamEventsResponse_ExternalAsked{ExternalAsked: &v1.ExternalAsked{RequestId: d.Request.String()}}
	case federation.Rescan:
		out.Event = &v1.StreamEventsResponse_Rescan{Rescan: &v1.Rescan{FromHeight: uint32(d.From)}}
	case federation.PeerChanged:
		out.Event = &v1.StreamEventsResponse_PeerChanged{PeerChanged: &v1.PeerChanged{Peer: s.member(d.Peer), Connected: d.Connected}}
	case federation.PeerStalled:
		out.Event = &v1.StreamEventsResponse_PeerStalled{PeerStalled: &v1.PeerStalled{Peer: s.member(d.Peer), Stalled: d.Stalled}}
	case federation.LogOlder:
		out.Event = &v1.StreamEventsResponse_LogOlder{LogOlder: &v1.LogOlder{Position: int64(d.Position), Copied: d.Copied}}
	case federation.LogBroken:
		out.Event = &v1.StreamEventsResponse_LogBroken{LogBroken: &v1.LogBroken{Position: int64(d.Position), Reason: d.Err.Error()}}
	case federation.AddressesReserved:
		out.Event = &v1.StreamEventsResponse_AddressesReserved{AddressesReserved: &v1.AddressesReserved{KeyId: d.Key.String(), Count: int32(d.Count)}}
	case federation.KeyProposed:
		out.Event = &v1.StreamEventsResponse_KeyProposed{KeyProposed: &v1.KeyProposed{Ceremony: hex.EncodeToString(d.Ceremony[:]),
			Label: d.Label, Proposer: s.member(d.Proposer)}}
	case federation.KeyProgress:
		out.Event = &v1.StreamEventsResponse_KeyProgress{KeyProgress: &v1.KeyProgress{Ceremony: hex.EncodeToString(d.Ceremony[:]),
			Phase: d.Phase, Have: int32(d.Have), Need: int32(d.Need), Waiting: protocols.Map(d.Waiting, s.member)}}
	case federation.KeyFailed:
		out.Event = &v1.StreamEventsResponse_KeyFailed{KeyFailed: &v1.KeyFailed{Ceremony: hex.EncodeToString(d.Ceremony[:]),
			Reason: d.Reason, Culprits: protocols.Map(d.Culprits, s.member)}}
	case federation.KeyReady:
		out.Event = &v1.StreamEventsResponse_KeyReady{KeyReady: &v1.KeyReady{KeyId: d.Key.String(), Label: d.Label, Acks: int32(d.Acks), Fresh: d.Fresh}}
	case federation.PayoutListAdded:
		out.Event = &v1.StreamEventsResponse_PayoutListAdded{PayoutListAdded: &v1.PayoutListAdded{ListId: d.List.String(),
			Payees: int32(d.Payees), Total: int64(d.Total)}}
	case federation.RequestProposed:
		out.Event = &v1.StreamEventsResponse_RequestProposed{RequestProposed: &v1.RequestProposed{RequestId: d.Request.String(),
			Kind: requestKind(d.Kind), Proposer: s.member(d.Proposer), Txid: txid(d.TxID)}}
	case federation.RequestJudged:
		out.Event = &v1.StreamEventsResponse_RequestJudged{RequestJudged: &v1.RequestJudged{RequestId: d.Request.String(),
			Member: s.member(d.Member), Verdict: verdict(d.Verdict)}}
	case federation.SigningProgress:
		out.Event = &v1.StreamEventsResponse_SigningProgress{SigningProgress: &v1.SigningProgress{RequestId: d.Request.String(),
			Session: int32(d.Session), Have: int32(d.Have), Need: int32(d.Need), Waiting: protocols.Map(d.Waiting, s.member)}}
	case federation.SigningFailed:
		out.Event = &v1.StreamEventsResponse_SigningFailed{SigningFailed: &v1.SigningFailed{RequestId: d.Request.String(), Reason: d.Reason}}
	case federation.RequestSigned:
		out.Event = &v1.StreamEventsResponse_RequestSigned{RequestSigned: &v1.RequestSigned{RequestId: d.Request.String(),
			Kind: requestKind(d.Kind), Txid: txid(d.TxID), Signatures: protocols.Map(d.Signatures, hex.EncodeToString)}}
	case federation.RequestConfirmed:
		out.Event = &v1.StreamEventsResponse_RequestConfirmed{RequestConfirmed: &v1.RequestConfirmed{RequestId: d.Request.String(),
			Txid: txid(d.TxID), Height: uint32(d.Height)}}
	case federation.RequestUndone:
		out.Event = &v1.StreamEventsResponse_RequestUndone{RequestUndone: &v1.RequestUndone{RequestId: d.Request.String(),
			Txid: txid(d.TxID), Height: uint32(d.Height)}}
	case federation.CoinReceived:
		out.Event = &v1.StreamEventsResponse_CoinReceived{CoinReceived: &v1.CoinReceived{KeyId: d.Key.String(), Amount: int64(d.Amount),
			Height: uint32(d.Height), Txid: txid(d.TxID)}}
	case federation.CoinLost:
		out.Event = &v1.StreamEventsResponse_CoinLost{CoinLost: lostCoin(federation.LostCoin(d))}
	case federation.EvidenceFound:
		out.Event = &v1.StreamEventsResponse_EvidenceFound{EvidenceFound: &v1.EvidenceFound{EvidenceId: d.ID.String(), Kind: d.Kind,
			Culprit: s.member(d.Culprit), Place: d.Place, Witness: s.member(d.Witness)}}
	case federation.SubmitTx:
		out.Event = &v1.StreamEventsResponse_TransitionSent{TransitionSent: &v1.TransitionSent{Txid: txidOf(d.Tx)}}
	case federation.FindOutputs:
		out.Event = &v1.StreamEventsResponse_OutputsAsked{OutputsAsked: &v1.OutputsAsked{Count: int32(len(d.Outputs)), Height: uint32(d.At.Height)}}
	case federation.MembersChanged:
		m := &v1.MembersChanged{}
		for _, c := range d.Members {
			member := s.member(c.ID)
			member.Name = c.Name
			m.Members = append(m.Members, member)
		}
		out.Event = &v1.StreamEventsResponse_MembersChanged{MembersChanged: m}
	case federation.EraseHostKey:
		out.Event = &v1.StreamEventsResponse_HostKeyDue{HostKeyDue: &v1.HostKeyDue{Epoch: d.Epoch, Number: d.Number}}
	case federation.EpochActive:
		out.Event = &v1.StreamEventsResponse_EpochActive{EpochActive: &v1.EpochActive{Epoch: d.Epoch, Txid: txid(d.TxID), Height: uint32(d.Height),
			N: int32(d.N), T: int32(d.T), Member: d.Member}}
	case federation.EpochUndone:
		out.Event = &v1.StreamEventsResponse_EpochUndone{EpochUndone: &v1.EpochUndone{Epoch: d.Epoch}}
	case federation.EpochUnknown:
		out.Event = &v1.StreamEventsResponse_EpochUnknown{EpochUnknown: &v1.EpochUnknown{Epoch: d.Epoch, Txid: txid(d.TxID)}}
	case federation.EpochClosed:
		out.Event = &v1.StreamEventsResponse_EpochClosed{EpochClosed: &v1.EpochClosed{Epoch: d.Epoch}}
	case federation.ProposalChanged:
		out.Event = &v1.StreamEventsResponse_ProposalChanged{ProposalChanged: &v1.ProposalChanged{Proposal: s.proposal(d.Proposal, d.Members, d.T)}}
	case federation.Invited:
		out.Event = &v1.StreamEventsResponse_Invited{Invited: &v1.Invited{Epoch: d.Epoch}}
	case federation.PassedOver:
		out.Event = &v1.StreamEventsResponse_PassedOver{PassedOver: &v1.PassedOver{Epoch: d.Epoch}}
	case federation.TipChanged:
		out.Event = &v1.StreamEventsResponse_TipChanged{TipChanged: &v1.TipChanged{Block: block(d.Block), Reorg: d.Reorg}}
	}
}

func txidOf(tx *wire.MsgTx) string {
	if tx == nil {
		return ""
	}
	return tx.TxHash().String()
}

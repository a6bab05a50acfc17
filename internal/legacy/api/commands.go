package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// command changes state. It goes on if the caller hangs up, so that the outcome is certain, also
// to once.
func (s *service) command(ctx context.Context, apply func(now protocols.Time, core *federation.Core) (federation.Effects, error)) error {
	return s.Daemon.Do(context.WithoutCancel(ctx), apply)
}

// look returns what read finds in the core.
func look[R any](ctx context.Context, d *daemon.Daemon, read func(core *federation.Core) (R, error)) (found R, err error) {
	viewErr := d.View(ctx, func(_ protocols.Time, core *federation.Core) { found, err = read(core) })
	return found, cmp.Or(viewErr, err)
}

// answered wraps what a handler returns.
func answered[R any](reply *R, err error) (*connect.Response[R], error) {
	if err != nil {
		return nil, asError(err)
	}
	return connect.NewResponse(reply), nil
}

func (s *service) NewKey(ctx context.Context, req *connect.Request[v1.NewKeyRequest]) (*connect.Response[v1.NewKeyResponse], error) {
	return answered(once(ctx, s.answers, req.Spec().Procedure, req.Msg.IdempotencyKey, req.Msg, func() (*v1.NewKeyResponse, error) {
		var ceremony [32]byte
		suite, err := federation.ParseSuite(req.Msg.Suite)
		if err != nil {
			return nil, err
		}
		err = s.command(ctx, func(now protocols.Time, core *federation.Core) (effects federation.Effects, err error) {
			ceremony, effects, err = core.NewSuiteKey(now, req.Msg.Label, suite)
			return effects, err
		})
		return &v1.NewKeyResponse{Ceremony: hex.EncodeToString(ceremony[:])}, err
	}))
}

func (s *service) NewAddress(ctx context.Context, req *connect.Request[v1.NewAddressRequest]) (*connect.Response[v1.NewAddressResponse], error) {
	key, err := look(ctx, s.Daemon, func(core *federation.Core) (string, error) { return s.addressKey(core, req.Msg.Key) })
	if err != nil {
		return nil, asError(err)
	}
	d, err := s.Daemon.NewAddress(ctx, key, req.Msg.Label)
	reply := &v1.NewAddressResponse{Address: d.Address, Path: d.Path.String()}
	if err == nil {
		err = s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { reply.GoodUntil = uint32(core.GoodUntil(key)) })
	}
	return answered(reply, err)
}

func (s *service) WatchAddresses(ctx context.Context, req *connect.Request[v1.WatchAddressesRequest]) (*connect.Response[v1.WatchAddressesResponse], error) {
	return answered(&v1.WatchAddressesResponse{}, s.command(ctx, func(_ protocols.Time, core *federation.Core) (federation.Effects, error) {
		key, err := s.addressKey(core, req.Msg.Key)
		if err != nil {
			return federation.Effects{}, err
		}
		return core.WatchAddresses(key, req.Msg.Below)
	}))
}

func (s *service) AddPayoutList(ctx context.Context, req *connect.Request[v1.AddPayoutListRequest]) (*connect.Response[v1.AddPayoutListResponse], error) {
	list, err := s.parseList(req.Msg.File)
	if err != nil {
		return nil, asError(err)
	}
	added, err := s.consent(ctx, list, req.Msg.Options)
	return answered(&v1.AddPayoutListResponse{List: added}, err)
}

func (s *service) parseList(file *v1.PayoutFile) (bitcoin.PayoutList, error) {
	if file == nil {
		return bitcoin.PayoutList{}, errNoList
	}
	return bitcoin.ParseList(s.Network, file.Name, file.Content)
}

// consent adds a list, and returns how far its payment is.
func (s *service) consent(ctx context.Context, list bitcoin.PayoutList, options *v1.PaymentOptions) (*v1.PayoutList, error) {
	o, err := paymentOptions(options)
	if err != nil {
		return nil, err
	}
	err = s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		_, effects, err := core.AddPayoutList(now, list, o)
		return effects, err
	})
	if err != nil {
		return nil, err
	}
	view, err := s.list(ctx, list.ID().String())
	return s.payoutList(view, s.blockTimes(ctx)), err
}

func paymentOptions(o *v1.PaymentOptions) (federation.PayoutOptions, error) {
	rate, err := feeRate(o.GetFeeRate())
	return federation.PayoutOptions{Key: o.GetKey(), FeeRate: rate, Force: o.GetForce()}, err
}

func (s *service) RemovePayoutList(ctx context.Context, req *connect.Request[v1.RemovePayoutListRequest]) (*connect.Response[v1.RemovePayoutListResponse], error) {
	view, err := s.list(ctx, req.Msg.ListId)
	if err == nil {
		err = s.command(ctx, func(_ protocols.Time, core *federation.Core) (federation.Effects, error) {
			return remove(core, view.List, view.State)
		})
	}
	return answered(&v1.RemovePayoutListResponse{}, err)
}

// remove takes the operator's consent to a list back.
func remove(core *federation.Core, id bitcoin.PayoutID, state federation.State) (federation.Effects, error) {
	effects, err := core.RemovePayoutList(id)
	switch {
	case !errors.Is(err, federation.ErrListUnknown):
		return effects, err
	case state == federation.StateConfirmed:
		return effects, federation.ErrListSigned
	}
	return effects, errNotAdded // others did
}

func (s *service) WithdrawRequest(ctx context.Context, req *connect.Request[v1.WithdrawRequestRequest]) (*connect.Response[v1.WithdrawRequestResponse], error) {
	return answered(&v1.WithdrawRequestResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		v, err := core.Request(req.Msg.Id)
		switch {
		case err != nil:
			return federation.Effects{}, err
		case v.Kind == federation.KindPayout:
			return remove(core, v.List, v.State)
		case v.Kind == federation.KindMessage:
			return federation.Effects{}, errWithdrawMessage
		}
		return core.WithdrawTransaction(now, v.ID)
	}))
}

func (s *service) Pay(ctx context.Context, req *connect.Request[v1.PayRequest]) (*connect.Response[v1.PayResponse], error) {
	if req.Msg.DryRun { // it changes nothing, and its answer holds a whole PSBT, which is too large to remember
		return answered(s.pay(ctx, req.Msg))
	}
	return answered(once(ctx, s.answers, req.Spec().Procedure, req.Msg.IdempotencyKey, req.Msg, func() (*v1.PayResponse, error) {
		return s.pay(ctx, req.Msg)
	}))
}

func (s *service) pay(ctx context.Context, req *v1.PayRequest) (*v1.PayResponse, error) {
	list, paid, err := s.listToPay(ctx, req)
	switch {
	case err != nil:
		return nil, err
	case req.DryRun && paid != nil:
		return nil, federation.ErrListPaid
	case req.DryRun:
		return s.dryRun(ctx, list, req.Options)
	case paid != nil:
		return &v1.PayResponse{List: paid}, nil
	}
	added, err := s.consent(ctx, list, req.Options)
	return &v1.PayResponse{List: added}, err
}

// listToPay returns the content of the list that a call names. Of one that was paid long ago
// only the payment is known.
func (s *service) listToPay(ctx context.Context, req *v1.PayRequest) (list bitcoin.PayoutList, paid *v1.PayoutList, err error) {
	named, ok := req.List.(*v1.PayRequest_ListId)
	if !ok {
		list, err = s.parseList(req.GetFile())
		return list, nil, err
	}
	view, err := s.list(ctx, named.ListId)
	if err != nil {
		return list, nil, err
	}
	known := false
	err = s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { list, known = core.PayoutList(view.List) })
	if !known {
		paid = s.payoutList(view, s.blockTimes(ctx))
	}
	return list, paid, err
}

func (s *service) dryRun(ctx context.Context, list bitcoin.PayoutList, options *v1.PaymentOptions) (*v1.PayResponse, error) {
	o, err := paymentOptions(options)
	if err != nil {
		return nil, err
	}
	plan, err := look(ctx, s.Daemon, func(core *federation.Core) (*bitcoin.Spend, error) { return core.PlanPayout(list, o) })
	if err != nil {
		return nil, err
	}
	return planned(plan)
}

func planned(plan *bitcoin.Spend) (*v1.PayResponse, error) {
	psbt, err := plan.PSBT(nil)
	if err != nil {
		return nil, err
	}
	p := &v1.Plan{Psbt: psbt, Fee: int64(plan.Fee()), Vbytes: plan.Weight().VBytes(),
		Total: int64(plan.Leaving() - plan.Fee()), Inputs: int32(len(plan.Inputs))}
	for i, own := range plan.Own {
		if own != nil {
			p.Change += plan.Tx.TxOut[i].Value
		}
	}
	return &v1.PayResponse{Plan: p}, nil
}

// feeRate converts from sat/vB, in steps of 0.004. 0 stays 0.
func feeRate(satPerVByte float64) (bitcoin.SatPerKWU, error) {
	if satPerVByte == 0 {
		return 0, nil
	}
	rate := math.Round(satPerVByte * float64(bitcoin.PerVByte(1)))
	if !(rate >= float64(bitcoin.LowestFeeRate) && rate <= float64(bitcoin.MaxFeeRate)) { // also NaN
		return 0, errFeeRate
	}
	return bitcoin.SatPerKWU(rate), nil
}

// findList finds a list by the beginning of its ID, at least 4 hex digits.
func findList(views []federation.RequestView, prefix string) (federation.RequestView, error) {
	found := slices.DeleteFunc(slices.Clone(views), func(v federation.RequestView) bool { return !abbreviates(prefix, v.List.String()) })
	return protocols.Only(found, federation.ErrListUnknown, errListAmbig)
}

// abbreviates reports whether text is the beginning of an ID in hex, long enough to mean it.
func abbreviates(text, id string) bool {
	return len(text) >= 4 && strings.HasPrefix(id, strings.ToLower(text))
}

func (s *service) list(ctx context.Context, id string) (federation.RequestView, error) {
	views, err := s.payoutLists(ctx)
	if err != nil {
		return federation.RequestView{}, err
	}
	return findList(views, id)
}

func (s *service) SignTransaction(ctx context.Context, req *connect.Request[v1.SignTransactionRequest]) (*connect.Response[v1.SignTransactionResponse], error) {
	return answered(once(ctx, s.answers, req.Spec().Procedure, req.Msg.IdempotencyKey, req.Msg, func() (*v1.SignTransactionResponse, error) {
		packet, err := bitcoin.DecodePSBT(req.Msg.Psbt)
		if err != nil {
			return nil, err
		}
		if !req.Msg.Force {
			if err := s.Daemon.Relays(ctx, packet.Tx()); err != nil {
				return nil, err
			}
		}
		var id federation.RequestID
		err = s.command(ctx, func(now protocols.Time, core *federation.Core) (effects federation.Effects, err error) {
			id, effects, err = core.SignTransaction(now, req.Msg.Key, req.Msg.Psbt, req.Msg.Force)
			return effects, err
		})
		return &v1.SignTransactionResponse{RequestId: id.String(), Txid: packet.Tx().TxHash().String()}, err
	}))
}

func (s *service) SignMessage(ctx context.Context, req *connect.Request[v1.SignMessageRequest]) (*connect.Response[v1.SignMessageResponse], error) {
	return answered(once(ctx, s.answers, req.Spec().Procedure, req.Msg.IdempotencyKey, req.Msg, func() (*v1.SignMessageResponse, error) {
		var id federation.RequestID
		var suite dkg.Suite
		err := s.command(ctx, func(now protocols.Time, core *federation.Core) (effects federation.Effects, err error) {
			if suite, err = core.SuiteOf(req.Msg.Key); err != nil {
				return effects, err
			}
			id, effects, err = core.SignMessage(now, req.Msg.Key, req.Msg.Message, req.Msg.Force)
			return effects, err
		})
		res := &v1.SignMessageResponse{RequestId: id.String()}
		if suite == dkg.Bitcoin {
			res.MessageHash = s.messageHash(req.Msg.Message)
		} else {
			res.SignedBytes = rfc9591.SignedBytes(req.Msg.Message)
		}
		return res, err
	}))
}

func (s *service) messageHash(message []byte) string {
	hash := bitcoin.MessageHash(s.Charter.ID(), message)
	return hex.EncodeToString(hash[:])
}

func (s *service) Vouch(ctx context.Context, _ *connect.Request[v1.VouchRequest]) (*connect.Response[v1.VouchResponse], error) {
	return answered(&v1.VouchResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.Vouch(now), nil
	}))
}

func (s *service) Reload(ctx context.Context, _ *connect.Request[v1.ReloadRequest]) (*connect.Response[v1.ReloadResponse], error) {
	if s.Deps.Reload == nil {
		return nil, asError(errNoConfig)
	}
	applied, restart, err := s.Deps.Reload(ctx)
	if err != nil {
		if err = fmt.Errorf("%w: %w", errReload, err); hint.Of(err) == "" {
			err = hint.Add(err, "correct the file; 'frostfed config check' checks it")
		}
	}
	return answered(&v1.ReloadResponse{Applied: applied, Restart: restart}, err)
}

func (s *service) Stop(context.Context, *connect.Request[v1.StopRequest]) (*connect.Response[v1.StopResponse], error) {
	s.Deps.Stop()
	return connect.NewResponse(&v1.StopResponse{}), nil
}

package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// Errors of the service itself.
var (
	errListAmbig = hint.New("more than one payout list matches", "give more digits of the ID")
	errNoList    = errors.New("name a payout list: list_id or file")
	errWhichKey  = hint.New("this member has several keys", "name one that 'frostfed key list' shows")
	errNotAdded  = errors.New("this member's operator did not add the list, so there is no consent to take back")
	errFeeRate   = errors.New("the fee rate is in sat/vB, between 0.1 and 10,000")
	errUntil     = errors.New("a request can be waited for until it is signed, and a transaction until it is confirmed")
	errTimeout   = errors.New("a wait lasts at most 3,600 seconds")
	errKeyReused = hint.New("this idempotency key belongs to another call", "use a new one")
	errKeyLength = errors.New("an idempotency key has at most 64 bytes")

	errReload   = errors.New("nothing was changed")
	errNoConfig = errors.New("this member runs without a configuration file")

	errWithdrawMessage = errors.New("a message cannot be taken back: members sign it as soon as they receive it")
)

var errMethod = errors.New("this member does not know the method")

// errMethod is for callers that were made for another version of the API.
func (s *service) errMethod() error {
	return hint.Add(errMethod, "the member runs frostfed %s: generate the client from the frostfed.proto of that version, or update the member", s.Version)
}

// codes says what errors mean to a caller. The first that matches counts.
var codes = []struct {
	code connect.Code
	errs []error
}{
	{connect.CodeUnavailable, []error{
		daemon.ErrStopped, federation.ErrNoTip, federation.ErrKeyNotReady, federation.ErrAddressSoon, federation.ErrKeyYoung,
		federation.ErrPoolBlock, federation.ErrTableSoon, errBehind,
	}},
	{connect.CodeNotFound, []error{
		federation.ErrKeyUnknown, federation.ErrListUnknown, federation.ErrRequestUnknown, federation.ErrEvidenceUnknown,
		federation.ErrMinerUnknown, federation.ErrRewardUnknown, errNoWill, federation.ErrNoTable, errNoCoin, errOwners,
		errMember, membership.ErrUnknown, errTokenUnknown,
	}},
	{connect.CodeAlreadyExists, []error{
		federation.ErrLabelUsed, membership.ErrVoted, federation.ErrListPaid, errTokenUsed,
	}},
	{connect.CodeResourceExhausted, []error{
		membership.ErrTooMany, federation.ErrTooManyKeys, federation.ErrTooManyOpen, federation.ErrAddressLimit, federation.ErrWatchLimit, errTokenMany,
	}},
	{connect.CodeFailedPrecondition, []error{
		federation.ErrNoOwnTable, federation.ErrSameTable, errRewardAgreed, federation.ErrNoPoolKey,
		federation.ErrEvidenceOld, federation.ErrNoMember, federation.ErrNoTerms, federation.ErrEpochKey,
		federation.ErrKeyDying, membership.ErrOutside, federation.ErrNotFounded, federation.ErrNotAdmitted,
		membership.ErrEpoch, federation.ErrListSigned, federation.ErrNoPlan, federation.ErrNotMember, errNotAdded,
		errWithdrawMessage, federation.ErrSuiteThreshold, federation.ErrOutsideBitcoin, errNoConfig, federation.ErrReplacement, federation.ErrProposalWaits,
	}},
	{connect.CodeInvalidArgument, []error{
		errOutPoint, errReward, errRewardAmbig, errOwnersAmbig, evidence.ErrFile, evidence.ErrProof,
		federation.ErrEvidenceForeign, federation.ErrProposalAmbig, federation.ErrLabel, federation.ErrSuite,
		federation.ErrKeyAmbig, federation.ErrRequestAmbig, federation.ErrEvidenceAmbig, federation.ErrMessageSize,
		federation.ErrTooLarge, federation.ErrLabelText, bitcoin.ErrAddress, bitcoin.ErrNetwork, bitcoin.ErrPSBT,
		bitcoin.ErrTx, errListAmbig, errWhichKey, errNoList, errFeeRate, errUntil, errTimeout, errKeyReused, errKeyLength,
		errCursor, errTokenName, errTokenTime, errNoRights, errTokenAdmin,
	}},
	{connect.CodeUnimplemented, []error{errMethod}},
	{connect.CodeCanceled, []error{context.Canceled}},
	{connect.CodeDeadlineExceeded, []error{context.DeadlineExceeded}},
	{connect.CodeFailedPrecondition, []error{errReload}}, // the cause may be one of the others
}

// asError gives err its code and details. It returns nil for nil.
func asError(err error) error {
	if err == nil {
		return nil
	}
	var refused *federation.RefusedError
	var list *bitcoin.ListError
	var denied *denial
	switch {
	case errors.As(err, &denied):
		text := hint.Of(denied)
		return detailed(denied.code, fmt.Errorf("%w; %s", err, text), &v1.Denial{Reason: denied.reason}, &v1.Hint{Text: text})
	case errors.As(err, &refused):
		return detailed(connect.CodeFailedPrecondition, err, &v1.Refusal{Rule: string(refused.Verdict.Rule), Reason: refused.Verdict.Reason})
	case errors.As(err, &list):
		return detailed(connect.CodeInvalidArgument, err, &v1.Hint{Text: list.Hint()})
	}
	code := connect.CodeInternal
	for _, c := range codes {
		if slices.ContainsFunc(c.errs, func(known error) bool { return errors.Is(err, known) }) {
			code = c.code
			break
		}
	}
	if text := hint.Of(err); text != "" { // the message has both, for callers that do not look at details
		return detailed(code, fmt.Errorf("%w; %s", err, text), &v1.Hint{Text: text})
	}
	return connect.NewError(code, shorten(err))
}

// maxErrorText bounds the message of an error, which may quote the request. It fits the 8 KiB that gRPC clients
// accept as trailers.
const maxErrorText = 2 << 10

// shorten returns err, or an error with the beginning and the end of its text if that is too long.
func shorten(err error) error {
	if err == nil || len(err.Error()) <= maxErrorText {
		return err
	}
	return errors.New(clip(err.Error(), maxErrorText))
}

// clip leaves out the middle of a text that has more bytes than most.
func clip(text string, most int) string {
	if len(text) <= most {
		return text
	}
	const gap = " ... "
	half := (most - len(gap)) / 2
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}

func detailed(code connect.Code, err error, details ...proto.Message) error {
	e := connect.NewError(code, shorten(err))
	for _, m := range details {
		if h, ok := m.(*v1.Hint); ok {
			h.Text = clip(h.Text, maxErrorText)
		}
		if d, err := connect.NewErrorDetail(m); err == nil { // our own messages encode
			e.AddDetail(d)
		}
	}
	return e
}

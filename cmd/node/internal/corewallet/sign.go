package corewallet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

// Each error of [Signer.Sign] wraps exactly one of these errors.
var (
	// ErrNotPaid means that no call has paid the transaction or will pay it, unless an earlier call has succeeded.
	ErrNotPaid = errors.New("NOT PAID")

	// ErrUnknown means that the transaction is paid or may still be paid, or that this is so for an earlier transaction
	// to one of the same addresses.
	ErrUnknown = errors.New("DO NOT PAY AGAIN")
)

// Further causes that an error of [Signer.Sign] can wrap.
var (
	ErrRefused = errors.New("the members have refused the transaction")
	ErrExpired = errors.New("the members have not approved the transaction in time")
	ErrJournal = errors.New("cannot use the signer's journal")
)

// A Signer has the members approve and sign a wallet's transactions.
type Signer struct {
	Member frostfedv1connect.MemberServiceClient

	// Journal is a folder that only signers write. All signers of one wallet must use the same folder.
	Journal string

	// Timeout is how long the members have to approve. Sign waits as long again for the outcome and the signatures.
	Timeout time.Duration
}

// Sign has the members sign and broadcast a PSBT, which is binary or base64. It passes the signed PSBT in binary to
// deliver, which must hand it to the wallet.
func (s *Signer) Sign(ctx context.Context, unsigned []byte, deliver func(signed []byte) error) error {
	packet, err := bitcoin.DecodePSBT(unsigned)
	if err != nil {
		return notPaid(err)
	}
	o, err := newOrder(packet)
	if err != nil {
		return notPaid(err)
	}
	isApproved, err := s.settleEarlier(ctx, o)
	if err != nil {
		return err
	}
	o.Deadline = time.Now().Add(s.Timeout).Truncate(time.Millisecond)
	ctx, cancel := context.WithTimeout(ctx, 2*s.Timeout)
	defer cancel()
	if !isApproved {
		if err := s.getApproval(ctx, o); err != nil {
			return err
		}
	}
	signed, err := s.awaitSigned(ctx, o, unsigned)
	if err == nil {
		err = deliver(signed)
	}
	if err != nil {
		return fmt.Errorf("%w: the members have approved transaction %s and will broadcast it, "+
			"but the wallet has not received its signatures: %w", ErrUnknown, o.TxID, err)
	}
	journal(s.Journal).remove(o)
	return nil
}

// getApproval records an order, and then has the members decide it.
func (s *Signer) getApproval(ctx context.Context, o *order) error {
	book, p := journal(s.Journal), &proposer{member: s.Member, order: o}
	if err := p.awaitMember(ctx); err != nil {
		return notPaid(err)
	}
	if err := book.add(o); err != nil {
		return notPaid(fmt.Errorf("%w: %w", ErrJournal, err))
	}
	err := p.decide(ctx)
	if errors.Is(err, ErrNotPaid) {
		book.remove(o)
	} else if err != nil {
		return fmt.Errorf("%w: transaction %s may still be paid: %w", ErrUnknown, o.TxID, err)
	}
	return err
}

func notPaid(cause error) error { return fmt.Errorf("%w: %w", ErrNotPaid, cause) }

// settleEarlier returns an error unless all other transactions that an order may repeat have ended unpaid. It reports
// whether the members have approved this same transaction in an earlier call.
func (s *Signer) settleEarlier(ctx context.Context, o *order) (isApproved bool, _ error) {
	book := journal(s.Journal)
	if err := os.MkdirAll(s.Journal, 0o700); err != nil {
		return false, notPaid(fmt.Errorf("%w: %w", ErrJournal, err))
	}
	orders, err := book.orders()
	if err != nil {
		return false, fmt.Errorf("%w: an earlier payment may be open: %w: %w", ErrUnknown, ErrJournal, err)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*s.Timeout)
	defer cancel()
	for _, earlier := range orders {
		if !o.mayRepeat(earlier) {
			continue
		}
		switch err := (&proposer{member: s.Member, order: earlier, maybeSent: true}).decide(ctx); {
		case errors.Is(err, ErrNotPaid):
			book.remove(earlier)
		case err != nil:
			return false, fmt.Errorf("%w: the earlier transaction %s to the same address may still be paid: %w",
				ErrUnknown, earlier.TxID, err)
		case earlier.TxID != o.TxID:
			return false, fmt.Errorf("%w: the members have approved the earlier transaction %s to the same address, "+
				"although the wallet got no answer. To make another payment, first delete %s",
				ErrUnknown, earlier.TxID, book.path(earlier.TxID))
		default:
			isApproved = true
		}
	}
	return isApproved, nil
}

// awaitSigned waits until the member has the signatures of an approved order, and adds them to the wallet's PSBT.
func (s *Signer) awaitSigned(ctx context.Context, o *order, unsigned []byte) ([]byte, error) {
	for {
		tx, err := s.signedTx(ctx, o)
		if err == nil {
			return withSignatures(unsigned, tx)
		}
		if !repeat.Pause(ctx, retryPause) {
			return nil, err
		}
	}
}

var errUnsigned = errors.New("the members have not signed it yet")

func (s *Signer) signedTx(ctx context.Context, o *order) (*wire.MsgTx, error) {
	payout, err := s.Member.GetPayout(ctx, &pb.GetPayoutRequest{Name: o.payoutName()})
	if err != nil {
		return nil, err
	}
	if len(payout.Parts) == 0 {
		return nil, errUnsigned
	}
	payment, err := s.Member.GetPayment(ctx, &pb.GetPaymentRequest{Name: payout.Parts[0].Payment})
	if err != nil {
		return nil, err
	}
	tx := new(wire.MsgTx)
	if tx.Deserialize(bytes.NewReader(payment.Transaction)) != nil || tx.TxID() != o.TxID {
		return nil, errUnsigned // after a fee bump, the member still shows the earlier transaction
	}
	return tx, nil
}

func withSignatures(unsigned []byte, tx *wire.MsgTx) ([]byte, error) {
	signatures := make([][64]byte, len(tx.TxIn))
	for i, in := range tx.TxIn {
		if len(in.Witness) != 1 || len(in.Witness[0]) != len(signatures[i]) {
			return nil, fmt.Errorf("input %d is not signed by its key path", i)
		}
		signatures[i] = [64]byte(in.Witness[0])
	}
	return bitcoin.SignPSBT(unsigned, signatures)
}

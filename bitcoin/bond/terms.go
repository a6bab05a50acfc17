package bond

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const (
	// Confirmations is the number of confirmations needed for a deposit or bond transaction to take effect.
	Confirmations = 6

	// MinAmount is the lowest allowed Terms.Amount. At 200 sat/vB, an exit's fee is a quarter of this.
	MinAmount bitcoin.Sat = 100_000

	// WholeBond is a penalty of 100%. Penalties are in basis points (hundredths of a percent).
	WholeBond = 10_000
)

// MaxReturnFee returns the maximum fee for returning an output of this value to its owner. The fee is charged to the
// owner without asking.
func MaxReturnFee(value bitcoin.Sat) bitcoin.Sat { return value / 10 }

// ErrTerms is wrapped by errors from [Terms.Check].
var ErrTerms = errors.New("invalid bond terms")

// Terms are the conditions of a federation's bonds. They are part of the charter and never change.
type Terms struct {
	// Amount is the minimum bond. It must be at least MinAmount.
	Amount bitcoin.Sat

	// EntryFee is the part of a deposit that goes to the fee reserve. The rest becomes the bond.
	EntryFee bitcoin.Sat

	// Delay is the number of blocks after which the owner can spend a bond unilaterally.
	Delay uint16

	// DepositDelay is the number of blocks after which the owner can take back a deposit.
	DepositDelay uint16

	Penalties Penalties
}

// Penalties specifies the penalty for each class of offense, in basis points of the bond.
type Penalties struct{ Downtime, Fault, Equivocation uint16 }

// An Offense is a class of misbehavior for which a bond is slashed. The values are part of the encoding.
type Offense uint8

// Offense classes.
const (
	NoOffense    Offense = iota
	Downtime             // the member was silent for too long; outsiders can't verify this
	Fault                // the member signed an invalid message
	Equivocation         // the member signed two conflicting messages
)

// String returns the offense's lowercase name.
func (o Offense) String() string {
	if o > Equivocation {
		return fmt.Sprintf("offense_%d", uint8(o))
	}
	return [...]string{"none", "downtime", "fault", "equivocation"}[o]
}

// Deposit returns the smallest deposit that the federation accepts: the minimum bond plus the entry fee.
func (t Terms) Deposit() bitcoin.Sat { return t.Amount + t.EntryFee }

// Penalty returns the amount deducted from a bond for an offense, rounded down.
func (t Terms) Penalty(offense Offense, bond bitcoin.Sat) bitcoin.Sat {
	var rate bitcoin.Sat
	switch offense {
	case Downtime:
		rate = bitcoin.Sat(t.Penalties.Downtime)
	case Fault:
		rate = bitcoin.Sat(t.Penalties.Fault)
	case Equivocation:
		rate = bitcoin.Sat(t.Penalties.Equivocation)
	case NoOffense:
	}
	return bond/WholeBond*rate + bond%WholeBond*rate/WholeBond // bond*rate could overflow
}

// Repayment returns what the owner of a refunded bond receives: the bond minus the penalty, or 0 if that would be dust.
func (t Terms) Repayment(r Refund) bitcoin.Sat {
	if rest := r.Value - t.Penalty(r.Offense, r.Value); rest >= bitcoin.P2TR.Dust() {
		return rest
	}
	return 0
}

// Check returns an error wrapping [ErrTerms] if a federation couldn't operate under these terms.
func (t Terms) Check() error {
	if t.Amount < MinAmount {
		return fmt.Errorf("%w: bond amount is %v, minimum is %v", ErrTerms, t.Amount, MinAmount)
	}
	if t.Amount > bitcoin.MaxMoney {
		return fmt.Errorf("%w: bond amount is %v, maximum is %v", ErrTerms, t.Amount, bitcoin.MaxMoney)
	}
	if t.EntryFee < 0 || t.EntryFee > bitcoin.MaxMoney-t.Amount {
		return fmt.Errorf("%w: entry fee %v is out of range", ErrTerms, t.EntryFee)
	}

	// The delay must leave time for two bond transactions to take effect: the one that creates a bond and the one that
	// renews it.
	if t.Delay <= 2*Confirmations {
		return fmt.Errorf("%w: bond delay must exceed %d blocks", ErrTerms, 2*Confirmations)
	}

	// A deposit can only be used during the first half of its delay, so it has to confirm by then. The second half
	// gives the bond transaction time to confirm before the owner can take the deposit back (spec bonds-1).
	if t.DepositDelay/2 <= Confirmations {
		return fmt.Errorf("%w: half the deposit delay must exceed %d blocks", ErrTerms, Confirmations)
	}

	if max(t.Penalties.Downtime, t.Penalties.Fault, t.Penalties.Equivocation) > WholeBond {
		return fmt.Errorf("%w: penalty exceeds the bond", ErrTerms)
	}
	return nil
}

// Layout reads or writes the terms. It's for packages in this module that embed them in their own encodings.
func (t *Terms) Layout(c *codec.Codec) {
	codec.Int(c, 8, &t.Amount, &t.EntryFee)
	codec.Int(c, 2, &t.Delay, &t.DepositDelay, &t.Penalties.Downtime, &t.Penalties.Fault, &t.Penalties.Equivocation)
}

// A Federation contains the parts of a charter that all the scripts and proofs depend on.
type Federation struct {
	// ID is the hash of the charter.
	ID      [32]byte
	Network bitcoin.Network
	Terms   Terms

	// Founders lists the founders' host keys in charter order.
	Founders [][33]byte
}

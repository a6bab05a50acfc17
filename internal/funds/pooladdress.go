package funds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member"
)

// MaxAddressAge is how old the latest block in a member's log, or the block in a mirror's statement, can be before it
// no longer vouches for the pool's address. It's long enough that a block's timestamp, which can be about two hours
// off, doesn't need any allowance.
const MaxAddressAge = 48 * time.Hour

// ErrStaleAddress means that the member's log is too old to show that the pool's address hasn't been replaced.
var ErrStaleAddress = errors.New("the pool's address may be out of date")

// errNoAddressYet marks the reasons for not having an address that the members resolve on their own.
var errNoAddressYet = errors.New("the pool's address isn't ready")

// poolAddress returns the address that the pool's blocks should pay, or an error with a hint if this member must not
// give one out (spec pool-19).
//
// A member that's cut off can't know whether the address has been replaced, and former members may hold the old key.
// Mining can't wait for the log, though, so the member keeps serving the address for [MaxAddressAge].
func (lc loopContext) poolAddress() (string, error) {
	if lc.HasLeft() {
		return "", hint.Add(fmt.Errorf("%w anymore, so it doesn't know the pool's address", member.ErrNotMember),
			"get the address from a current member")
	}

	notYet := func(reason string) (string, error) {
		return "", hint.Add(fmt.Errorf("%w: %s", errNoAddressYet, reason),
			"run 'frostfed status' to see who needs to act")
	}
	if !lc.Core.IsTrusted() {
		return notYet("this node hasn't verified the federation's history")
	}
	address, ok := lc.Bitcoin.Pool.Address()
	if !ok {
		if _, isEndorsed := lc.Bitcoin.Pool.KeyChain(); isEndorsed {
			return notYet("the last one's key is retired, and the members haven't certified the next")
		}
		return notYet("the founders haven't endorsed the first one yet")
	}
	if lc.Bitcoin.Chain.Network() == bitcoin.Regtest {
		return address, nil // blocks are only mined on demand, so their age means nothing
	}

	height, _ := lc.Bitcoin.Chain.Tip()
	_, blockTime, _ := lc.Bitcoin.Chain.Header(height) // the tip always has a header
	mined := time.Unix(blockTime, 0).UTC()
	now := time.UnixMilli(lc.Local(poolstate.Name).Date())
	switch {
	case blockTime == 0:
		// The birthday block has no timestamp. It's at least 100 blocks deep, so there are others to record right away.
		return notYet("the members haven't recorded a Bitcoin block yet")
	case now.Sub(mined) >= MaxAddressAge:
		err := fmt.Errorf("%w: the latest block in this node's log is over two days old (block %d, mined %s)",
			ErrStaleAddress, height, mined.Format(time.RFC3339))
		return "", hint.Add(err, "ask another member, and run 'frostfed status' on this node to see why it's behind")
	}
	return address, nil
}

// Address returns the address that the pool's blocks should pay. It blocks until the pool has one and, on a new member,
// until the federation's history has been verified. The error may wrap [member.ErrNotMember] or [ErrStaleAddress].
func (pl Pool) Address(ctx context.Context) (string, error) {
	if !pl.f.hasPool {
		return "", cmp.Or(pl.f.Err(), ErrNoPool)
	}

	var address string
	err := pl.f.await(ctx, func(lc loopContext) (bool, error) {
		var err error
		address, err = lc.poolAddress()
		if errors.Is(err, errNoAddressYet) {
			return false, nil
		}
		return true, err
	})
	if err != nil {
		return "", pl.f.member.Explain(err)
	}
	return address, nil
}

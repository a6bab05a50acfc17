package pool

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
)

// maxMirrorError is how many characters of each mirror's error are shown.
const maxMirrorError = 300

// A mirrorAnswer is a mirror's latest statement, verified against the federation ID, or the reason there isn't one.
type mirrorAnswer struct {
	name     string
	verified *pool.Verified
	err      error
}

// check returns an error unless the answer counts toward a majority. known may be zero.
func (m mirrorAnswer) check(known [32]byte, now time.Time) error {
	if m.err != nil {
		return m.err
	}
	if err := checkDescent(m.verified, known); err != nil {
		return err
	}

	// A forger can choose any timestamp, so compare it without doing arithmetic that could overflow.
	s := m.verified.Statement
	date := fmt.Sprintf("block %d, mined %s", s.Height, time.Unix(s.Time, 0).UTC().Format(time.RFC3339))
	switch {
	case s.Time == 0:
		return errors.New("its statement is from before the members recorded a Bitcoin block")
	case s.Time <= now.Add(-funds.MaxAddressAge).Unix():
		return fmt.Errorf("its statement is over two days old (%s)", date)
	case s.Time >= now.Add(funds.MaxAddressAge).Unix():
		return fmt.Errorf("its statement is over two days ahead of your clock (%s)", date)
	}
	return nil
}

// majorityAddress returns the address and warning that more than half of the listed mirrors give (spec pool-19).
// answers has an element for every listed mirror: if those that failed didn't count toward the total, a liar could win
// by keeping the others offline. It follows that no further answer can overturn a majority.
//
// Without a majority, the error says what each mirror answered. The result then has no address, but it still has the
// warning if most mirrors agree on that much.
func majorityAddress(answers []mirrorAnswer, known [32]byte, now time.Time) (addressResult, error) {
	needed := len(answers)/2 + 1
	votes := make(map[addressResult]int)
	var warnings, invalid int
	var lines []string
	for _, m := range answers {
		if err := m.check(known, now); err != nil {
			if errors.Is(err, pool.ErrInvalid) || errors.Is(err, errOtherKey) {
				invalid++
			}

			// The mirror controls parts of the error, and mustn't be able to add lines in another mirror's name.
			lines = append(lines, m.name+": "+cli.Clean(fmt.Sprintf("%.*s", maxMirrorError, err)))
			continue
		}

		vote := addressResult{Address: signerAddress(m.verified)}
		line := m.name + ": says " + vote.Address
		if m.verified.Statement.TheftWarning {
			vote.Warning = wallet.TheftWarning
			line += ", with a theft warning"
			warnings++
		}
		lines = append(lines, line)

		votes[vote]++
		if votes[vote] == needed {
			return vote, nil
		}
	}

	var result addressResult
	if warnings >= needed {
		result.Warning = wallet.TheftWarning
	}
	err := fmt.Errorf("no address: %d of %d mirrors must give the same current answer\n%s",
		needed, len(answers), strings.Join(lines, "\n"))
	if len(answers)-invalid < needed {
		return result, cli.FailAs(cli.ReasonCheckFailed, err, "check --federation and --known-address; "+
			"if they're correct, ask the pool's operators for the current members' mirrors")
	}
	return result, cli.NotReady(err, "try again; if this lasts, keep your last address and its warning, "+
		"and contact the pool's operators, because a theft can look like an outage")
}

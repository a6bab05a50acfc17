package watchtower

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/pool"
)

// maxStatementAge is the age in blocks beyond which a statement is reported as a problem. Members sign one daily.
const maxStatementAge = 2 * 144

// Status describes a watchtower's files and its current problems.
type Status struct {
	// Statement and Height identify the latest statement as of the last poll, and are zero until there is one. Missing
	// is the number of its UTXOs whose fallback payout or balance table the watchtower doesn't have.
	Statement pool.Hash
	Height    bitcoin.Height
	Missing   int

	// TheftWarning is that statement's [pool.Statement.TheftWarning].
	TheftWarning bool

	// Fork is non-nil once a mirror has served a key chain that conflicts with the watchtower's, unless
	// [Config.KnownKey] rules that chain out. It says what to do. It stays set until the watchtower restarts, because a
	// mirror going offline doesn't show that its chain was the forged one.
	Fork error

	// Mirrors holds the error from each mirror's last poll, in the order of [Config.Mirrors]. Nil means that the mirror
	// reported the latest statement and the watchtower had every file after that poll.
	Mirrors []error

	// Node is the error from the last call to [Watchtower.Send]. NodeHeight is the height at which Send last checked
	// for expired timelocks, or 0.
	Node       error
	NodeHeight bitcoin.Height

	// Relay is non-nil if the node's policy rejects all fallback transactions, for example because they're version 3.
	Relay error
}

// ErrNotPolled is the status of a mirror or the node until its first poll finishes.
var ErrNotPolled = errors.New("not polled yet")

// Values of [Status.Fork].
var (
	errUndecidedFork = errors.New("found two conflicting key chains, so this watchtower may be on a forged one; " +
		"get the pool's current address from its operators, and restart with it as --known-address")

	// The watchtower can't just switch chains. File names don't cover signatures, so the forger may have stored
	// worthless files under the names of real fallback payouts.
	errWrongFork = errors.New("this watchtower has been following a key chain that conflicts with the known address; " +
		"stop it, move the contents of its directory elsewhere, and start it again")
)

// noteFork records that a mirror served a key chain that conflicts with the adopted one, and that has the known key if
// there is one. The caller must hold wt.mu.
func (wt *Watchtower) noteFork() {
	fork := errUndecidedFork
	if known := wt.config.KnownKey; known != [32]byte{} && !wt.adopted.Keys.Contains(known) {
		fork = errWrongFork
	}

	wt.statusMu.Lock()
	defer wt.statusMu.Unlock()
	wt.status.Fork = fork
}

// Problems lists the reasons why miners can't currently rely on this watchtower. It's empty if the watchtower is
// healthy. The messages are safe to publish, since they don't include host names or error text.
func (s Status) Problems() []string {
	var problems []string
	if s.Fork != nil {
		problems = append(problems, s.Fork.Error())
	}
	if s.Statement == (pool.Hash{}) {
		problems = append(problems, "no statement received yet")
	} else if s.NodeHeight > s.Height+maxStatementAge {
		// Watchtowers that mirror each other keep answering polls after losing contact with the members. The
		// statement's age is the only sign of that.
		problems = append(problems, "the statement is over two days old, so the members are gone or unreachable")
	}
	if s.TheftWarning {
		problems = append(problems, "the federation's keys may be stolen, and fallback payouts can't stop a thief")
	}
	if s.Missing > 0 {
		problems = append(problems, fmt.Sprintf("missing the fallback payout or balance table for %d UTXOs", s.Missing))
	}
	if !slices.Contains(s.Mirrors, nil) {
		problems = append(problems, s.mirrorProblem())
	}
	problems = append(problems, s.nodeProblems()...)
	if s.Relay != nil {
		problems = append(problems, "the Bitcoin node does not relay fallback payouts (version 3 transactions)")
	}
	return problems
}

// mirrorProblem explains why none of the last polls succeeded.
func (s Status) mirrorProblem() string {
	switch all := errors.Join(s.Mirrors...); {
	case errors.Is(all, errNoAnswer):
		return "couldn't check for the latest files, because a download from a mirror failed"
	case errors.As(all, new(*fs.PathError)):
		return "couldn't use the watchtower's directory"
	case errors.Is(all, ErrNotPolled):
		return "couldn't check for the latest files yet"
	}
	return "none of the mirrors is serving the latest files"
}

// nodeProblems describes s.Node, which can include both rejections and failed calls.
func (s Status) nodeProblems() []string {
	var problems []string
	if isPermanent(s.Node) {
		problems = append(problems, "the Bitcoin node permanently rejected a fallback payout (check its relay policy)")
	} else if errors.As(s.Node, new(*chain.RejectedError)) {
		problems = append(problems, "the Bitcoin node rejected a transaction")
	}
	if errors.Is(s.Node, chain.ErrUnavailable) {
		problems = append(problems,
			"couldn't check or send the fallback payouts, because a call to the Bitcoin node failed")
	}

	if s.Node != nil && len(problems) == 0 {
		return []string{"the Bitcoin node is not ready, or the stored files couldn't be used"}
	}
	return problems
}

// Status returns the watchtower's current status.
func (wt *Watchtower) Status() Status {
	wt.statusMu.Lock()
	defer wt.statusMu.Unlock()
	status := wt.status
	status.Mirrors = slices.Clone(status.Mirrors)
	return status
}

// ServeHealth responds with a JSON object containing statementHeight, nodeHeight, theftWarning and problems, and the
// freshness, closed and canceled that the members report in their payment histories. The HTTP status is 200 if
// [Status.Problems] is empty, and 503 otherwise.
func (wt *Watchtower) ServeHealth(w http.ResponseWriter, _ *http.Request) {
	status := wt.Status()
	problems := append([]string{}, status.Problems()...) // non-nil, so it isn't encoded as null
	wt.statusMu.Lock()
	heard := wt.news
	wt.statusMu.Unlock()

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if len(problems) > 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}

	// An error here means that the client disconnected.
	_ = json.NewEncoder(w).Encode(map[string]any{
		"statementHeight": status.Height,
		"nodeHeight":      status.NodeHeight,
		"theftWarning":    status.TheftWarning,
		"problems":        problems,
		"freshness":       heard.Freshness,
		"closed":          heard.IsClosed,
		"canceled":        heard.HasCanceled,
	})
}

// countFiles updates the status from the directory.
func (wt *Watchtower) countFiles() error {
	wt.mu.Lock()
	defer wt.mu.Unlock()
	missing, err := wt.logic.Missing()
	if err != nil {
		return err
	}

	wt.statusMu.Lock()
	defer wt.statusMu.Unlock()
	wt.status.Statement, wt.status.Height = wt.logic.Latest()
	wt.status.Missing = missing
	wt.status.TheftWarning = wt.adopted != nil && wt.adopted.Statement.TheftWarning
	return nil
}

// record stores err in a status field and logs it if it's new.
func (wt *Watchtower) record(ctx context.Context, field *error, err error) {
	wt.statusMu.Lock()
	before := *field
	*field = err
	wt.statusMu.Unlock()

	if err == nil || ctx.Err() != nil {
		return
	}
	if before != nil && before.Error() == err.Error() {
		return
	}

	if errors.Is(err, pool.ErrStale) { // Every mirror lags briefly after each new statement.
		wt.config.Log.Info("a mirror is behind", "err", err)
	} else {
		wt.config.Log.Warn("mirror or Bitcoin node error", "err", err)
	}
}

// logHealth logs the watchtower's health if it differs from before. It returns the value to pass as before next time.
func (wt *Watchtower) logHealth(ctx context.Context, before string) string {
	status := wt.Status()
	isStarting := slices.ContainsFunc(status.Mirrors, func(err error) bool { return errors.Is(err, ErrNotPolled) })
	problems := status.Problems()
	health := fmt.Sprint(problems)
	if health == before || ctx.Err() != nil {
		return before
	}
	if isStarting && len(problems) > 0 {
		return before // The first polls may still resolve the problems.
	}

	if len(problems) == 0 {
		wt.config.Log.Info("the watchtower is healthy",
			"statement_height", status.Height, "node_height", status.NodeHeight)
	} else {
		wt.config.Log.Warn("the watchtower is not healthy", "problems", strings.Join(problems, "; "))
	}
	return health
}

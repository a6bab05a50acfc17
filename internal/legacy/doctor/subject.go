package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/libp2p/go-libp2p/core/peer"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/protocols"
)

// subject is the member that is looked at: what everything else builds on is read
// first, and found holds what is to be said of that.
type subject struct {
	Options
	found []Check

	cfg      *node.Config          // nil: unusable
	charter  *membership.Charter   // nil: none, or unusable
	status   *v1.GetStatusResponse // nil: the daemon does not run
	state    *store.Contents       // nil: none, in use, or unusable
	stateErr error                 // why there is no state
	self     protocols.NodeID      // empty: not known
}

// unmade reports whether the data folder has nothing of a member: neither configuration nor seed.
func (s *subject) unmade() bool {
	_, err := os.Stat(s.Dir.ConfigPath())
	return errors.Is(err, fs.ErrNotExist) && errors.Is(s.Dir.CheckSeed(), keystore.ErrMissing)
}

func (s *subject) say(c Check) { s.found = append(s.found, c) }

// look reads configuration, charter, database, and asks the daemon how it is.
func (s *subject) look(ctx context.Context) {
	s.lookDaemon(ctx)
	s.lookConfig()
	s.lookCharter()
	s.lookState()
	s.self = s.whoami()
	s.lookOwner()
	s.lookCard()
	s.lookSeed()
}

// daemonTimeout is how long the daemon may take to say how it is.
const daemonTimeout = 5 * time.Second

func (s *subject) lookDaemon(ctx context.Context) {
	const name = "daemon"
	ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
	defer cancel()
	res, err := s.Client.GetStatus(ctx, connect.NewRequest(&v1.GetStatusRequest{}))
	switch {
	case err == nil:
		s.status = res.Msg
		s.say(ok(name, "runs version %s since %v", s.status.Version, time.Duration(s.status.UptimeSeconds)*time.Second))
	case api.ExitCode(err) == api.ExitNotReady && connect.CodeOf(err) != connect.CodeDeadlineExceeded:
		s.say(warning(name, "does not run; the checks below are done without it", "'frostfed run' starts it"))
	default:
		action := api.Hint(err)
		if action == "" {
			action = "read its log; stop it with 'frostfed stop' or end the process, and start it again"
		}
		s.say(problem(name, "does not answer: "+text(err), action))
	}
}

func (s *subject) lookConfig() {
	const name = "config"
	cfg, err := node.LoadConfig(string(s.Dir))
	if err != nil {
		s.say(explained(name, err, "correct "+s.Dir.ConfigPath()))
		return
	}
	s.cfg = &cfg
	s.say(ok(name, "every key of %s is valid", s.Dir.ConfigPath()))
}

func (s *subject) lookCharter() {
	const name = "charter"
	charter, err := s.Dir.Charter()
	if err != nil {
		s.say(explained(name, err, "get "+s.Dir.CharterPath()+" from another member, and compare the federation ID"))
		return
	}
	s.charter = charter
	if s.cfg != nil && s.cfg.Network != charter.Network {
		s.say(problem(name, fmt.Sprintf("it is for %s, the configuration for %s", charter.Network, s.cfg.Network),
			fmt.Sprintf("set network = %q in %s", charter.Network, s.Dir.ConfigPath())))
		return
	}
	if s.status != nil && s.status.FederationId != charter.ID().String() {
		s.say(problem(name, fmt.Sprintf("the daemon runs federation %s, the file is of %s", s.status.FederationId, charter.ID()),
			"put back the charter that this member adopted"))
		return
	}
	s.say(ok(name, "%s on %s, %d of %d sign, federation %s", charter.Name, charter.Network, charter.Threshold, charter.N(), charter.ID()))
}

func (s *subject) lookState() {
	const name = "database"
	if s.status != nil {
		s.say(skipped(name, "the daemon has it open, and checked it at its start; 'doctor --rehearse' checks a copy"))
		return
	}
	begin := time.Now()
	state, err := s.Dir.ReadState()
	s.stateErr = err
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.say(skipped(name, "there is none yet: this member has never run, or its database is lost"))
	case errors.Is(err, store.ErrLocked):
		s.say(problem(name, "it is open in a process that does not answer",
			"find it with 'lsof "+s.Dir.StatePath()+"/"+store.File+"'; if it is the daemon, look at its log"))
	case errors.Is(err, store.ErrSchema):
		s.say(problem(name, text(err), "run the newer version again"))
	case err != nil:
		s.say(explained(name, err, "run this as the user who runs the daemon"))
	default:
		s.state = &state
		s.say(ok(name, "%d records, all whole, read in %v", len(state.Records), round(time.Since(begin))))
	}
}

// whoami finds out which member this is without the seed: by the daemon, by the
// stamp of the database, or by the name, which only one card may have.
func (s *subject) whoami() protocols.NodeID {
	if s.status != nil {
		if id, err := peer.Decode(s.status.Self.GetPeerId()); err == nil {
			return protocols.NodeID(id)
		}
	}
	if s.state != nil && len(s.state.Owner) > len(membership.FederationID{}) {
		return protocols.NodeID(s.state.Owner[len(membership.FederationID{}):])
	}
	var found protocols.NodeID
	if s.charter != nil && s.cfg != nil {
		for _, card := range s.charter.Cards {
			if card.Name == s.cfg.Name {
				if found != "" {
					return ""
				}
				found = card.NodeID()
			}
		}
	}
	return found
}

// lookOwner compares the stamp of the database with the charter.
func (s *subject) lookOwner() {
	if s.state == nil || s.charter == nil {
		return
	}
	if id := s.charter.ID(); !bytes.HasPrefix(s.state.Owner, id[:]) {
		s.say(problem("database", "it belongs to another federation than the charter", "put back the charter or the database that belongs here"))
	} else if s.charter.Index(s.self) < 0 && !s.bonded() { // where there are bonds, a member that joined later is not in it
		s.say(problem("database", fmt.Sprintf("it belongs to %s, which is not in the charter", peer.ID(s.self)),
			"put back the charter or the database that belongs here"))
	}
}

// maxFuture is how far ahead of this clock another may be without remark.
const maxFuture = 10 * time.Minute

// lookCard compares this member's card, which the others go by, with the configuration.
func (s *subject) lookCard() {
	const name = "card"
	var i = -1
	if s.charter != nil {
		i = s.charter.Index(s.self)
	}
	if i < 0 || s.cfg == nil {
		s.say(skipped(name, "no card of the charter is known to be this member's, or charter or configuration cannot be used"))
		return
	}
	card := s.charter.Cards[i]
	issued := time.Unix(int64(min(card.Issued, 1<<40)), 0)
	age := s.Now().Sub(issued)
	var stale []string
	for _, a := range card.Addrs {
		if !current(a, *s.cfg) {
			stale = append(stale, a)
		}
	}
	switch {
	case age < -maxFuture:
		s.say(problem(name, fmt.Sprintf("it was issued at %s, which by this machine's clock is %v ahead", issued.UTC().Format(time.RFC3339), round(-age)),
			"set the clock of this machine; see the check of the clock"))
	case len(card.Addrs) > 0 && len(stale) == len(card.Addrs):
		s.say(warning(name, fmt.Sprintf("none of its addresses (%s) is in the configuration", strings.Join(card.Addrs, " ")),
			"the others find this member only through seeds and members: put the addresses that still lead here into announce"))
	case len(card.Addrs) == 0:
		s.say(ok(name, "%s, issued %s, without addresses: others find this member through seeds and members", card.Name, days(age)))
	default:
		s.say(ok(name, "%s, issued %s, %d of %d addresses are in the configuration", card.Name, days(age), len(card.Addrs)-len(stale), len(card.Addrs)))
	}
}

// lookSeed looks at the one file that cannot be got back.
func (s *subject) lookSeed() {
	if err := s.Dir.CheckSeed(); err != nil {
		s.say(explained("seed", err, "put back keys/seed.age from the backup; without it this member is lost"))
		return
	}
	s.say(ok("seed", "keys/seed.age exists, is private and parses; it was not decrypted"))
}

// explained is a problem whose error may say itself what to do; otherwise it is what is given here.
func explained(name string, err error, action string) Check {
	next := cmp.Or(hint.Of(err), api.Hint(err))
	if next == "" && errors.Is(err, os.ErrPermission) {
		next = "run this as the user who runs the daemon"
	}
	return problem(name, strings.TrimSuffix(text(err), "; "+next), cmp.Or(next, action))
}

// text is an error in one line.
func text(err error) string {
	var answer *connect.Error
	if errors.As(err, &answer) {
		return strings.Join(strings.Fields(answer.Message()), " ")
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}

func round(d time.Duration) time.Duration {
	switch {
	case d > time.Minute:
		return d.Round(time.Second)
	case d > time.Second:
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(10 * time.Microsecond)
}

func days(age time.Duration) string {
	switch n := int(age.Hours() / 24); {
	case n <= 0:
		return "today"
	case n == 1:
		return "yesterday"
	default:
		return fmt.Sprintf("%d days ago", n)
	}
}

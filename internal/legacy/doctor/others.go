package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

const (
	dialTimeout = 6 * time.Second // of all addresses of one peer
	dialsAtOnce = 64              // two rounds for the largest federation
)

// other is somebody whom this member should be able to reach, and how it went.
type other struct {
	id     protocols.NodeID
	name   string // of a member; empty for a seed that is none
	addrs  []string
	seed   bool
	got    p2p.Reached
	failed error
}

// dialed looks at the others without the daemon: seeds and members are dialed at
// the addresses that this member knows.
func (s *subject) dialed(ctx context.Context) []Check {
	if s.cfg == nil {
		return []Check{skipped("members", noConfig)}
	}
	others, out := s.others(ctx)
	if len(others) == 0 && len(out) > 0 {
		return out
	}
	if len(others) == 0 {
		if s.charter == nil {
			return []Check{skipped("members", "there are neither seeds nor a charter to find other members by")}
		}
		return []Check{skipped("members", "there is no other member")}
	}
	if err := dialAll(ctx, "frostfed/"+s.Version, s.cfg.QUIC, others); err != nil {
		return []Check{explained("members", err, "this is a fault of the program or of the machine")}
	}
	return append(out, s.judge(others)...)
}

// others lists seeds and members, each once, with every address that is known, and
// what is to be said of seeds that are only names.
func (s *subject) others(ctx context.Context) (out []*other, names []Check) {
	get := func(id protocols.NodeID) *other {
		for _, o := range out {
			if o.id == id {
				return o
			}
		}
		out = append(out, &other{id: id})
		return out[len(out)-1]
	}
	for _, text := range s.cfg.Seeds {
		found, err := p2p.ResolveSeed(ctx, text)
		if err != nil {
			names = append(names, warning("seed", err.Error(), "check that DNS works on this machine, or set other seeds").about(text))
		}
		for _, i := range found {
			if id := protocols.NodeID(i.ID); id != s.self {
				o := get(id)
				o.seed = true
				for _, a := range i.Addrs {
					o.addrs = append(o.addrs, a.String())
				}
			}
		}
	}
	if s.charter == nil {
		return out, names
	}
	for _, card := range s.charter.Cards {
		id := card.NodeID()
		if id == s.self {
			continue
		}
		o := get(id)
		o.name = card.Name
		o.addrs = append(o.addrs, card.Addrs...)
		if s.state != nil {
			o.addrs = append(o.addrs, remembered(id, s.state.Peers[id])...)
		}
		slices.Sort(o.addrs)
		o.addrs = slices.Compact(o.addrs)
	}
	return out, names
}

// remembered are the addresses in what the daemon keeps of a member: addresses, and
// the newest card that it gave out.
func remembered(id protocols.NodeID, lines []byte) (addrs []string) {
	for _, line := range strings.Fields(string(lines)) {
		if strings.HasPrefix(line, "/") {
			addrs = append(addrs, line)
		} else if card, err := membership.ParseCard(line); err == nil && card.NodeID() == id {
			addrs = append(addrs, card.Addrs...)
		}
	}
	return addrs
}

// dialAll dials all of them as a stranger.
func dialAll(ctx context.Context, agent string, quic bool, others []*other) error {
	prober, err := p2p.NewProber(agent, quic)
	if err != nil {
		return err
	}
	slots := make(chan struct{}, dialsAtOnce)
	var wg sync.WaitGroup
	for _, o := range others {
		if len(o.addrs) == 0 {
			o.failed = errNoAddress
			continue
		}
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			o.got, o.failed = prober.Dial(ctx, o.id, o.addrs)
		})
	}
	wg.Wait()
	return prober.Close()
}

var errNoAddress = errors.New("no address of it is known")

// judge says of each whether it answered, and of all whether they are enough.
func (s *subject) judge(others []*other) (out []Check) {
	answered, members, tried := 0, 1, 0
	for _, o := range others {
		if !errors.Is(o.failed, errNoAddress) {
			tried++
		}
		if o.failed == nil {
			answered++
			if o.name != "" {
				members++
			}
		}
	}
	for _, o := range others {
		out = append(out, o.check(answered > 0))
	}
	switch {
	case s.charter == nil:
	case s.charter.Terms != nil:
		out = append(out, skipped("members", "only the running daemon knows the current members"))
	default:
		n, t := s.charter.N(), s.charter.Threshold
		seen := fmt.Sprintf("%d of %d members can be reached, this one included; %d must sign", members, n, t)
		switch {
		case tried == 0 && n > 1:
			out = append(out, warning("members", "no address of any seed or member is known", "set seeds, or wait for the others to dial this member"))
		case answered == 0 && n > 1 && errors.Is(s.stateErr, fs.ErrNotExist): // this one never ran, so the others may not have either
			out = append(out, warning("members", "nobody answers yet", "if the others have started: is this machine online, and may it dial out?"))
		case answered == 0 && n > 1:
			out = append(out, problem("members", "nobody answers", "is this machine online, and may it dial out? Then ask the others by another channel"))
		case members < t:
			out = append(out, warning("members", seen, "those behind NAT dial by themselves when the daemon runs; ask the operators of the rest"))
		default:
			out = append(out, ok("members", "%s", seen))
		}
	}
	return append(out, s.versions(others))
}

// check is how it went with one of them. others says that not all are silent.
func (o *other) check(others bool) Check {
	name, subject := "member", o.name
	if subject == "" {
		name, subject = "seed", peer.ID(o.id).String()
	}
	var wrong *p2p.WrongPeerError
	switch {
	case o.failed == nil:
		return ok(name, "answers at %s within %v, %s", o.got.Addr, round(o.got.Took), orUnknown(o.got.Agent)).about(subject)
	case errors.As(o.failed, &wrong):
		return problem(name, fmt.Sprintf("at %s somebody else answers: %s instead of %s", wrong.Addr, peer.ID(wrong.Got), peer.ID(wrong.Want)),
			wrongPeerAction).about(subject)
	case errors.Is(o.failed, errNoAddress):
		return Check{Name: name, Subject: subject, Verdict: Skipped, Seen: "no address of it is known; it is found through seeds and members when the daemon runs"}
	case o.seed && o.name == "" && !others:
		return problem(name, "does not answer: "+text(o.failed), "ask its operator, or set other seeds").about(subject)
	case o.name == "":
		return warning(name, "does not answer: "+text(o.failed), "ask its operator, or set other seeds").about(subject)
	}
	return warning(name, "does not answer: "+text(o.failed), "ask its operator whether it runs; one behind NAT dials by itself when the daemon runs").about(subject)
}

func orUnknown(agent string) string {
	if agent == "" {
		return "of unknown version"
	}
	return agent
}

// versions compares what the others say that they run with what runs here.
func (s *subject) versions(others []*other) Check {
	const name = "versions"
	own := api.Agent(s.Version, false)
	var differ, mute []string
	known := 0
	for _, o := range others {
		if o.failed != nil || o.name == "" {
			continue
		}
		known++
		if version, _ := api.ReadAgent(o.got.Agent); version != s.Version {
			differ = append(differ, o.name+" "+orUnknown(o.got.Agent))
		}
		var lacks []string
		for _, p := range p2p.Channels() {
			if !slices.Contains(o.got.Protocols, p) {
				lacks = append(lacks, string(p))
			}
		}
		if len(lacks) > 0 {
			mute = append(mute, o.name+" ("+strings.Join(lacks, " ")+")")
		}
	}
	switch {
	case len(mute) > 0:
		return problem(name, "these members do not speak channels of this version: "+strings.Join(mute, ", "),
			"all must run versions that speak the same channels: see Upgrade in docs/run/install.md")
	case len(differ) > 0:
		return differing(own, differ)
	case known == 0:
		return skipped(name, "no other member was reached")
	}
	return ok(name, "every member that answered (%d) runs %s, as this one does", known, own)
}

func differing(own string, differ []string) Check {
	return warning("versions", fmt.Sprintf("here %s; elsewhere %s", own, strings.Join(differ, ", ")),
		"agree on one version; before you change yours, see Upgrade in docs/run/install.md")
}

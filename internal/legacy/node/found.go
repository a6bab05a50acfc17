package node

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// Times of a founder in a meeting.
const (
	askSoon  = 200 * time.Millisecond // after something changed
	askLater = time.Second            // while nothing does
	askWait  = 30 * time.Second       // without an answer until it gives up

	findMeeting = time.Minute
	findAgain   = 500 * time.Millisecond // between two attempts to reach the meeting
	farewell    = 2 * time.Second        // for the last word
)

// Errors of foundings.
var (
	ErrNoMeeting = errors.New("no founder with this code was found")
	ErrSilent    = errors.New("the founder that started no longer answers")
)

// Invitation is what the founder that starts a meeting reads out.
type Invitation struct {
	Code    membership.Code
	Address string // host:port of that founder; empty: it is found through seeds
}

// Local reports whether only machines in the founder's own network can use the address.
func (i Invitation) Local() bool {
	a, err := i.multiaddr()
	return err == nil && !manet.IsPublicAddr(a)
}

// String returns CODE, CODE@HOST, or CODE@HOST:PORT if the port is not the default one.
func (i Invitation) String() string {
	host, port, err := net.SplitHostPort(i.Address)
	switch {
	case err != nil:
		return i.Code.String()
	case port == strconv.Itoa(DefaultPort):
		return i.Code.String() + "@" + host
	}
	return i.Code.String() + "@" + i.Address
}

// ParseInvitation reads what String returns, as people write it.
func ParseInvitation(text string) (Invitation, error) {
	before, host, direct := strings.Cut(strings.TrimSpace(text), "@")
	code, err := membership.ParseCode(before)
	if err != nil || !direct {
		return Invitation{Code: code}, err
	}
	host = strings.TrimSpace(host)
	address := host
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(DefaultPort))
	}
	i := Invitation{Code: code, Address: address}
	if _, err := i.multiaddr(); err != nil {
		return Invitation{}, fmt.Errorf("%q is not a host, or a host and port", host)
	}
	return i, nil
}

func (i Invitation) multiaddr() (multiaddr.Multiaddr, error) {
	host, port, err := net.SplitHostPort(i.Address)
	if err != nil {
		return nil, err
	}
	kind := "dns"
	if ip, err := netip.ParseAddr(host); err == nil {
		if kind = "ip6"; ip.Is4() {
			kind = "ip4"
		}
	}
	return multiaddr.NewMultiaddr("/" + kind + "/" + host + "/tcp/" + port)
}

// Founder is a member that founds a federation together with others.
type Founder struct {
	Keys    *Keys
	Config  Config
	Version string

	// Compare shows the operator the charter and the check, and returns whether everybody sees the same.
	Compare func(ctx context.Context, charter *membership.Charter, check string) (bool, error)
	// Adopt writes the charter, once all founders have agreed.
	Adopt func(*membership.Charter) error
	// Changed is called after each answer that says something new.
	Changed func(*membership.Founder)
}

// An asker asks the meeting.
type asker func(ctx context.Context, question []byte) ([]byte, error)

// Begin starts a meeting, tells invite what to read out, and takes part until all founders have the charter. It
// returns the names of those that did not confirm that they have it: the federation is founded nevertheless.
func (o Founder) Begin(ctx context.Context, plan membership.Plan, invite func(Invitation) error) (missing []string, err error) {
	if err := o.Keys.CheckBonds(o.Config, plan.Terms != nil); err != nil {
		return nil, err
	}
	card, err := o.card()
	if err != nil {
		return nil, err
	}
	// The meeting has an identity of its own, so that the public part of the code is new and random each time.
	public, identity, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("make an identity for the meeting: %w", err)
	}
	host, self := membership.NodeIDOf([32]byte(public)), o.Keys.ID()
	code := membership.Code{Host: host.Fingerprint()}
	rand.Read(code.Password[:]) // never fails: the runtime ends the process instead
	secret := code.Secret()
	meeting, err := membership.NewMeeting(host, self, plan, secret)
	if err != nil {
		return nil, err
	}
	h, err := o.listen(ctx, identity, true, "")
	if err != nil {
		return nil, err
	}
	defer h.Close()
	var mu sync.Mutex
	var others atomic.Bool
	begin := time.Now()
	answer := func(from protocols.NodeID, question []byte) []byte {
		mu.Lock()
		defer mu.Unlock()
		out := meeting.Answer(protocols.Time(time.Since(begin).Milliseconds()), from, question)
		if out != nil && from != self {
			others.Store(true)
			h.Admit(from) // it knows the code
		}
		return out
	}
	h.AnswerStrangers(p2p.FoundProtocol, func(_ context.Context, from protocols.NodeID, question []byte) []byte { return answer(from, question) })
	to := Invitation{code, ""}
	if address, public := dialable(card.Addrs); public || len(o.Config.Seeds) == 0 {
		to.Address = address
	}
	if err := invite(to); err != nil {
		return nil, err
	}
	founder := membership.NewFounder(self, host, secret, randomAux)
	ask := func(_ context.Context, question []byte) ([]byte, error) { return answer(self, question), nil }
	if err := o.takePart(ctx, founder, ask); err != nil {
		if others.Load() { // they ask why
			repeat.Pause(context.WithoutCancel(ctx), farewell)
		}
		return nil, err
	}
	for last := time.Now(); founder.Stage() < membership.Adopted && time.Since(last) < askWait && repeat.Pause(ctx, askSoon); {
		if err := founder.Take(answer(self, founder.Question())); err != nil {
			return nil, err
		}
	}
	_, missing = founder.Waiting()
	return missing, nil
}

// Enter finds the meeting of an invitation, and takes part in it until this member has the charter.
func (o Founder) Enter(ctx context.Context, to Invitation) error {
	secret := to.Code.Secret()
	h, err := o.listen(ctx, o.Keys.Identity, false, to.Address)
	if err != nil {
		return err
	}
	defer h.Close()
	founder, ask, err := o.find(ctx, h, to, secret)
	if err != nil {
		return err
	}
	return o.takePart(ctx, founder, ask)
}

// takePart asks until this member has the charter.
func (o Founder) takePart(ctx context.Context, f *membership.Founder, ask asker) (err error) {
	defer func() {
		if err != nil && f.Leave() { // so that nobody waits for us
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
			defer cancel()
			_, _ = ask(last, f.Question())
		}
	}()
	news, wait, heard := "", askSoon, time.Now()
	for {
		answer, err := ask(ctx, f.Question())
		if err == nil {
			err = f.Take(answer)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, membership.ErrMeeting):
			return err
		case err != nil && time.Since(heard) > askWait:
			return fmt.Errorf("%w: %w", ErrSilent, err)
		case err == nil:
			if err := o.next(ctx, f); err != nil {
				return err
			}
			heard = time.Now()
		}
		if f.Step() >= membership.Adopted {
			break
		}
		wait = min(2*wait, askLater)
		if now := fmt.Sprint(f.Waiting()); now != news {
			news, wait = now, askSoon
			o.Changed(f)
		}
		if !repeat.Pause(ctx, wait) {
			return ctx.Err()
		}
	}
	for range 3 { // the last word may be lost
		if _, err := ask(ctx, f.Question()); err == nil {
			break
		}
		repeat.Pause(ctx, askSoon)
	}
	if f.Step() == membership.Declined {
		return fmt.Errorf("%w: %w", membership.ErrMeeting, membership.ErrDeclined)
	}
	return nil
}

// next does what the founder has to do after an answer.
func (o Founder) next(ctx context.Context, f *membership.Founder) error {
	switch charter, check := f.Charter(); {
	case f.Step() == membership.Looking:
		if err := cmp.Or(o.Config.CheckNetwork(f.About().Network), o.Keys.CheckBonds(o.Config, f.About().Bonds)); err != nil {
			return err
		}
		card, err := o.card()
		if err != nil {
			return err
		}
		f.Enter(card)
	case charter == nil:
	case f.Step() == membership.Opened:
		same, err := o.Compare(ctx, charter, check)
		if err != nil {
			return err
		}
		if f.Agree(); !same {
			f.Decline()
		}
	case f.Step() == membership.Agreed && f.Stage() >= membership.Agreed:
		if err := o.Adopt(charter); err != nil {
			return err
		}
		f.Adopt()
	}
	return nil
}

// find returns a founder that has its first answer. It tries again for findMeeting, because the host of the meeting
// closes connections that have not shown the code when strangers crowd it.
func (o Founder) find(
	ctx context.Context, h *p2p.Host, to Invitation, secret membership.Secret,
) (*membership.Founder, asker, error) {
	if to.Address == "" && len(o.Config.Seeds) == 0 {
		err := fmt.Errorf("%w: the code comes without an address, and this member has no seeds", ErrNoMeeting)
		return nil, nil, hint.Add(err, "enter CODE@HOST with the address of the founder that started, or give --seed")
	}
	search, cancel := context.WithTimeout(ctx, findMeeting)
	defer cancel()
	var last error // of the last attempt that the timeout did not cut short
	for {
		f, ask, err := o.try(search, h, to, secret)
		if err == nil || errors.Is(err, membership.ErrMeeting) {
			return f, ask, err
		}
		if last == nil || search.Err() == nil {
			last = err
		}
		if to.Address != "" && isWrongAddress(err) || !repeat.Pause(search, findAgain) {
			break
		}
	}
	if ctx.Err() != nil {
		return nil, nil, ctx.Err()
	}
	if unreached := noSeed(h); to.Address == "" && unreached != nil {
		return nil, nil, hint.Add(unreached,
			"try other seeds, or enter CODE@HOST with the address of the founder that started")
	}
	// Only the text: a dial that timed out is not the timeout of the founding.
	return nil, nil, fmt.Errorf("%w: %s", ErrNoMeeting, last.Error())
}

// isWrongAddress reports whether an error shows that the meeting is not at the address that was dialed.
func isWrongAddress(err error) bool {
	return errors.Is(err, p2p.ErrFingerprint) || errors.Is(err, p2p.ErrAddress) || errors.Is(err, syscall.ECONNREFUSED)
}

// try connects to the host of the meeting and asks the first question. Only a peer with the fingerprint of the code is
// asked, so nobody else gets a message against which to test guesses of the password.
func (o Founder) try(
	ctx context.Context, h *p2p.Host, to Invitation, secret membership.Secret,
) (*membership.Founder, asker, error) {
	id, addrs, err := locate(ctx, h, to)
	if err != nil {
		return nil, nil, err
	}
	f := membership.NewFounder(o.Keys.ID(), id, secret, randomAux)
	ask := func(ctx context.Context, question []byte) ([]byte, error) {
		return h.Ask(ctx, id, addrs, p2p.FoundProtocol, question)
	}
	answer, err := ask(ctx, f.Question())
	if errors.Is(err, p2p.ErrNoAnswer) {
		return nil, nil, errors.New("the founder that started does not accept the code")
	}
	if err != nil {
		return nil, nil, err
	}
	return f, ask, f.Take(answer)
}

// locate connects to the host of the meeting, at the address of the invitation or through the seeds.
func locate(ctx context.Context, h *p2p.Host, to Invitation) (protocols.NodeID, []multiaddr.Multiaddr, error) {
	if to.Address == "" {
		return h.Locate(ctx, to.Code.Host)
	}
	addr, err := to.multiaddr()
	if err != nil {
		return "", nil, fmt.Errorf("%w: %w", p2p.ErrAddress, err)
	}
	id, err := h.LocateAt(ctx, to.Code.Host, addr)
	return id, []multiaddr.Multiaddr{addr}, err
}

// listen starts a node with an Ed25519 key: one that hosts a meeting, or one that dials the host, perhaps at the
// address to.
func (o Founder) listen(ctx context.Context, key []byte, hosts bool, to string) (*p2p.Host, error) {
	identity, err := crypto.UnmarshalEd25519PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("load identity: %w", err)
	}
	cfg := p2p.Config{Identity: identity, Agent: "frostfed/" + o.Version, Announce: o.Config.Announce,
		Seeds: o.Config.Seeds, Lobby: true, Findable: hosts,
		Capacity: membership.MaxFounders, AllowPrivate: o.Config.LAN, Reachability: p2p.Reachability(o.Config.Reachability),
		QUIC: o.Config.QUIC, PortMapping: o.Config.PortMapping, NoRelay: true}
	for _, a := range slices.Concat(o.Config.Listen, o.Config.Seeds) {
		ip, ok := hostIP(a)
		cfg.AllowLoopback = cfg.AllowLoopback || ok && ip.Unmap().IsLoopback()
		cfg.AllowPrivate = cfg.AllowPrivate || ok && ip.Unmap().IsPrivate()
	}
	cfg.AllowPrivate = cfg.AllowPrivate || to != "" // the operator names it
	if cfg.Listen, err = listenable(o.Config.Listen, slog.New(slog.DiscardHandler)); err != nil {
		return nil, err
	}
	return p2p.New(ctx, cfg)
}

// card is the member's card. Where the configuration names no address that others can dial, it has those of this
// machine: members of a new federation know no seeds.
func (o Founder) card() (*membership.Card, error) {
	card, err := Card(o.Keys, o.Config, time.Now())
	if err != nil || len(card.Addrs) > 0 {
		return card, err
	}
	cfg := o.Config
	if cfg.Announce, err = machineAddrs(cfg.Listen); err != nil {
		return nil, err
	}
	return Card(o.Keys, cfg, time.Now())
}

// machineAddrs are the addresses of this machine at which it listens: first the one from which its packets leave, then
// public ones. Those that mean another machine elsewhere are left out, unless there are no others.
func machineAddrs(listen []string) ([]string, error) {
	interfaces, err := manet.InterfaceMultiaddrs()
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var first netip.Addr
	if c, err := net.Dial("udp4", "192.0.2.1:9"); err == nil { // sends nothing
		first = c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		c.Close()
	}
	rank := func(addr string) int {
		ip, _ := hostIP(addr)
		ip = ip.Unmap()
		switch {
		case ip == first:
			return 0
		case ip.IsLoopback() || ip.IsLinkLocalUnicast():
			return 3
		case ip.IsPrivate():
			return 2
		}
		return 1
	}
	var out []string
	for _, a := range parseAddrs(listen) {
		resolved, err := manet.ResolveUnspecifiedAddress(a, interfaces)
		if err != nil || strings.HasSuffix(a.String(), "/tcp/0") {
			continue // no address of this family, or nobody knows the port
		}
		for _, r := range resolved {
			out = append(out, r.String())
		}
	}
	slices.SortStableFunc(out, func(a, b string) int { return rank(a) - rank(b) })
	if far := slices.IndexFunc(out, func(a string) bool { return rank(a) == 3 }); far > 0 {
		out = out[:far]
	}
	return out, nil
}

// dialable returns the first address over TCP as host:port, or "", and whether everybody can dial it.
func dialable(addrs []string) (address string, public bool) {
	for _, a := range parseAddrs(addrs) {
		if network, address, err := manet.DialArgs(a); err == nil && strings.HasPrefix(network, "tcp") {
			return address, manet.IsPublicAddr(a)
		}
	}
	return "", false
}

// parseAddrs leaves out what is no multiaddr.
func parseAddrs(texts []string) (out []multiaddr.Multiaddr) {
	for _, text := range texts {
		if a, err := multiaddr.NewMultiaddr(text); err == nil {
			out = append(out, a)
		}
	}
	return out
}

// CheckNetwork refuses a federation on another network than the member's.
func (c Config) CheckNetwork(network string) error {
	if c.Network == network {
		return nil
	}
	return hint.Add(fmt.Errorf("the charter is for %s, and this member is configured for %s", network, c.Network),
		"make the charter with --network %s, or a member for %s: frostfed init --dir NEW --name %s --network %s", c.Network, network, c.Name, network)
}

// CheckBonds refuses a federation with bonds if the member's host keys cannot be destroyed.
func (k *Keys) CheckBonds(cfg Config, bonds bool) error {
	if !bonds || k.Hosts != nil {
		return nil
	}
	return hint.Add(errors.New("the members of this charter lock bonds and change, and the host key of this one follows from its seed"),
		"make a member whose past keys can be destroyed: frostfed init --bonds --dir NEW --name %s --network %s", cfg.Name, cfg.Network)
}

package setup

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/release"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/protocols/setupcode"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	pollInterval  = 300 * time.Millisecond // delay between queries to the session
	answerTimeout = 30 * time.Second       // how long a founder waits for an answer before giving up
	searchTimeout = time.Minute            // how long to look for a code's session
	finalTimeout  = 2 * time.Second        // timeout for the last query and its answer
	finalAttempts = 3                      // number of attempts to send that query
)

// ErrSessionUnreachable means that the founder hosting the setup session can't be reached.
var ErrSessionUnreachable = errors.New("cannot reach the founder hosting the setup session")

// errOtherRelease means that the session is reachable but doesn't support this version of [p2p.SetupProtocol].
var errOtherRelease = hint.Add(
	fmt.Errorf("%w: the founder hosting the setup session is running a release other than %s",
		replica.ErrVersion, release.Version),
	"all founders must install the same release; compare the output of 'frostfed version'")

// A Founder creates a federation with other founders who know the same setup code. It exchanges the messages of package
// setupcode over a temporary libp2p host that only exists during setup.
//
// One founder calls Start, which hosts a setup session and displays its code. The others call Enter with that code.
// Each founder then polls the session: it submits its card, receives the charter, has its operator compare the
// verification code with the others, and stores the charter once everyone agrees.
type Founder struct {
	member.Config

	// Confirm shows the charter and verification code to the operator, and reports whether all founders see the same
	// ones.
	Confirm func(ctx context.Context, charter *membership.Charter, verificationCode string) (bool, error)

	// Arrived, if non-nil, is called when the number of founders in the session changes.
	Arrived func(present, founders int)
}

// Values for the isStarter argument.
const (
	asStarter = true  // the founder hosting the session
	asDialer  = false // a founder dialing the session
)

// A queryFunc sends one query to the session and returns the answer.
type queryFunc func(ctx context.Context, query []byte) ([]byte, error)

// Start hosts a setup session for the given number of founders, and calls show with the code the others need. It
// returns once all founders have stored the charter, or at most 30 seconds after this founder stores it.
func (f Founder) Start(ctx context.Context, name, network string, founders int, show func(code string)) error {
	keys, card, err := f.prepare()
	if err != nil {
		return err
	}

	// Give the session its own identity, so the public part of the code is fresh and random each time.
	public, identity, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	hostID := protocols.IDOf(public)
	self := protocols.IDOf(keys.Identity.Public().(ed25519.PublicKey))
	password := make([]byte, setupcode.PasswordSize)
	rand.Read(password)
	code := setupCode{Code: setupcode.Code{Host: hostID.Fingerprint(), Password: string(password)}}
	secret := code.Secret()

	plan, err := newPlan(ctx, f.Config, name, network, founders)
	if err != nil {
		return err
	}
	if err := checkPlan(ctx, f.Config, plan, card); err != nil { // fail before handing out the code
		return err
	}
	session, err := setupcode.NewSession(hostID, self, plan, secret)
	if err != nil {
		return err
	}

	host, err := f.listen(ctx, identity, asStarter)
	if err != nil {
		return err
	}
	defer func() { _ = host.Close() }() // a close error doesn't affect the result
	answer := serveSession(host, session)
	if code.scheme, code.address, err = f.addressOf(host); err != nil {
		return err
	}
	if code.address == "" {
		if err := awaitDHT(ctx, host); err != nil {
			return err
		}
	}
	show(code.String())

	founder := setupcode.NewFounder(self, hostID, secret, random)
	ask := func(ctx context.Context, query []byte) ([]byte, error) { return answer(ctx, self, query), nil }
	if err := f.participate(ctx, founder, card, ask); err != nil {
		repeat.Pause(context.WithoutCancel(ctx), 3*pollInterval) // let the other founders learn why setup ended
		return err
	}

	// The federation now exists. Keep the session open for founders who don't know that yet.
	lingerCtx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	for founder.Stage() < setupcode.Adopted && repeat.Pause(lingerCtx, pollInterval) {
		reply := answer(ctx, self, founder.Query())
		if err := founder.Handle(reply); err != nil {
			break
		}
	}
	return nil
}

// serveSession starts answering peers' queries to the session, and returns the handler.
func serveSession(host *p2p.Host, session *setupcode.Session) p2p.Answer {
	var mu sync.Mutex
	start := time.Now()
	answer := func(_ context.Context, from protocols.NodeID, query []byte) []byte {
		mu.Lock()
		defer mu.Unlock()
		reply := session.Answer(protocols.Time(time.Since(start).Milliseconds()), from, query)
		if reply != nil {
			host.Admit(from) // the peer knows the code
		}
		return reply
	}
	host.HandleQueries(p2p.SetupProtocol, answer)
	return answer
}

// awaitDHT waits until the host can use the DHT, or returns an error explaining why it can't.
func awaitDHT(ctx context.Context, host *p2p.Host) error {
	waitCtx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	err := host.AwaitDHT(waitCtx)
	return cmp.Or(ctx.Err(), err)
}

// addressOf returns the address where other founders can reach the session, or "" if they must use the DHT. On the
// public network they always use the DHT, because even a public address may be behind a firewall.
func (f Founder) addressOf(host *p2p.Host) (scheme, address string, err error) {
	if f.Network.Proxy.IsSet() || f.Network.PublicNetwork {
		return "", "", nil
	}

	listening, err := peering.ParseAddrs(host.Addrs())
	if err != nil {
		return "", "", err
	}
	for i, a := range listening {
		listening[i], _ = peer.SplitAddr(a)
	}
	if listening, err = peering.MachineAddrs(listening); err != nil {
		return "", "", err
	}
	announced, err := peering.ParseAddrs(f.sessionNetwork(asStarter).Announce)

	// Founders on the same private network can dial a private address, so they don't need a seed node.
	needsSeeds := len(f.Network.Seeds) > 0 && !f.Network.LAN
	scheme, address = sessionAddress(slices.Concat(announced, f.addrsTowardSeeds(listening), listening), needsSeeds)
	return scheme, address, err
}

// addrsTowardSeeds returns the local addresses this machine uses to reach seed nodes on a private network. The other
// founders can reach those nodes too, so that network (such as a VPN) is the one they share, rather than the one on the
// default route.
func (f Founder) addrsTowardSeeds(own []ma.Multiaddr) []ma.Multiaddr {
	seeds, _ := peering.ParseAddrs(f.Network.Seeds) // The session's host already validated them.
	var facing []ma.Multiaddr
	for _, seed := range seeds {
		seedIP, err := manet.ToIP(seed)
		if err != nil || !manet.IsPrivateAddr(seed) {
			continue
		}

		source := peering.SourceFor(seedIP)
		for _, a := range own {
			if ip, err := manet.ToIP(a); err == nil && ip.Equal(source) {
				facing = append(facing, a)
			}
		}
	}
	return facing
}

// Enter finds the setup session for a code and participates until this founder has stored the charter.
func (f Founder) Enter(ctx context.Context, text string) error {
	code, err := parseSetupCode(text)
	if err != nil {
		return err
	}
	if code.address == "" && len(f.Network.Seeds) == 0 && !f.Network.PublicNetwork {
		return fmt.Errorf("%w: %w", ErrSessionUnreachable, ErrNoAddressOrDHT)
	}
	keys, card, err := f.prepare()
	if err != nil {
		return err
	}

	if code.address != "" {
		// The operator supplied the address, so it may be private, and we don't need a lookup through third parties.
		f.Network.LAN = true
		f.Network.PublicNetwork = false
	}
	host, err := f.listen(ctx, keys.Identity, asDialer)
	if err != nil {
		return err
	}
	defer func() { _ = host.Close() }() // a close error doesn't affect the result

	if code.address == "" {
		if err := awaitDHT(ctx, host); err != nil {
			return fmt.Errorf("%w: %w", ErrSessionUnreachable, err)
		}
	}

	// Retry on failure. If unknown peers open too many connections, the session drops the ones that haven't proved they
	// know the code.
	secret := code.Secret()
	searchCtx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	for {
		founder, ask, err := dialSession(searchCtx, host, code, secret)
		switch {
		case err == nil:
			return f.participate(ctx, founder, card, ask)
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, setupcode.ErrEnded):
			return err
		case errors.Is(err, p2p.ErrUnsupported):
			return errOtherRelease
		}

		isPermanentErr := code.address != "" && isWrongAddress(err)
		if isPermanentErr || !repeat.Pause(searchCtx, pollInterval) {
			// Don't wrap err: a dial timeout must not look like the caller's own timeout.
			return fmt.Errorf("%w: %s", ErrSessionUnreachable, err.Error())
		}
	}
}

// dialSession connects to the session and sends the first query. The query only goes to the peer matching the code's
// fingerprint, so other peers don't get a message they could use to test password guesses.
func dialSession(
	ctx context.Context, host *p2p.Host, code setupCode, secret setupcode.Secret,
) (*setupcode.Founder, queryFunc, error) {
	id, addrs, err := locate(ctx, host, code)
	if err != nil {
		return nil, nil, err
	}

	founder := setupcode.NewFounder(host.ID(), id, secret, random)
	ask := func(ctx context.Context, query []byte) ([]byte, error) {
		return host.Ask(ctx, id, addrs, p2p.SetupProtocol, query)
	}
	answer, err := ask(ctx, founder.Query())
	if errors.Is(err, p2p.ErrNoAnswer) {
		return nil, nil, setupcode.ErrAnswer
	}
	if err != nil {
		return nil, nil, err
	}
	return founder, ask, founder.Handle(answer)
}

func locate(ctx context.Context, host *p2p.Host, code setupCode) (protocols.NodeID, []ma.Multiaddr, error) {
	if code.address == "" {
		return host.Locate(ctx, code.Host)
	}
	addr, err := code.multiaddr()
	if err != nil {
		return "", nil, err
	}
	id, err := host.LocateAt(ctx, code.Host, addr)
	return id, []ma.Multiaddr{addr}, err
}

// isWrongAddress reports whether err shows that the session can't be reached at the dialed address.
func isWrongAddress(err error) bool {
	return errors.Is(err, p2p.ErrFingerprint) || errors.Is(err, p2p.ErrAddress) ||
		errno.IsNobodyListening(err) || errno.IsNoRoute(err)
}

// participate polls the session until this founder has stored the charter, then reports the outcome to the session.
func (f Founder) participate(
	ctx context.Context, founder *setupcode.Founder, card *membership.Card, ask queryFunc,
) error {
	err := f.poll(ctx, founder, card, ask)

	mustReport := true
	if err != nil {
		mustReport = founder.Leave()
	}
	if mustReport {
		reportCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalTimeout)
		defer cancel()
		for range finalAttempts {
			if _, err := ask(reportCtx, founder.Query()); err == nil {
				break
			}
		}
	}

	if founder.Step() == setupcode.Declined {
		return fmt.Errorf("%w: %w", setupcode.ErrEnded, setupcode.ErrDeclined)
	}
	return err
}

// poll repeatedly queries the session and advances this founder until it has stored the charter.
func (f Founder) poll(ctx context.Context, founder *setupcode.Founder, card *membership.Card, ask queryFunc) error {
	var present int
	lastAnswer := time.Now()
	for founder.Step() < setupcode.Adopted {
		step := founder.Step()
		answer, err := ask(ctx, founder.Query())
		if err == nil {
			err = founder.Handle(answer)
		}

		switch {
		case errors.Is(err, setupcode.ErrEnded):
			return err
		case err == nil:
			if err := f.takeStep(ctx, founder, card); err != nil {
				return err
			}
			lastAnswer = time.Now()

			isGathering := founder.Step() == setupcode.Entered && founder.Stage() == setupcode.Looking
			count, _ := founder.Waiting()
			hasChanged := count > 0 && count != present
			if isGathering && hasChanged && f.Arrived != nil {
				present = count
				f.Arrived(present, founder.Plan().Founders)
			}
		case time.Since(lastAnswer) > answerTimeout:
			return fmt.Errorf("%w: %s", ErrSessionUnreachable, err.Error())
		}

		if founder.Step() == step && !repeat.Pause(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// takeStep performs the next step after an answer, if that step involves the operator or the disk.
func (f Founder) takeStep(ctx context.Context, founder *setupcode.Founder, card *membership.Card) error {
	charter, verificationCode := founder.Charter()
	switch {
	case founder.Step() == setupcode.Looking:
		if err := checkPlan(ctx, f.Config, founder.Plan(), card); err != nil {
			return err
		}
		founder.Enter(card)
	case charter == nil:
		// All later steps need the charter.
	case founder.Step() == setupcode.Revealed:
		if err := checkAddresses(f.Config, charter.Founders); err != nil {
			return err
		}
		same, err := f.Confirm(ctx, charter, verificationCode)
		if err != nil {
			return err
		}
		if same {
			founder.Agree()
		} else {
			founder.Decline()
		}
	case founder.Step() == setupcode.Agreed && founder.Stage() >= setupcode.Agreed:
		if err := f.Dir.AdoptCharter(charter); err != nil {
			return err
		}
		founder.Adopt()
	}
	return nil
}

// sessionNetwork returns the network settings for the temporary setup host. We can't use the application's host,
// because setup needs a lobby, and the starter's host also needs its own identity.
func (f Founder) sessionNetwork(isStarter bool) peering.Network {
	n := f.Network
	if n.Host != nil {
		n.Host = nil
		n.Announce = nil
		n.Listen = []string{}
		if isStarter {
			n.Listen = []string{"/ip4/0.0.0.0/tcp/0"}
		}
	}
	return n
}

func (f Founder) listen(ctx context.Context, identity []byte, isStarter bool) (*p2p.Host, error) {
	cfg, err := f.sessionNetwork(isStarter).HostConfig(identity)
	if err != nil {
		return nil, err
	}

	cfg.Lobby = true
	cfg.Findable = isStarter
	cfg.NoRelay = true
	cfg.Capacity = setupcode.MaxFounders
	return p2p.New(ctx, cfg)
}

// prepare returns this founder's keys and card. It fails if the member already belongs to a federation.
func (f Founder) prepare() (*memberkey.Keys, *membership.Card, error) {
	if _, err := f.Dir.HasCharter(nil); err != nil {
		return nil, nil, err
	}
	card, err := f.Dir.Card()
	if err != nil {
		return nil, nil, err
	}
	if f.Network.Proxy.IsSet() && len(card.Addrs) > 0 {
		return nil, nil, hint.Add(fmt.Errorf("%w: this node's card lists addresses", p2p.ErrProxy),
			"initialize a new node with the proxy already configured")
	}

	keys, err := f.Dir.Unlock(f.Passphrase)
	return keys, card, err
}

func random() [32]byte {
	var out [32]byte
	rand.Read(out[:])
	return out
}

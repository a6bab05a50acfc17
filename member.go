package frostfed

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/access"
	"github.com/frostfed/frostfed/internal/api"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/metrics"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A Member is a running member of a federation. It is safe for concurrent use.
type Member struct {
	node    *node.Node
	api     *api.Server
	access  *access.Server
	metrics *metrics.Monitor // nil without APIConfig.Metrics
}

// Open starts the member in cfg.Dir, which [Found] or [Join] has prepared. It returns once the member listens, without
// waiting for other members. ctx limits only the start: the member runs until [Member.Close].
func Open(ctx context.Context, cfg Config) (*Member, error) {
	if err := cfg.access().Check(); err != nil {
		return nil, hint.Inline(err)
	}
	nodeConfig := cfg.node()
	var registry *prometheus.Registry
	if cfg.API.Metrics != "" {
		registry = prometheus.NewRegistry()
		nodeConfig.Metrics = registry
	}
	n, err := node.Open(ctx, nodeConfig)
	if err != nil {
		return nil, hint.Inline(err)
	}
	m := &Member{node: n}
	if err := m.serve(cfg, registry); err != nil {
		return nil, errors.Join(hint.Inline(err), m.Close())
	}
	return m, nil
}

// Close stops the member and releases its data folder. Calls that are waiting return [ErrClosed]. Close does not wait
// for validators. It may be called more than once.
func (m *Member) Close() error {
	err := m.access.Close() // first, so that the socket is gone before another process can take the folder
	if m.metrics != nil {
		m.metrics.Close()
	}
	return errors.Join(err, m.node.Close())
}

// Client returns the member's RPC client, which works inside this process and needs no socket. It has all that the
// methods of Member leave out: the proposals of other members, votes, lists, health and limits. docs/library/api.md is
// its reference, and package api/client explains its errors.
func (m *Member) Client() frostfedv1connect.MemberServiceClient { return m.api.Client() }

// Done is closed when the member has stopped, by Close or by itself. The caller must still call Close.
func (m *Member) Done() <-chan struct{} { return m.node.Done() }

// Err returns nil while the member runs. Afterwards it wraps [ErrClosed], [ErrDisk], [ErrCloned] or [ErrHalted].
func (m *Member) Err() error { return m.node.Err() }

// Addrs returns the multiaddrs at which the member listens, for use as [Config.Seeds].
func (m *Member) Addrs() []string { return m.node.Host.Addrs() }

// Key returns the key with a name. If there is none, it approves making the key, and waits until t members have
// approved and all members have generated it. That needs every member to be online.
//
// A name has 1 to 64 lower-case letters, digits and the characters "._-/". The suite of a new key is [Bitcoin] unless
// [WithSuite] says otherwise. A federation holds up to 64 such keys.
func (m *Member) Key(ctx context.Context, name string, opts ...KeyOption) (*Key, error) {
	var suite *keys.Suite
	for _, opt := range opts {
		suite = new(keys.Suite(opt.suite))
	}
	key, err := m.node.Key(ctx, name, suite)
	if err != nil {
		return nil, err
	}
	return &Key{member: m, key: key}, nil
}

// A KeyOption changes what [Member.Key] asks for.
type KeyOption struct{ suite Suite }

// WithSuite sets the suite of a new key. If a key with that name has another suite, the error wraps [ErrSuite].
func WithSuite(suite Suite) KeyOption { return KeyOption{suite} }

// Keys returns the keys that can sign, oldest first.
func (m *Member) Keys(ctx context.Context) ([]*Key, error) {
	all, err := m.node.Keys(ctx)
	var list []*Key
	for _, key := range all {
		if key.Kind == keys.Signer && key.Usable {
			list = append(list, &Key{member: m, key: key})
		}
	}
	return list, err
}

// Retire approves that the federation stops using a key, and waits for the decision. Later committees do not inherit
// the key, so move its funds first. The name becomes free.
func (m *Member) Retire(ctx context.Context, key *Key) error { return m.node.Retire(ctx, key.key) }

// RetireTreasury is [Member.Retire] for the treasury key of the past committee with a number. Every committee makes
// such a key for the federation's own funds, and each of them makes later changes of members a little slower. A
// federation that only uses [Member.Key] loses nothing by retiring them. In a federation that holds bitcoin, later
// payments to that committee's addresses are no longer noticed.
//
// The error wraps [ErrUnknownKey] unless the number is at least 1 and below [Status.Committee].
func (m *Member) RetireTreasury(ctx context.Context, committee uint32) error {
	return m.node.RetireTreasury(ctx, committee)
}

// Invite returns an invitation for a new member; see [Join].
func (m *Member) Invite(ctx context.Context) (Invitation, error) {
	invitation, err := m.node.Invite(ctx)
	if err != nil {
		return "", err
	}
	return Invitation(invitation.String()), nil
}

// Admit approves the owner of a card as a new member, and waits for the decision. The newcomer is then an applicant.
// It becomes a member as soon as it and all staying members have been online together. With bonds, see
// [WithDeposit].
func (m *Member) Admit(ctx context.Context, card Card, opts ...AdmitOption) error {
	return m.admit(ctx, card, "", opts)
}

// Replace is [Member.Admit] for a newcomer that takes the place of the member with a name. That member stays until the
// newcomer enters, but need not be online. Let a replacement complete before you approve the next: a change has room
// for few newcomers, and needs every member whose replacement is left waiting.
func (m *Member) Replace(ctx context.Context, name string, card Card, opts ...AdmitOption) error {
	if name == "" {
		return ErrUnknownMember
	}
	return m.admit(ctx, card, name, opts)
}

func (m *Member) admit(ctx context.Context, card Card, replaces string, opts []AdmitOption) error {
	parsed, err := membership.ParseCard(string(card))
	if err != nil {
		return err
	}
	if len(opts) > 0 {
		return m.node.Bonds().AdmitWithDeposit(ctx, parsed, replaces, opts[len(opts)-1].deposit)
	}
	return m.node.Admit(ctx, parsed, replaces)
}

// Remove approves the removal of the member or applicant with a name, and waits for the decision. The member goes as
// soon as all staying members have been online together. At least two members must remain.
func (m *Member) Remove(ctx context.Context, name string) error { return m.node.Remove(ctx, name) }

// Leave announces that this member leaves, which needs no approval and cannot be undone. It returns when the log holds
// the announcement. The member stays for as long as fewer than four other members would remain. Keep it running until
// its role is [RoleDeparted].
func (m *Member) Leave(ctx context.Context) error { return m.node.Leave(ctx) }

// Rotate approves replacing the given committee by a new committee of the same members, and waits for the decision.
// They get new shares of all keys, which cannot be combined with the old shares. A stolen seed also gives the new
// shares, so replace such a member instead.
//
// The number comes from [Status.Committee]. Rotate does nothing if that committee has ended or is being replaced.
func (m *Member) Rotate(ctx context.Context, committee uint32) error {
	return m.node.Rotate(ctx, committee)
}

// Vouch ends the abstention of a member that was restored or has seen votes of a copy of itself; see [Status.Waits].
// Call it only if the log cannot go on without this member, and you are sure that no copy of the member runs. The
// member may contradict a vote that it has forgotten, and so counts as one of the f faulty members.
func (m *Member) Vouch(ctx context.Context) error { return m.node.Vouch(ctx) }

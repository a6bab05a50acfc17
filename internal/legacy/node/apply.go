package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/repeat"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// JoinState is what an applicant keeps in its data folder: the epoch that it applies to,
// as it verified it, and its application.
type JoinState struct {
	Epoch       uint32 `json:"epoch"`
	TxID        string `json:"txid"` // of the transition that began it
	PotSat      int64  `json:"potSat"`
	Height      uint32 `json:"height"`
	ValueSat    int64  `json:"valueSat"` // of the bond to be
	Refund      []byte `json:"refund"`   // scriptPubKey
	Application []byte `json:"application,omitempty"`
}

const (
	joinFile    = "join.json"
	maxJoinFile = 64 << 10
)

// ErrNoJoin means that this folder applies nowhere.
var ErrNoJoin = errors.New("this member does not apply to a federation")

// Join reads what Apply wrote.
func (d Dir) Join() (*JoinState, error) {
	text, err := durable.Read(filepath.Join(string(d), joinFile), maxJoinFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoJoin
	}
	if err != nil {
		return nil, fmt.Errorf("read application: %w", err)
	}
	j := new(JoinState)
	if err := json.Unmarshal(text, j); err != nil {
		return nil, fmt.Errorf("read application: %w", err)
	}
	return j, nil
}

// Apply makes the application of a member to an epoch, and keeps it for Start. The deposit holds the value of the bond,
// and the entry fee. refund is a scriptPubKey.
func (d Dir) Apply(keys *Keys, card *membership.Card, to *epoch.Confirmed, deposit wire.OutPoint, value bitcoin.Sat, refund []byte) error {
	a, err := membership.NewApplication(to.Hash(), membership.Application{Card: card, Refund: refund, Deposit: deposit, Value: value}, &keys.Bond, randomAux())
	if err != nil {
		return err
	}
	return d.saveJoin(&JoinState{Epoch: to.Number, TxID: to.TxID.String(), PotSat: int64(to.Pot), Height: uint32(to.Height), ValueSat: int64(value),
		Refund: refund, Application: a.Bytes()})
}

// saveJoin replaces the file as a whole.
func (d Dir) saveJoin(j *JoinState) error {
	text, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.Replace(filepath.Join(string(d), joinFile), append(text, '\n'), 0o600); err != nil {
		return fmt.Errorf("write application: %w", err)
	}
	return nil
}

// start is the epoch to begin with, whose proof is in the archive.
func (j *JoinState) start(dir archive.Dir) (*epoch.State, error) {
	p, err := dir.Proof(int(j.Epoch))
	if err != nil {
		return nil, fmt.Errorf("epoch that was applied to: %w", err)
	}
	e, err := epoch.New(*p.Descriptor)
	if err != nil {
		return nil, err
	}
	txid, err := chainhash.NewHashFromStr(j.TxID)
	if err != nil {
		return nil, fmt.Errorf("epoch that was applied to: %w", err)
	}
	return &epoch.State{Epoch: e, TxID: *txid, Pot: bitcoin.Sat(j.PotSat)}, nil
}

// How far an application is.
type Standing uint8

// The standings, in the order of their numbers on the wire.
const (
	Refused  Standing = iota + 1 // the text says why; another application may do better
	Waiting                      // it is kept, and no proposal yet
	Proposed                     // members vote
	Approved                     // by enough of them; the next transition may take it
	Admitted                     // the applicant is a member
)

func (s Standing) String() string {
	if s == 0 || s > Admitted {
		return "unknown"
	}
	return [...]string{Refused: "refused", Waiting: "waiting", Proposed: "proposed", Approved: "approved", Admitted: "admitted"}[s]
}

// Progress is what a member answers to an application:
//
//	version u8=1 | standing u8 | approvals u8 | needed u8 | epoch u32 | text u8+bytes
type Progress struct {
	Standing  Standing
	Approvals int
	Needed    int
	Epoch     uint32 // the current one
	Text      string // for people, in UTF-8
}

const maxProgressText = 200

func (p *Progress) form(c *codec.Codec) {
	c.Const(1)
	codec.Int(c, 1, &p.Standing)
	codec.Int(c, 1, &p.Approvals)
	codec.Int(c, 1, &p.Needed)
	codec.Int(c, 4, &p.Epoch)
	codec.Bytes(c, 1, &p.Text)
	c.Check(p.Standing >= Refused && p.Standing <= Admitted && len(p.Text) <= maxProgressText && utf8.ValidString(p.Text))
}

func (p Progress) encode() []byte {
	p.Text = strings.ToValidUTF8(p.Text[:min(len(p.Text), maxProgressText)], "")
	return codec.Write(p.form)
}

// decodeProgress reads what encode wrote. Errors are p2p.ErrAnswer.
func decodeProgress(raw []byte) (p Progress, _ error) {
	if !codec.Read(raw, p.form) {
		return Progress{}, p2p.ErrAnswer
	}
	return p, nil
}

// answerJoin takes an application and says what became of it.
func (n *Node) answerJoin(ctx context.Context, _ protocols.NodeID, application []byte) []byte {
	var p Progress
	err := n.Daemon.Do(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		fx, err := core.Apply(now, application)
		p = standing(core, application, err)
		return fx, nil // what is wrong with it is the answer
	})
	if err != nil {
		return nil
	}
	return p.encode()
}

func standing(core *federation.Core, application []byte, refused error) Progress {
	v, _ := core.Membership()
	p := Progress{Standing: Waiting, Epoch: v.Epoch}
	if v.State == nil {
		return Progress{Standing: Refused, Text: "the founders have not begun the first epoch"}
	}
	p.Needed = v.State.Threshold
	a, err := membership.DecodeApplication(v.State.Hash(), application)
	if err != nil {
		// It may be of an epoch that admitted its author.
		return Progress{Standing: Refused, Epoch: v.Epoch, Text: "the application is for an earlier epoch"}
	}
	if v.State.Member(a.Card.Bond) >= 0 {
		p.Standing = Admitted
		return p
	}
	for _, q := range v.Proposals {
		if q.Proposal.Kind != membership.Join || q.Proposal.Bond != a.Card.Bond {
			continue
		}
		p.Standing, p.Approvals = Proposed, len(q.Approved)
		if q.Enough {
			p.Standing = Approved
		}
		return p
	}
	p.Text = "until its deposit is deep enough, and a member's turn comes to propose it"
	if refused != nil {
		p.Standing, p.Text = Refused, refused.Error()
	}
	return p
}

// applyPeriod is how often an applicant tells the members again: they keep applications
// in memory.
const applyPeriod = 5 * time.Second

// applicant sends its application to the members until it is one of them.
type applicant struct {
	n           *Node
	application []byte
	start       *epoch.State

	mu       sync.Mutex
	progress map[protocols.NodeID]Progress
}

func (a *applicant) run(ctx context.Context) {
	var members sync.WaitGroup
	defer members.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, m := range a.start.Members { // each by itself: one that does not answer holds up no other
		members.Go(func() { a.tell(ctx, protocols.NodeID(m.Peer)) })
	}
	_ = repeat.Until(ctx, applyPeriod, func() (bool, error) { return !a.applies(ctx), nil }) // or until the node stops
}

// applies reports whether this node still waits to be admitted.
func (a *applicant) applies(ctx context.Context) bool {
	var v federation.MembershipView
	err := a.n.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { v, _ = core.Membership() })
	return err == nil && v.Role == federation.RoleApplicant
}

// tell sends the application to a member again and again, until ctx ends.
func (a *applicant) tell(ctx context.Context, id protocols.NodeID) {
	for again := true; again; again = repeat.Pause(ctx, applyPeriod) {
		raw, err := a.n.Host.Ask(ctx, id, a.n.memberAddrs(id), p2p.JoinProtocol, a.application)
		if err == nil {
			if p, err := decodeProgress(raw); err == nil {
				a.mu.Lock()
				a.progress[id] = p
				a.mu.Unlock()
			}
		}
	}
}

// JoinProgress is what members last answered to the application of this node, by member;
// nil if it sends none.
func (n *Node) JoinProgress() map[protocols.NodeID]Progress {
	if n.applicant == nil {
		return nil
	}
	n.applicant.mu.Lock()
	defer n.applicant.mu.Unlock()
	return maps.Clone(n.applicant.progress)
}

// admit is the policy of the configuration for applicants.
func (c BondConfig) admit() func(*membership.Proposal) membership.Verdict {
	if c.Admit != admitAll {
		return nil
	}
	return func(p *membership.Proposal) membership.Verdict {
		if p.Kind != membership.Join {
			return membership.Ask // a renewal costs the pot a fee
		}
		return membership.Approve
	}
}

// Values of bond.admit: who judges applicants.
const (
	admitPeople = "people"
	admitAll    = "all"
)

var admits = []string{admitPeople, admitAll}

// check names the key that is wrong and what would be right.
func (c BondConfig) check(network bitcoin.Network) error {
	var problems []error
	if c.Refund != "" {
		if _, err := bitcoin.ParseDefinedAddress(network, c.Refund); err != nil {
			problems = append(problems, fmt.Errorf("bond.refund: %w", err))
		}
	}
	if c.ValueSat < 0 || c.ValueSat > int64(bitcoin.MaxMoney) {
		problems = append(problems, fmt.Errorf("bond.value_sat: %d is no amount", c.ValueSat))
	}
	if !slices.Contains(admits, c.Admit) {
		problems = append(problems, hint.Add(fmt.Errorf("bond.admit: %q is unknown", c.Admit), "use people or all"))
	}
	return hint.Join(problems...)
}

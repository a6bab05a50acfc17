package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/protocols"
)

// verifyResult is the JSON of a federation that was followed to its newest epoch.
type verifyResult struct {
	FederationID  string         `json:"federationId"`
	Name          string         `json:"name"`
	Network       string         `json:"network"`
	Epoch         uint32         `json:"epoch"`
	Descriptor    string         `json:"descriptor"` // its hash
	TxID          string         `json:"txid"`       // of the transition that began it
	Height        uint32         `json:"height"`     // of its block
	Confirmations uint32         `json:"confirmations"`
	T             int            `json:"t"`
	N             int            `json:"n"`
	Key           string         `json:"key"` // threshold key, 33 bytes
	PotSat        int64          `json:"potSat"`
	LockedSat     int64          `json:"lockedSat"` // bonds that are there
	ExitDelay     uint16         `json:"exitDelayBlocks"`
	TipHeight     int32          `json:"tipHeight"`
	TipHash       string         `json:"tipHash"`
	Members       []verifyMember `json:"members"`
}

type verifyMember struct {
	Name     string `json:"name,omitempty"` // of a founder, from its card
	PeerID   string `json:"peerId"`
	BondKey  string `json:"bondKey"`
	OutPoint string `json:"outPoint"`
	Sat      int64  `json:"sat"`
	Locked   bool   `json:"locked"` // unspent; else its owner took it
	Since    uint32 `json:"sinceHeight"`
	ExitFrom uint32 `json:"exitFromHeight"` // first block in which the owner alone may take it
}

func (a *app) verifyCmd() *cobra.Command {
	var charter, federation string
	var seeds []string
	var flags chainFlags
	cmd := &cobra.Command{
		Use:   "verify [FOLDER] --federation ID [--seed ADDR]",
		Short: "Follow a federation's epochs from outside, without a daemon",
		Long: `Follow the epochs of a federation from its founding to now, with nothing but the
files it publishes and a Bitcoin backend: the configured one, or what the --chain
flags say; a light client will do. The files come from a folder ('frostfed epochs
--export', or copied from anybody), or from a member that is asked (--seed); else they
are those of this member's data folder.

Every transaction is built anew and every signature checked, so a file in which one
byte is changed is refused. It shows who the members are, that each of them has
locked a bond which no member but itself can take while the others are away, since
when, and that no later epoch exists. Exit code 3 means that the files are true but
old, or that the backend is not in step.

The files name the charter. Only the federation ID says whose it is: get the ID from
somebody you trust.

JSON: federationId, name, network, epoch, descriptor, txid, height, confirmations, t,
n, key, potSat, lockedSat, exitDelayBlocks, tipHeight, tipHash, members.`,
		Example: `  frostfed verify --federation 8bac54abc54dc7041ff684386e48deb62890113f728857566946fec18e6596c5 ./epochs
  frostfed verify --charter charter.toml ./epochs --chain-backend neutrino --json
  frostfed verify --charter charter.toml --seed /ip4/192.0.2.7/tcp/9470/p2p/12D3KooW...`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := a.federationPin(charter, federation)
			if err != nil {
				return err
			}
			if id == nil {
				return usage(errors.New("no federation given"), "give --federation ID or --charter FILE: anybody can found one of the same name")
			}
			if len(args) == 0 && len(seeds) == 0 {
				dir, err := a.dir()
				if err != nil {
					return err
				}
				if args = []string{dir.Epochs()}; missing(args[0]) {
					return usage(errors.New("no epoch files given"), "give a FOLDER with them, or --seed ADDR of a member to ask")
				}
			}
			source := strings.Join(args, "") // one at most
			h, err := a.verify(cmd.Context(), source, seeds, *id, flags)
			if err != nil {
				return err
			}
			if !h.Newest {
				return notReady(fmt.Errorf("%s is valid up to epoch %d, which is over", cmp.Or(source, answer), h.Last().Number),
					"get newer files, from a member or anyone else who has them")
			}
			result := describeHistory(h)
			return a.show(result, func(w io.Writer) { printHistory(w, result) })
		},
	}
	cmd.Flags().StringVar(&charter, "charter", "", "file with the charter of the federation")
	cmd.Flags().StringVar(&federation, "federation", "", "ID of the federation")
	cmd.Flags().StringArrayVar(&seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of a member to ask for the files (repeatable)")
	flags.add(cmd)
	return cmd
}

// answer is what errors call the files that seeds show.
const answer = "the answer"

// verify follows the epochs in a folder, or without one those that seeds show.
func (a *app) verify(ctx context.Context, folder string, seeds []string, id membership.FederationID, flags chainFlags) (*archive.History, error) {
	if folder == "" {
		s, err := a.askSeeds(ctx, seeds, id, "", flags)
		if err != nil {
			return nil, err
		}
		s.done()
		return s.history, nil
	}
	files, err := archive.Dir(folder).Read()
	// Before the backend is asked: another federation may be on another network.
	if err == nil && files.Charter.ID() != id {
		err = fmt.Errorf("%w, %v", archive.ErrFederation, files.Charter.ID())
	}
	if err != nil {
		return nil, badArchive(folder, err)
	}
	backend, done, err := a.charterView(ctx, files.Charter, flags)
	if err != nil {
		return nil, err
	}
	defer done()
	h, err := archive.Verify(ctx, id, files, backend)
	if err != nil {
		return nil, badArchive(folder, err)
	}
	return h, nil
}

// shown is what seeds show of a federation, and the backend that confirms it.
type shown struct {
	files   *archive.Archive
	history *archive.History
	backend chain.Backend
	done    func() // closes the backend
}

// askSeeds has seeds show a federation, which must be on that network unless it is empty.
func (a *app) askSeeds(ctx context.Context, seeds []string, id membership.FederationID, network string, flags chainFlags) (*shown, error) {
	visitor, err := node.NewVisitor(ctx, seeds, buildVersion().Version, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, badArchive(answer, err)
	}
	defer visitor.Close()
	charter, err := visitor.Charter(ctx, id)
	if err != nil {
		return nil, badArchive(answer, err)
	}
	if network != "" && charter.Network != network {
		return nil, hinted(fmt.Errorf("the federation is on %s, and this member is configured for %s", charter.Network, network),
			"make a member for %s", charter.Network)
	}
	s := new(shown)
	if s.backend, s.done, err = a.charterView(ctx, charter, flags); err != nil {
		return nil, err
	}
	if s.files, s.history, err = visitor.Fetch(ctx, charter, s.backend); err != nil {
		s.done()
		return nil, badArchive(answer, err)
	}
	return s, nil
}

// charterView is view for the network of a charter.
func (a *app) charterView(ctx context.Context, charter *membership.Charter, flags chainFlags) (chain.Backend, func(), error) {
	network, err := bitcoin.ParseNetwork(charter.Network)
	if err != nil {
		return nil, nil, err
	}
	return a.view(ctx, network, flags)
}

// badArchive tells files that are wrong from a backend that does not answer.
func badArchive(path string, err error) error {
	var notReadyErr *chain.NotReadyError
	switch {
	case errors.As(err, &notReadyErr), errors.Is(err, chain.ErrUnavailable):
		return notReady(err, "look at the Bitcoin node")
	case errors.Is(err, archive.ErrFederation):
		return hinted(fmt.Errorf("%s: %w", path, err), "ask which federation it belongs to")
	}
	return hinted(fmt.Errorf("%s: %w", path, err), "get the files again, from another member; do not trust these")
}

func describeHistory(h *archive.History) verifyResult {
	e := h.Last()
	hash := e.Hash()
	r := verifyResult{
		FederationID: h.Charter.ID().String(), Name: h.Charter.Name, Network: h.Charter.Network, Epoch: e.Number,
		Descriptor: hex.EncodeToString(hash[:]), TxID: e.TxID.String(), Height: uint32(e.Height),
		Confirmations: uint32(h.Tip.Height) - uint32(e.Height) + 1, T: e.Threshold, N: len(e.Members),
		Key: hex.EncodeToString(e.Key[:]), PotSat: int64(e.Pot), ExitDelay: e.Terms.Delay,
		TipHeight: h.Tip.Height, TipHash: h.Tip.Hash.String(),
	}
	names := make(map[[32]byte]string)
	for _, card := range h.Charter.Cards {
		names[card.Bond] = card.Name
	}
	for i, m := range e.Members {
		if h.Locked[i] {
			r.LockedSat += int64(m.Value)
		}
		r.Members = append(r.Members, verifyMember{Name: names[m.Bond], PeerID: peer.ID(m.Peer).String(),
			BondKey: hex.EncodeToString(m.Bond[:]), OutPoint: e.BondOutPoint(i).String(), Sat: int64(m.Value), Locked: h.Locked[i],
			Since: uint32(e.Since[i]), ExitFrom: uint32(e.Height) + uint32(e.Terms.Delay)})
	}
	return r
}

func printHistory(w io.Writer, r verifyResult) {
	fields(w, [][2]string{
		{"federation", r.Name + " on " + r.Network}, {"id", r.FederationID},
		{"epoch", fmt.Sprintf("%d, the newest, since block %d (%d confirmations)", r.Epoch, r.Height, r.Confirmations)},
		{"transition", r.TxID}, {"descriptor", r.Descriptor},
		{"threshold", fmt.Sprintf("%d of %d members sign", r.T, r.N)}, {"key", r.Key},
		{"locked", amount(r.LockedSat) + " in bonds, and a pot of " + amount(r.PotSat)},
		{"exits", fmt.Sprintf("alone from block %d, unless a new epoch begins", r.Height+uint32(r.ExitDelay))},
		{"tip", fmt.Sprintf("%d %s", r.TipHeight, r.TipHash)},
	})
	tableBelow(w, "MEMBER PEER LOCKED SINCE BOND", protocols.Map(r.Members, func(m verifyMember) []string {
		locked := amount(m.Sat)
		if !m.Locked {
			locked = "none (taken)"
		}
		return []string{m.Name, m.PeerID, locked, count(m.Since), m.OutPoint}
	}))
}

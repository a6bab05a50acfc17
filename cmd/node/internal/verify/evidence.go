package verify

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/verify"
)

// federationFlags identify the federation to verify against.
type federationFlags struct{ id, charter string }

func (f *federationFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.id, "federation", "", "federation ID, from a trusted source")
	cmd.Flags().StringVar(&f.charter, "charter", "", "the federation's charter file, from a trusted source")
	cmd.MarkFlagsMutuallyExclusive("federation", "charter")
}

func (f *federationFlags) isSet() bool { return f.id != "" || f.charter != "" }

// federationOf returns the federation specified by the flags, falling back to the one in the data directory. The
// charter is nil if only the ID is known.
func federationOf(a *cli.App, f federationFlags) (id [32]byte, charter *membership.Charter, err error) {
	switch {
	case f.id != "":
		raw, err := hex.DecodeString(f.id)
		if err != nil || len(raw) != len(id) {
			err := fmt.Errorf("--federation %q is not a valid ID", f.id)
			return id, nil, cli.Usage(err, "use all 64 hexadecimal digits")
		}
		return [32]byte(raw), nil, nil
	case f.charter != "":
		if charter, err = cli.ReadCharterFile(a, f.charter); err != nil {
			return id, nil, err
		}
		return charter.ID(), charter, nil
	}

	dir, err := a.Dir()
	if err == nil {
		charter, err = datadir.Dir(dir).Charter()
	}
	if errors.Is(err, membership.ErrOtherVersion) {
		return id, nil, err
	}
	if err != nil {
		return id, nil, cli.Usage(errors.New("no federation given"),
			"pass --federation ID or --charter FILE, since anyone can create a federation with the same name")
	}
	return charter.ID(), charter, nil
}

type verdictResult struct {
	ID           string `json:"id"`
	Offense      string `json:"offense"`
	PeerID       string `json:"peerId"`
	Name         string `json:"name"` // empty unless the charter has the culprit's card
	Summary      string `json:"summary"`
	FederationID string `json:"federationId"`
}

func verifyEvidenceCmd(a *cli.App) *cobra.Command {
	var federation federationFlags
	var accused string
	cmd := &cobra.Command{
		Use:   "evidence FILE",
		Short: "Verify evidence of a member's misbehavior",
		Long: `Independently verify evidence of misbehavior, without a daemon. The exit code is 0 only if the
file proves misbehavior by a founder listed in the charter (the federation's initial
configuration), or by the peer specified with --peer.

Anyone can create a peer ID and sign invalid messages with it, so evidence only matters if the
culprit is a member. If the culprit isn't known to be one, the exit code is 3. Without
--federation or --charter, the evidence is checked against the federation in the data directory.

JSON: an object with id, offense, peerId, name, summary and federationId.`,
		Example: `  frostfed verify evidence bob.pem --charter charter.toml
  frostfed verify evidence bob.pem --federation 8bac54ab... --peer 12D3KooW...`,
		RunE: func(_ *cobra.Command, args []string) error {
			id, charter, err := federationOf(a, federation)
			if err != nil {
				return err
			}
			file, err := a.ReadText(args[0], evidence.MaxFileSize)
			if err != nil {
				return err
			}
			verdict, err := verify.Evidence(id, file)
			if err != nil {
				return cli.FailAs(cli.ReasonCheckFailed, fmt.Errorf("%s: %w", args[0], err),
					"this is not valid evidence for this federation; ask the sender for a new copy")
			}

			r := verdictResult{
				ID:           verdict.ID.String(),
				Offense:      verdict.Kind,
				PeerID:       peer.ID(verdict.Culprit).String(),
				Summary:      verdict.Summary,
				FederationID: hex.EncodeToString(verdict.Federation[:]),
			}
			if charter != nil {
				for _, card := range charter.Founders {
					if card.NodeID() == verdict.Culprit {
						r.Name = card.Name
					}
				}
			}

			// Anyone can create a peer ID and misbehave with it, so evidence only counts against a known member.
			switch {
			case accused != "" && accused != r.PeerID:
				return cli.FailAs(cli.ReasonCheckFailed,
					fmt.Errorf("%s is evidence against %s, not %s", args[0], r.PeerID, accused), "check --peer")
			case accused == "" && r.Name == "":
				return cli.NotReady(
					fmt.Errorf("%s is evidence against %s, which isn't a known member", args[0], r.PeerID),
					"if 'frostfed verify federation DIR' or a member you trust lists that peer ID, pass it with --peer")
			}
			a.Warn(evidence.Caveat(verdict.Kind))
			return a.Show(r, func(w io.Writer) { printVerdict(w, r) })
		},
	}
	federation.add(cmd)
	cli.RefuseUnusedDir(cmd, federation.isSet)
	cmd.Flags().Var(cli.Members.IDFlag(&accused), "peer",
		"peer ID of the accused member; required unless it's in the charter")
	return cmd
}

func printVerdict(w io.Writer, r verdictResult) {
	fmt.Fprintf(w, "guilty: %s %s\n\n", cli.Clean(cmp.Or(r.Name, r.PeerID)), cli.Clean(r.Summary))
	cli.Fields(w, [][2]string{
		{"offense", r.Offense},
		{"peer", r.PeerID},
		{"evidence", r.ID},
		{"federation", r.FederationID},
	})
}

package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/spf13/cobra"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

func (a *app) evidenceCmd() *cobra.Command {
	list := a.evidenceListCmd()
	c := group("evidence", "Show, export and verify what proves that members lied", list, a.evidenceExportCmd(), a.evidenceVerifyCmd())
	c.RunE = list.RunE
	return c
}

func (a *app) evidenceListCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the proofs against members, and what is suspicion only",
		Long: `List the proofs that this member holds against members, and what it suspects them
of. A proof convinces anybody: export it. It is kept permanently, and all members give
it the same ID. Suspicion rests on what this member alone has seen, and is counted
since the daemon started; what proves nothing to others convicts nobody.

JSON: ListEvidenceResponse of the API.`,
		Example: "  frostfed evidence list\n  frostfed evidence list --json | jq -r '.evidence[].id'",
		RunE:    asking(a, client.ListEvidence, &v1.ListEvidenceRequest{}, printEvidence),
	}
}

func printEvidence(w io.Writer, res *v1.ListEvidenceResponse) {
	var rows [][]string
	for _, e := range res.Evidence {
		found := "told"
		if e.Own {
			found = "found"
		}
		rows = append(rows, []string{short(e.Id), memberName(e.Culprit), e.Kind, "proof", found, count(e.Height), e.Place})
	}
	for _, f := range res.Suspicions {
		rows = append(rows, []string{"", memberName(f.Member), f.Kind, "suspicion", count(f.Count) + "x", "", ""})
	}
	table(w, "ID MEMBER KIND WHAT SEEN HEIGHT WHERE", rows)
}

func (a *app) evidenceExportCmd() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "export ID",
		Short: "Write a proof to a file that convinces strangers",
		Long: `Write a proof, named by its ID or the beginning of it, as a file that anybody can
verify offline. It holds the charter and what the culprit signed, and no secret.

JSON: ExportEvidenceResponse of the API; with --out also written to the file.`,
		Example: "  frostfed evidence export 4f1c2ab8 --out bob.evidence\n  frostfed evidence export 4f1c2ab8 | frostfed evidence verify -",
		RunE: func(cmd *cobra.Command, args []string) error {
			res, err := call(cmd.Context(), a, client.ExportEvidence, &v1.ExportEvidenceRequest{Id: args[0]})
			if err != nil {
				return err
			}
			if out == "" {
				return a.show(res, func(w io.Writer) { _, _ = w.Write(res.File) })
			}
			if err := writeNew(out, res.File); err != nil {
				return err
			}
			return a.show(res, func(w io.Writer) {
				fmt.Fprintf(w, "%s of %s is in %s\nnext: anybody with the charter can run 'frostfed evidence verify %s --charter charter.toml'\n",
					clean(res.Evidence.Kind), clean(memberName(res.Evidence.Culprit)), clean(out), clean(out))
			})
		},
	}
	cmd.Flags().StringVarP(&out, "out", "o", "", "file to write; it must not exist (default standard output)")
	return cmd
}

// evidenceResult is the JSON of verified evidence.
type evidenceResult struct {
	ID           string     `json:"id"`
	Kind         string     `json:"kind"`
	Culprit      cardResult `json:"culprit"`
	Place        string     `json:"place"`
	Words        string     `json:"words"`
	FederationID string     `json:"federationId"`
	Federation   string     `json:"federation"`
}

func (a *app) evidenceVerifyCmd() *cobra.Command {
	var charter, federation, folder string
	var seeds []string
	var flags chainFlags
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Check a proof from scratch, without a daemon",
		Long: `Check a proof from scratch, without a daemon or a member: every signature, and
that no correct member signs this. The exit code is 0 only if a member is guilty.

Anybody can write a file about an invented federation. So give the charter or the ID of the
one that you mean; without them it is the federation of the data folder.

Founders are known from the charter. The keys of other members, and those that founders have
in later epochs, are known only from the epochs that the Bitcoin chain proves. For proofs
against such a key give --epochs or --seed, as for 'frostfed verify'. Exit code 3 means that
nothing shows whose key it is: then the file convicts nobody.

JSON: id, kind, culprit, place, words, federationId, federation.`,
		Example: "  frostfed evidence verify bob.evidence --charter charter.toml\n  frostfed evidence verify bob.evidence --charter charter.toml --epochs ./epochs",
		RunE: func(cmd *cobra.Command, args []string) error {
			pin, err := a.federationPin(charter, federation)
			if err != nil {
				return err
			}
			if pin == nil {
				if pin = a.ownFederation(); pin == nil {
					return usage(errors.New("no federation given"), "give --charter FILE or --federation ID: anybody can write a file about an invented one")
				}
			}
			e, _, err := a.readEvidence(args[0], *pin)
			if err != nil {
				return err
			}
			var epochs []*epoch.Descriptor
			if folder != "" || len(seeds) > 0 {
				h, err := a.verify(cmd.Context(), folder, seeds, *pin, flags)
				if err != nil {
					return err
				}
				for i := range h.Epochs {
					epochs = append(epochs, &h.Epochs[i].Descriptor)
				}
			}
			v, err := e.Verify(epochs...)
			if errors.Is(err, evidence.ErrUnproved) {
				return notReady(fmt.Errorf("%s: %w", args[0], err), "give --epochs FOLDER with the files of all epochs, or --seed ADDR of a member that has them")
			} else if err != nil {
				return badEvidence(args[0], err)
			}
			result := describeVerdict(e, v)
			return a.show(result, func(w io.Writer) { printVerdict(w, result) })
		},
	}
	cmd.Flags().StringVar(&charter, "charter", "", "file with the charter of the federation it must be about")
	cmd.Flags().StringVar(&federation, "federation", "", "ID of the federation it must be about")
	cmd.Flags().StringVar(&folder, "epochs", "", "folder with the files of the federation's epochs")
	cmd.Flags().StringArrayVar(&seeds, "seed", nil, "multiaddr, ending in /p2p/ID, of a member to ask for these files (repeatable)")
	cmd.MarkFlagsMutuallyExclusive("epochs", "seed")
	flags.add(cmd)
	return cmd
}

// ownFederation is that of the data folder, or nil.
func (a *app) ownFederation() *membership.FederationID {
	charter, err := a.charter(nil)
	if err != nil {
		return nil
	}
	id := charter.ID()
	return &id
}

// readEvidence reads a file with evidence that must be about one federation. It does not verify it.
func (a *app) readEvidence(name string, federation membership.FederationID) (*evidence.Evidence, []byte, error) {
	file, err := a.readText(name, int64(evidence.MaxFile))
	if err != nil {
		return nil, nil, err
	}
	e, err := evidence.Parse(file)
	if err != nil {
		return nil, nil, badEvidence(name, err)
	}
	if id := e.Scope.Charter().ID(); id != federation {
		return nil, nil, hinted(fmt.Errorf("%s: it is about another federation, %s", name, id), "ask which")
	}
	return e, file, nil
}

func badEvidence(name string, err error) error {
	return hinted(fmt.Errorf("%s: %w", name, err), "the file is not a valid proof; ask for it again")
}

// federationPin is the federation that the flags --charter and --federation name; nil
// for any.
func (a *app) federationPin(charter, federation string) (*membership.FederationID, error) {
	var pin *membership.FederationID
	if federation != "" {
		id, err := federationID(federation)
		if err != nil {
			return nil, err
		}
		pin = &id
	}
	if charter == "" {
		return pin, nil
	}
	c, err := a.charter([]string{charter})
	if err != nil {
		return nil, err
	}
	id := c.ID()
	if pin != nil && *pin != id {
		return nil, usage(errors.New("--charter and --federation name two federations"), "give one of them")
	}
	return &id, nil
}

func describeVerdict(e *evidence.Evidence, v evidence.Verdict) evidenceResult {
	culprit := cardResult{Addresses: []string{}}
	if i := e.Scope.Charter().Index(v.Peer); i >= 0 {
		culprit = describeCard(e.Scope.Charter().Cards[i])
	}
	culprit.Index, culprit.PeerID, culprit.HostKey = &v.Culprit, peer.ID(v.Peer).String(), hex.EncodeToString(v.HostKey[:])
	if culprit.Name == "" { // it joined after the founding: the file does not say under which name
		culprit.Name = culprit.PeerID
	}
	return evidenceResult{ID: v.ID.String(), Kind: v.Kind, Culprit: culprit, Place: v.Place, Words: v.Words,
		FederationID: v.Federation.String(), Federation: e.Scope.Charter().Name}
}

func printVerdict(w io.Writer, r evidenceResult) {
	fmt.Fprintf(w, "guilty: %s %s\n\n", clean(r.Culprit.Name), clean(r.Words))
	fields(w, [][2]string{
		{"kind", r.Kind}, {"member", fmt.Sprintf("%s (%d)", r.Culprit.Name, *r.Culprit.Index)},
		{"peer", r.Culprit.PeerID}, {"host key", r.Culprit.HostKey}, {"where", r.Place}, {"evidence", r.ID},
		{"federation", r.Federation}, {"its ID", r.FederationID},
	})
}

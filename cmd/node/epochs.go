package main

import (
	"encoding/hex"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// epochsResult is the JSON of the epochs whose files are here.
type epochsResult struct {
	FederationID string       `json:"federationId"`
	Name         string       `json:"name"`
	Network      string       `json:"network"`
	Folder       string       `json:"folder"`
	Epochs       []epochEntry `json:"epochs"`
}

type epochEntry struct {
	Epoch      uint32 `json:"epoch"`
	Descriptor string `json:"descriptor"` // its hash
	T          int    `json:"t"`
	N          int    `json:"n"`
	Height     uint32 `json:"height,omitempty"` // of the transition, if proved
	Proved     bool   `json:"proved"`
	Changes    string `json:"changes"` // e.g. "1 joined, 1 left"
}

func (a *app) epochsCmd() *cobra.Command {
	var export string
	cmd := &cobra.Command{
		Use:   "epochs [FOLDER]",
		Short: "List the epochs whose files are here, and export them",
		Long: `List the epochs of the federation whose files this member keeps in its data folder, or
those of another folder. They are public: with --export they are written to a folder
that anybody can follow with 'frostfed verify'. A member serves the same files to
whoever asks ('frostfed verify --seed'). They are checked there, not here.

JSON: federationId, name, network, folder, epochs.`,
		Example: "  frostfed epochs\n  frostfed epochs --export ./epochs",
		RunE: func(_ *cobra.Command, args []string) error {
			dir, err := a.dir()
			if err != nil {
				return err
			}
			folder := dir.Epochs()
			if len(args) > 0 {
				folder = args[0]
			}
			if missing(folder) {
				return hinted(fmt.Errorf("no epochs in %s", folder), "a member of a federation with bonds keeps them; or give a folder")
			}
			files, err := archive.Dir(folder).Read()
			if err != nil {
				return badArchive(folder, err)
			}
			if export != "" {
				if !missing(export) {
					return hinted(fmt.Errorf("%s exists", export), "choose another name, or move it away")
				}
				if err := archive.Dir(export).Put(files); err != nil {
					return err
				}
				folder = export
			}
			result := describeEpochs(folder, files)
			return a.show(result, func(w io.Writer) { printEpochs(w, result) })
		},
	}
	cmd.Flags().StringVar(&export, "export", "", "folder to write the files to; it must not exist")
	return cmd
}

func describeEpochs(folder string, files *archive.Archive) epochsResult {
	c := files.Charter
	r := epochsResult{FederationID: c.ID().String(), Name: c.Name, Network: c.Network, Folder: folder, Epochs: []epochEntry{}}
	for _, p := range files.Proofs {
		e := describeEpoch(p.Descriptor)
		e.Proved, e.Height = true, uint32(p.Inclusion.Height)
		r.Epochs = append(r.Epochs, e)
	}
	for i := len(files.Pending) - 1; i >= 0; i-- {
		r.Epochs = append(r.Epochs, describeEpoch(files.Pending[i]))
	}
	return r
}

func describeEpoch(d *epoch.Descriptor) epochEntry {
	hash := d.Hash()
	counts := make(map[epoch.Kind]int)
	for _, c := range d.Changes {
		counts[c.Kind]++
	}
	changes := ""
	for _, kind := range []epoch.Kind{epoch.Joined, epoch.Left, epoch.Removed, epoch.Exited} {
		if counts[kind] > 0 {
			if changes != "" {
				changes += ", "
			}
			changes += fmt.Sprintf("%d %v", counts[kind], kind)
		}
	}
	switch {
	case d.Number == 0:
		changes = "founded"
	case changes == "":
		changes = "renewed"
	}
	return epochEntry{Epoch: d.Number, Descriptor: hex.EncodeToString(hash[:]), T: d.Threshold, N: len(d.Members), Changes: changes}
}

func printEpochs(w io.Writer, r epochsResult) {
	fields(w, [][2]string{{"federation", r.Name + " on " + r.Network}, {"id", r.FederationID}, {"folder", r.Folder}})
	tableBelow(w, "EPOCH SIGN HEIGHT CHANGES DESCRIPTOR", protocols.Map(r.Epochs, func(e epochEntry) []string {
		height := "not proved yet"
		if e.Proved {
			height = count(e.Height)
		}
		return []string{count(e.Epoch), fmt.Sprintf("%d of %d", e.T, e.N), height, e.Changes, short(e.Descriptor)}
	}))
	fmt.Fprintf(w, "\nnext: frostfed verify --federation %s %s\n", r.FederationID, clean(r.Folder))
}

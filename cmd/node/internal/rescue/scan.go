package rescue

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/rescue"
)

// maxScanSize is the maximum size of a scan file in bytes, enough for about half a million UTXOs.
const maxScanSize = 256 << 20

const partsHelp = `If there are too many addresses for one scan, the command says so and prints one line for
each part. Follow "Scan in parts" in docs/operations/rescue.md.`

func addPartSizeFlag(cmd *cobra.Command, partSize *uint32) {
	cmd.Flags().Uint32Var(partSize, "part-size", rescue.MaxPartSize,
		"maximum number of addresses per scan; lower it if the Bitcoin node can't spare 1 GB of memory")
}

func checkPartSize(partSize uint32) error {
	if partSize == 0 || partSize > rescue.MaxPartSize {
		return cli.Usage(fmt.Errorf("--part-size %d is out of range", partSize),
			"choose a number from 1 to %d", rescue.MaxPartSize)
	}
	return nil
}

// printParts prints one line of JSON per part, and tells the operator if there's more than one.
func (r *rescuer) printParts(parts []rescue.Part) error {
	if len(parts) > 1 {
		fmt.Fprintf(r.Err, "\nSCAN IN PARTS (%d in all). There are too many addresses for the usual scan command.\n"+
			"Follow \"Scan in parts\" in docs/operations/rescue.md.\n", len(parts))
	}

	encoder := json.NewEncoder(r.Out)
	for _, part := range parts {
		if err := encoder.Encode(part); err != nil {
			return err
		}
	}
	return nil
}

// scanFlags holds the flags for subcommands that read a scan.
type scanFlags struct {
	file      string
	isPartial bool
}

func (s *scanFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.file, "scan", "",
		"`FILE` with the descriptors and the output of 'bitcoin-cli scantxoutset'")
	cmd.Flags().BoolVar(&s.isPartial, "partial-scan", false,
		"accept a scan that covers only some of the addresses")
}

// readScan reads a scan file and prints the total, which a scan in parts doesn't otherwise report.
func (r *rescuer) readScan(flags scanFlags, federation *rescue.Federation, target rescue.Target) (*rescue.Scan, error) {
	text, err := r.ReadText(flags.file, maxScanSize)
	if err != nil {
		return nil, err
	}

	var scan *rescue.Scan
	if flags.isPartial {
		scan, err = federation.ReadPartialScan(text, target)
	} else {
		scan, err = federation.ReadScan(text, target)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flags.file, err)
	}

	fmt.Fprintf(r.Err, "The scan found %s in %d UTXOs at block %d.\n",
		cli.Amount(int64(scan.Total())), len(scan.UTXOs), scan.Height)
	if flags.isPartial {
		fmt.Fprintln(r.Err, "WARNING: this is a partial scan, so there may be more funds. Scan all parts afterward.")
	}
	return scan, nil
}

package pool

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

const (
	// taprootPrefix precedes the key in a Taproot output script: OP_1, then a 32-byte push.
	taprootPrefix = "\x51\x20"

	// mirrorTimeout limits the total time a command spends on requests to a mirror.
	mirrorTimeout = 5 * time.Minute

	mirrorHint = "set --mirror to a directory or a URL starting with http:// or https://"
)

var errOtherKey = errors.New("the statement's key does not descend from the known address")

// poolFiles holds the flags for locating and verifying a pool's public files.
type poolFiles struct{ mirror, federation, knownAddress string }

func (f *poolFiles) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.mirror, "mirror", "", "URL or directory of the pool's public files (untrusted)")
	registerPoolID(cmd, &f.federation)
	registerKnownAddress(cmd, &f.knownAddress)
}

func registerKnownAddress(cmd *cobra.Command, address *string) {
	cmd.Flags().StringVar(address, "known-address", "",
		"pool address from an earlier check; the files must be signed by its key or a successor")
}

// parseKnownAddress returns the Taproot output key of a pool address.
func parseKnownAddress(network bitcoin.Network, address string) ([32]byte, error) {
	const next = "pass the pool's address, not your own"
	script, err := bitcoin.ParseAddress(network, address)
	if err != nil {
		return [32]byte{}, cli.Usage(fmt.Errorf("--known-address is not a %v Taproot address: %w", network, err), next)
	}
	key, ok := strings.CutPrefix(string(script), taprootPrefix)
	if !ok {
		err := fmt.Errorf("--known-address %q is not a %v Taproot address", address, network)
		return [32]byte{}, cli.Usage(err, next)
	}
	return [32]byte([]byte(key)), nil
}

func registerPoolID(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "federation", "", "federation `ID`, from a source other than the mirror")
}

func parsePoolID(text string) (frostfed.FederationID, error) {
	var id frostfed.FederationID
	if err := id.UnmarshalText([]byte(text)); err != nil {
		return id, cli.Usage(err, "ask the pool's operators for the ID, which they can get from 'frostfed status'")
	}
	return id, nil
}

// open fetches and verifies the mirror's latest statement. The returned query has the federation ID and known key set.
func (f poolFiles) open(ctx context.Context) (pool.Mirror, *pool.Verified, pool.Query, error) {
	var query pool.Query
	var err error
	if query.Federation, err = parsePoolID(f.federation); err != nil {
		return nil, nil, query, err
	}
	mirror, err := openMirror(ctx, f.mirror)
	if err != nil {
		return nil, nil, query, err
	}
	verified, err := fetchLatestStatement(mirror, query.Federation)
	if err != nil {
		return nil, nil, query, mirrorFailure(err)
	}

	if f.knownAddress == "" {
		return mirror, verified, query, nil
	}
	if query.KnownKey, err = parseKnownAddress(verified.Network, f.knownAddress); err != nil {
		return nil, nil, query, err
	}
	if err := checkDescent(verified, query.KnownKey); err != nil {
		return nil, nil, query, cli.FailAs(cli.ReasonCheckFailed, err,
			"this mirror is out of date or its files are forged; use another mirror")
	}
	return mirror, verified, query, nil
}

func openMirror(ctx context.Context, location string) (pool.Mirror, error) {
	mirror, err := watchtower.OpenMirror(ctx, location)
	if err != nil {
		return nil, cli.Usage(err, mirrorHint)
	}
	return mirror, nil
}

func fetchLatestStatement(mirror pool.Mirror, federation [32]byte) (*pool.Verified, error) {
	id, err := pool.FetchLatest(mirror)
	if err != nil {
		return nil, err
	}
	return pool.FetchStatement(mirror, federation, id)
}

// checkDescent returns errOtherKey unless the statement's key chain includes known, or known is zero. Former members
// can still certify a fake successor to a key they held, but such a chain can't include a key generated after they
// left.
func checkDescent(v *pool.Verified, known [32]byte) error {
	if known != [32]byte{} && !v.Keys.Contains(known) {
		return errOtherKey
	}
	return nil
}

// signerAddress returns the address of the key that signed a statement.
func signerAddress(v *pool.Verified) string {
	script := append([]byte(taprootPrefix), v.Statement.Signer[:]...)
	return pool.ScriptAccount(script).Text(v.Network)
}

// mirrorFailure distinguishes invalid files from unreadable ones.
func mirrorFailure(err error) error {
	if errors.Is(err, pool.ErrInvalid) {
		return cli.FailAs(cli.ReasonCheckFailed, err, "check --federation; if it's correct, don't rely on this mirror")
	}
	return cli.NotReady(err, "check --mirror, try again later, or use another mirror")
}

const fullNodeHint = "check the --chain flags, and that your Bitcoin node is on the pool's network"

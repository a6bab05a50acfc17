package membership

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/pelletier/go-toml/v2"

	"github.com/frostfed/frostfed/protocols/module"
)

// The federations of two earlier releases are not continued. Under the rules of 0.1.0 a minority could obtain the keys,
// and the log of 0.2.0-rc.1 has other rules and snapshots under the same module versions. Each release reads only its
// own version of the charter, and every vote is bound to the charter's hash, so their nodes share no log with ours.
var withdrawnReleases = map[int]string{5: "0.1.0", candidateVersion: "0.2.0-rc.1"}

// A charter of 0.2.0-rc.1 differs from the present form only in these values.
const (
	candidateVersion    = 6
	tagCandidateCharter = "frostfed/v1/charter/6"
)

// ErrWithdrawnVersion is wrapped by the error for a charter file or an invitation of frostfed 0.1.0 or 0.2.0-rc.1.
var ErrWithdrawnVersion = errors.New("the federation belongs to a withdrawn release")

// CheckRelease returns an error that wraps [ErrWithdrawnVersion] if a withdrawn release has written a charter file. It
// ignores all other problems.
func CheckRelease(text []byte) error { return checkWithdrawn(versionOf(text)) }

func versionOf(text []byte) int {
	var file charterFile
	_ = toml.Unmarshal(text, &file) // other versions have other keys
	return file.Version
}

func checkWithdrawn(version int) error {
	release, ok := withdrawnReleases[version]
	if !ok {
		return nil
	}
	return fmt.Errorf("%w, frostfed %s; found a new federation in new data folders, and use %s to move any funds there",
		ErrWithdrawnVersion, release, release)
}

// otherVersion returns the error for a charter whose version this release does not run.
func otherVersion(version int) error {
	return cmp.Or(checkWithdrawn(version), charterErrorf(
		"it has version %d, and this program reads version %d; run the same release as the other members",
		version, charterVersion))
}

// DescribeCharter returns the federation's ID and the plan of a charter file, with the errors of [ParseCharter]. It
// also reads a charter of 0.2.0-rc.1, so that the backups of that release can still rescue its funds.
func DescribeCharter(text []byte) (module.Hash, Plan, error) {
	version, tag := charterVersion, tagCharter
	if versionOf(text) == candidateVersion {
		version, tag = candidateVersion, tagCandidateCharter
	}
	c, err := parseCharter(text, version)
	if err != nil {
		return module.Hash{}, Plan{}, err
	}
	raw := c.Bytes()
	raw[0] = byte(version)
	return module.Sum(tag, raw), c.Plan(), nil
}

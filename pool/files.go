package pool

import (
	"errors"
	"fmt"
	"regexp"
)

// A File is one of the static files that members publish and anyone can mirror.
//
// Its name is a slash-separated relative path. Only [LatestName] ever changes its meaning, but two valid copies of
// another file may have different signatures.
//
// Functions return files in the order they must be written, with each file after the ones it refers to.
type File struct {
	Name string
	Data []byte
}

// LatestName is the name of the file that points to the latest statement.
const LatestName = "latest"

var publicName = regexp.MustCompile(`^(latest|(statements|keys)/[0-9a-f]{64}|` +
	`balances/[0-9a-f]{64}/(index|[0-9a-f]{2})|fallbacks/[0-9a-f]{64}/root(-[0-9]{1,3}){0,2})$`)

// IsPublicName reports whether name is a well-formed name for a published file. Such names can't escape their
// directory.
func IsPublicName(name string) bool { return publicName.MatchString(name) }

// A Mirror serves one federation's files. Mirrors are untrusted, so everything they return is verified.
type Mirror interface {
	// Fetch returns a file's contents. It fails rather than read more than limit bytes.
	Fetch(name string, limit int) ([]byte, error)
}

// ErrInvalid is wrapped by every error that reports a malformed, forged or inconsistent file. Any other error, such as
// one from a mirror, means that the file couldn't be checked.
var ErrInvalid = errors.New("invalid file")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

// BalanceTableDir returns the directory for the balance table with the given index hash; see [BalanceTableFiles].
func BalanceTableDir(index Hash) string { return "balances/" + index.String() }

// FallbackDir returns the directory for the fallback payout with the given ID.
func FallbackDir(fallback Hash) string { return "fallbacks/" + fallback.String() }

// StatementName returns the file name for the statement with the given ID.
func StatementName(id Hash) string { return "statements/" + id.String() }

func keyChainName(key [32]byte) string { return "keys/" + Hash(key).String() }

// fetch downloads and decodes a file. Errors include the file name.
func fetch[T any](m Mirror, name string, limit int, decode func([]byte) (T, error)) (T, File, error) {
	var zero T
	data, err := m.Fetch(name, limit)
	if err != nil {
		return zero, File{}, fmt.Errorf("%s: %w", name, err)
	}
	if len(data) > limit {
		return zero, File{}, fmt.Errorf("%s: %w", name, invalidf("larger than %d bytes", limit))
	}

	value, err := decode(data)
	if err != nil {
		return value, File{}, fmt.Errorf("%s: %w", name, err)
	}
	return value, File{name, data}, nil
}

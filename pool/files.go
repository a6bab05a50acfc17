package pool

import (
	"errors"
	"fmt"
)

// A File is one of the static files that members publish and that anybody can mirror.
//
// Its name is a relative path with slashes. Only [LatestName] is ever replaced; all other files are written once. Two
// members may hold different but equally valid signatures, so a file that exists is kept even if its bytes differ.
// Functions return files in the order in which they must be written: a file comes after the files that it refers to.
type File struct {
	Name string
	Data []byte
}

// LatestName is the name of the file that points to the newest statement.
const LatestName = "latest"

// A Mirror serves the files of one federation. It is not trusted: everything that it returns is verified.
type Mirror interface {
	// Fetch returns a file. It returns an error instead of reading more than limit bytes.
	Fetch(name string, limit int) ([]byte, error)
}

// ErrInvalid is wrapped by every error about a file that is malformed, forged or inconsistent. An error that does not
// wrap it, such as a mirror's, means that the file could not be checked.
var ErrInvalid = errors.New("invalid file")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

// TableFolder returns the folder that holds the files of [TableFiles] with this index.
func TableFolder(index Hash) string { return "tables/" + index.String() }

// WillFolder returns the folder that holds the files of the will with this ID.
func WillFolder(will Hash) string { return "wills/" + will.String() }

// StatementName returns the name of the file of the statement with this ID.
func StatementName(id Hash) string { return "statements/" + id.String() }

func keyChainName(key [32]byte) string { return "keys/" + Hash(key).String() }

// fetch gets a file and decodes it. Its errors name the file.
func fetch[T any](m Mirror, name string, limit int, decode func([]byte) (T, error)) (value T, _ File, _ error) {
	data, err := m.Fetch(name, limit)
	if err == nil && len(data) > limit {
		err = invalidf("it has more than %d bytes", limit)
	}
	if err == nil {
		value, err = decode(data)
	}
	if err != nil {
		return value, File{}, fmt.Errorf("%s: %w", name, err)
	}
	return value, File{name, data}, nil
}

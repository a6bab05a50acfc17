package sharelog

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/btcsuite/btcd/chainhash/v2"
)

// A share is what counts of one line of the log. Its slices point into that line.
type share struct {
	// asked is the difficulty that the pool had set, and reached is that of the hash. Both are 0 for a rejected share,
	// which can still be a block, for example if it was stale.
	asked, reached float64

	hash  []byte // in hexadecimal; empty if the pool has rejected the share without hashing it
	login []byte // a JSON string; empty if the login is not UTF-8, because ckpool then omits it
}

// parseShare reads a line. It returns no error, because an error could quote the line.
//
// It searches for the keys, which is several times faster than encoding/json. A miner's text cannot imitate a key,
// because its quotes are escaped.
func parseShare(line []byte) (share, bool) {
	s := share{hash: hashIn(line)}
	if !bytes.HasSuffix(line, []byte("\"}\n")) {
		return s, false
	}
	if result := field(line, `result": `); string(result) != "true" {
		return s, string(result) == "false"
	}

	var askedErr, reachedErr error
	s.asked, askedErr = strconv.ParseFloat(string(field(line, `"diff": `)), 64)
	s.reached, reachedErr = strconv.ParseFloat(string(field(line, `sdiff": `)), 64)
	_, rest, _ := bytes.Cut(line, []byte(`username": `))
	s.login, _, _ = bytes.Cut(rest, []byte(`, "address": `))
	return s, askedErr == nil && reachedErr == nil && s.hash != nil
}

// field returns the value after a key, up to the next comma.
func field(line []byte, key string) []byte {
	_, rest, _ := bytes.Cut(line, []byte(key))
	value, _, _ := bytes.Cut(rest, []byte(","))
	return value
}

func hashIn(line []byte) []byte {
	if hash := bytes.Trim(field(line, `hash": `), `"`); len(hash) == chainhash.MaxHashStringSize {
		return hash
	}
	return nil
}

// loginText decodes a share's login.
func loginText(quoted string) string {
	var text string
	_ = json.Unmarshal([]byte(quoted), &text) // An unreadable login stays empty, and cannot be paid.
	return text
}

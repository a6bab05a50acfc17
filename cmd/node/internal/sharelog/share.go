package sharelog

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
)

// A share is one line of the log, without the miner's IP address and the other fields that do not count.
type share struct {
	time  time.Time
	login string

	// difficulty is what the pool had asked of the miner, or 0 if it has rejected the share. A share that was rejected
	// as stale can still be a block.
	difficulty float64

	// hash is zero, and hashText empty, if the pool has rejected the share without hashing it.
	hash     chainhash.Hash
	hashText string
}

// parseShare returns no error, because an error could quote the line.
func parseShare(line []byte) (s share, ok bool) {
	var fields struct {
		Result   *bool   `json:"result"`
		Diff     float64 `json:"diff"`
		Hash     string  `json:"hash"`
		Username string  `json:"username"`
		Date     string  `json:"createdate"` // "seconds,nanoseconds", without padding
	}
	if json.Unmarshal(line, &fields) != nil || fields.Result == nil {
		return s, false
	}
	left, right, _ := strings.Cut(fields.Date, ",")
	seconds, leftErr := strconv.ParseUint(left, 10, 36)
	nanoseconds, rightErr := strconv.ParseUint(right, 10, 30)
	if leftErr != nil || rightErr != nil {
		return s, false
	}
	s.time = time.Unix(int64(seconds), int64(nanoseconds))
	if len(fields.Hash) == chainhash.MaxHashStringSize && chainhash.Decode(&s.hash, fields.Hash) == nil {
		s.hashText = fields.Hash
	}
	if !*fields.Result {
		return s, true
	}
	s.login, s.difficulty = fields.Username, fields.Diff
	return s, s.difficulty >= 0 && s.hashText != ""
}

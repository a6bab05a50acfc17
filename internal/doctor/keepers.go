package doctor

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/frostfed/frostfed/internal/config"
	"github.com/frostfed/frostfed/pool/keeper"
)

// fetchTime is how long keepers may take to fetch a new will before there is a warning.
const fetchTime = 2 * time.Minute

// checkKeepers reports whether a keeper has sent this member a receipt for the newest last wills.
func (e *exam) checkKeepers() []Check {
	const name = "keepers"
	if e.config == nil {
		return nil
	}
	folder := e.config.Pool.PublicFolder
	if !filepath.IsAbs(folder) {
		folder = filepath.Join(e.Dir, folder)
	}
	u, err := keeper.Folder(folder).Unfetched()
	seen := fmt.Sprintf("no keeper has sent a receipt for %d of the %d last wills; the oldest is %v old",
		u.Wills, u.Total, u.Age.Round(time.Second))
	switch {
	case err != nil:
		return failed(name, err, "restart the daemon, which writes the pool's missing public files again")
	case u.Total == 0: // There is no pool, or it holds nothing that a will could pay.
		return nil
	case u.Wills == 0:
		return []Check{ok(name, "a keeper has sent a receipt for all %d last wills; receipts are not signed", u.Total)}
	case e.config.Pool.Public == "":
		return []Check{warning(name, seen, "set pool.public in "+config.Name+", and ask somebody to run "+
			"'frostfed pool keep' with this member as a mirror; see docs/run/keeper.md")}
	case u.Age < fetchTime:
		return []Check{ok(name, "%s", seen)}
	}
	return []Check{warning(name, seen, "ask somebody to run 'frostfed pool keep' with this member as a mirror; "+
		"a proxy must pass on POST requests, and must not cache /latest; see docs/run/keeper.md")}
}

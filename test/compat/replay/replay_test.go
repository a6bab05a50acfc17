package replay

import (
	"fmt"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// setups has a function for each recording.Setup. It builds the same modules that the recorded test did.
var setups = map[string]func(params [][]byte) []module.Module{
	"addresses":       addressesSetup,
	"barewallet":      bareWalletSetup,
	"blobmap":         blobmapSetup,
	"bonds":           bondsSetup,
	"bonds-params":    bondsParamsSetup,
	"bonds-wired":     wiredBondsSetup,
	"chain-alone":     chainAloneSetup,
	"chainstate":      chainstateSetup,
	"dkg-proof":       dkgProofSetup,
	"dkg-record":      dkgRecordSetup,
	"evidence":        evidenceSetup,
	"function":        functionSetup,
	"hold":            holdSetup,
	"keys":            keysSetup,
	"membership":      membershipSetup,
	"pause":           pauseSetup,
	"policy":          policySetup,
	"pool":            poolSetup,
	"poolprobe":       poolProbeSetup,
	"reshare-session": reshareSessionSetup,
	"sign-proof":      signProofSetup,
	"signer-alone":    signerAloneSetup,
	"treasury":        treasurySetup,
	"wallet":          walletSetup,
}

func TestReleasedCallsReplay(t *testing.T) {
	level.Need(t, level.CI)
	recording.ReplayAll(t, "../../..", recording.Calls, replay)
}

func replay(log *recording.Log) error {
	build, ok := setups[log.Setup.Name]
	if !ok {
		return fmt.Errorf("unknown setup %q", log.Setup.Name)
	}
	return log.Replay(build)
}

var charters sync.Map

// charterOf decodes each charter only once, because verifying its cards would take a quarter of the replay's time.
func charterOf(data []byte) *membership.Charter {
	charter, ok := charters.Load(string(data))
	if !ok {
		charter = must.Get(membership.DecodeCharter(data))
		charters.Store(string(data), charter)
	}
	return charter.(*membership.Charter)
}

package chain

import (
	"context"
	"errors"
	"math"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/blockchain"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// A headerNode is a fake node that has only headers. It serves them without validation.
type headerNode struct {
	Backend
	headers []wire.BlockHeader // by height
	served  int                // headers returned by Headers
	before  func()             // runs before Headers answers
	tip     *BlockID           // overrides the result of Tip
}

func (n *headerNode) Ready(context.Context) error { return nil }

func (n *headerNode) id(height int) BlockID {
	return BlockID{int32(height), n.headers[height].BlockHash()}
}

func (n *headerNode) Tip(context.Context) (BlockID, error) {
	if n.tip != nil {
		return *n.tip, nil
	}
	return n.id(len(n.headers) - 1), nil
}

func (n *headerNode) BlockHashAt(_ context.Context, height int32) (chainhash.Hash, error) {
	if int(height) >= len(n.headers) {
		return chainhash.Hash{}, ErrNotFound
	}
	return n.id(int(height)).Hash, nil
}

func (n *headerNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	if n.before != nil {
		n.before()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if int(first)+count > len(n.headers) {
		return nil, ErrNotFound
	}
	n.served += count
	return slices.Clone(n.headers[first:][:count]), nil
}

// mine appends count headers with the proof of work that bits requires. Each timestamp is gap after that of the parent.
// The functions in change may modify each header.
func (n *headerNode) mine(count int, gap time.Duration, bits uint32, change ...func(*wire.BlockHeader)) {
	for range count {
		parent := n.headers[len(n.headers)-1]
		h := wire.BlockHeader{Version: 4, PrevBlock: parent.BlockHash(), Bits: bits}
		h.Timestamp = parent.Timestamp.Add(gap)
		for _, f := range change {
			f(&h)
		}
		for checkHeader(h.BlockHash(), &h) != nil {
			h.Nonce++
		}
		n.headers = append(n.headers, h)
	}
}

// Targets that are easy enough to mine in a test. Each is half the previous one.
const (
	easiest = 0x20400000
	harder  = 0x20200000
	hardest = 0x20100000

	spacing = 10 * time.Minute
	period  = 16 // blocks between two retargets
)

// scaled returns the rules of a network with short periods and easy targets, and a node with its genesis block.
func scaled(network chaincfg.Params) (*chaincfg.Params, *headerNode) {
	network.TargetTimespan = period * spacing
	network.PowLimitBits = easiest
	network.PowLimit = blockchain.CompactToBig(easiest)
	network.BIP0034Height = 1
	network.BIP0065Height = 1
	network.BIP0066Height = 1
	genesis := wire.BlockHeader{Timestamp: time.Unix(1_700_000_000, 0), Bits: harder}
	return &network, &headerNode{headers: []wire.BlockHeader{genesis}}
}

func regtestNode(blocks int) *headerNode {
	n := &headerNode{headers: []wire.BlockHeader{chaincfg.RegressionNetParams.GenesisBlock.Header}}
	n.mine(blocks, spacing, chaincfg.RegressionNetParams.PowLimitBits)
	return n
}

func verifyRegtest(n *headerNode, checkpoint int) *Verified {
	return Verify(n, VerifyConfig{Params: &chaincfg.RegressionNetParams, Checkpoint: n.id(checkpoint)})
}

// wantInvalid checks that every method that could return the node's last block fails with an error that contains text.
func wantInvalid(t *testing.T, v *Verified, n *headerNode, text string) {
	t.Helper()
	_, tipErr := v.Tip(t.Context())
	_, hashErr := v.BlockHashAt(t.Context(), int32(len(n.headers)-1))
	for call, err := range map[string]error{"Ready": v.Ready(t.Context()), "Tip": tipErr, "BlockHashAt": hashErr} {
		var why *NotReadyError
		if !errors.As(err, &why) || why.Kind != InvalidChain || !strings.Contains(why.Detail, text) {
			t.Errorf("%s = %v, want an invalid chain because of %q", call, err, text)
		}
	}
}

func TestHeadersFollowTheRulesOfTheirNetwork(t *testing.T) {
	mainnet := chaincfg.MainNetParams
	signet := chaincfg.SigNetParams
	regtest := chaincfg.RegressionNetParams
	testnet3 := chaincfg.TestNet3Params
	testnet4 := chaincfg.TestNet4Params
	const (
		valid      = ""
		difficulty = "is not the expected value"
		late       = 21 * time.Minute // a testnet block this long after its parent has the easiest target
		now        = 48 * time.Hour   // after the genesis block
	)
	type run struct { // a run of blocks
		count int
		gap   time.Duration
		bits  uint32
	}

	// Each of these ends the first difficulty period, which then lasted half, exactly, or 12 times its target time.
	fast := []run{{period - 2, spacing / 2, harder}, {1, spacing, harder}}
	slow := []run{{period - 1, 12 * spacing, harder}}
	onTimeEndingLate := []run{{period - 2, spacing / 2, harder}, {1, 9 * spacing, easiest}}
	then := func(first []run, count int, gap time.Duration, bits uint32) []run {
		return append(slices.Clone(first), run{count: count, gap: gap, bits: bits})
	}

	tests := []struct {
		name    string
		network chaincfg.Params
		runs    []run
		want    string
	}{
		{"same target within a period", mainnet, []run{{5, spacing, harder}}, valid},
		{"easier target within a period", mainnet, []run{{5, spacing, harder}, {1, spacing, easiest}}, difficulty},
		{"target above the limit", mainnet, []run{{1, spacing, 0x207fffff}}, "higher than max"},
		{"retarget", mainnet, then(fast, 3, spacing, hardest), valid},
		{"retarget left out", mainnet, then(fast, 1, spacing, harder), difficulty},
		{"retarget stops at the limit", mainnet, then(slow, 1, spacing, easiest), valid},
		{"no exception for a late block", mainnet, []run{{1, late, easiest}}, difficulty},
		{"before the median time", mainnet, []run{{11, spacing, harder}, {1, -5 * spacing, harder}}, "not after"},
		{"after the median time", mainnet, []run{{11, spacing, harder}, {1, -4 * spacing, harder}}, valid},
		{"two hours ahead", mainnet, []run{{1, now + 2*time.Hour, harder}}, valid},
		{"three hours ahead", mainnet, []run{{1, now + 3*time.Hour, harder}}, "clock is behind"},
		{"signet retargets", signet, then(fast, 1, spacing, hardest), valid},
		{"signet has no exception", signet, []run{{1, late, easiest}}, difficulty},
		{"testnet4 late block", testnet4, []run{{2, late, easiest}, {1, spacing, harder}}, valid},
		{"testnet4 after a late block", testnet4, []run{{2, late, easiest}, {1, spacing, easiest}}, difficulty},
		{"testnet3 retargets from the last block", testnet3, then(onTimeEndingLate, 1, spacing, easiest), valid},
		{"testnet4 retargets from the first block", testnet4, then(onTimeEndingLate, 1, spacing, harder), valid},
		{"testnet4 block storm", testnet4, then(onTimeEndingLate, 1, spacing, easiest), difficulty},
		{"testnet4 time warp", testnet4, then(onTimeEndingLate, 1, -2*spacing, harder), "too early"},
		{"regtest never retargets", regtest, []run{{2 * period, time.Second, easiest}}, valid},
		{"regtest has one target", regtest, []run{{1, spacing, harder}}, difficulty},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			params, n := scaled(test.network)
			for _, r := range test.runs {
				n.mine(r.count, r.gap, r.bits)
			}

			// The verdict must not depend on where the checkpoint is.
			for _, checkpoint := range []int{0, len(n.headers) - 2} {
				clock := func() time.Time { return n.headers[0].Timestamp.Add(now) }
				v := Verify(n, VerifyConfig{Params: params, Checkpoint: n.id(checkpoint), Now: clock})
				if test.want != valid {
					wantInvalid(t, v, n, test.want)
				} else if err := v.Ready(t.Context()); err != nil {
					t.Errorf("Ready with a checkpoint at height %d = %v, want nil", checkpoint, err)
				}
			}
		})
	}
}

// Most testnet4 miners date a block over 20 minutes ahead to get the easiest target, and the next block with real work
// is dated before it. Unlike the table above, this uses full difficulty periods.
func TestTestnet4WithBlocksDatedAhead(t *testing.T) {
	level.Need(t, level.CI)
	params, n := scaled(chaincfg.TestNet4Params)
	params.TargetTimespan = chaincfg.TestNet4Params.TargetTimespan
	n.headers[0].Bits = hardest
	n.mine(2, spacing, hardest) // so that the median time is in the past
	for range 3 * 2016 / 2 {
		n.mine(1, 2*spacing+time.Second, easiest)
		n.mine(1, -time.Second, hardest)
	}
	now := n.headers[len(n.headers)-1].Timestamp
	n.mine(5, 24*time.Minute, easiest) // ends two hours ahead
	v := Verify(n, VerifyConfig{Params: params, Checkpoint: n.id(0), Now: func() time.Time { return now }})

	if err := v.Ready(t.Context()); err != nil {
		t.Fatalf("Ready = %v, want nil", err)
	}

	n.mine(1, time.Second, easiest)
	wantInvalid(t, v, n, "is not the expected value")
}

func TestHeaderWithoutItsWorkIsRefused(t *testing.T) {
	n := regtestNode(3)
	for last := &n.headers[3]; checkHeader(last.BlockHash(), last) == nil; {
		last.Nonce++
	}
	wantInvalid(t, verifyRegtest(n, 0), n, "higher than expected")
}

// The figures are those of blocks 30,240, 32,255 and 32,256, where mainnet's difficulty changed for the first time.
func TestRetargetMatchesMainnet(t *testing.T) {
	params := &chaincfg.MainNetParams
	c := newHeaderChain(params, BlockID{Height: 32_255})
	c.below = slices.Repeat([]headerEntry{{bits: 0x1d00ffff, time: 1262152739}}, 2016)
	c.below[32_255-30_240].time = 1261130161
	for bits, want := range map[uint32]bool{0x1d00d86a: true, 0x1d00d86b: false, 0x1d00ffff: false} {
		next := &wire.BlockHeader{Version: 1, Bits: bits, Timestamp: time.Unix(1262153464, 0)}
		err := blockchain.CheckBlockHeaderContext(next, headerAt{c, 32_255}, blockchain.BFNone, rules{params}, true)
		if (err == nil) != want {
			t.Errorf("block 32,256 with bits %08x: error %v, want accepted = %v", bits, err, want)
		}
	}
}

func TestMainnetRefusesInventedHistory(t *testing.T) {
	params := &chaincfg.MainNetParams
	checkpoint := Checkpoint(params)
	if blockchain.HashToBig(&checkpoint.Hash).Cmp(new(big.Int).Lsh(big.NewInt(1), 180)) > 0 {
		t.Errorf("checkpoint %v has too little work for a recent block", checkpoint.Hash)
	}
	n := &headerNode{headers: []wire.BlockHeader{params.GenesisBlock.Header}}
	n.mine(1, spacing, 0x207fffff)
	fromGenesis := VerifyConfig{Params: params, Checkpoint: n.id(0)}
	wantInvalid(t, Verify(n, fromGenesis), n, "higher than max")

	var why *NotReadyError
	v := Verify(n, VerifyConfig{Params: params, Checkpoint: checkpoint})
	if _, err := v.Tip(t.Context()); !errors.As(err, &why) || why.Kind != Syncing {
		t.Errorf("Tip of a chain that ends below the checkpoint = %v, want a node that is syncing", err)
	}
}

func TestChainMustContainTheCheckpoint(t *testing.T) {
	for _, warm := range []bool{false, true} {
		n := regtestNode(20)
		v := verifyRegtest(n, 10)
		if warm {
			if err := v.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		n.headers = n.headers[:5]
		n.mine(30, time.Minute, chaincfg.RegressionNetParams.PowLimitBits)
		wantInvalid(t, v, n, "checkpoint")
		if hash, err := v.BlockHashAt(t.Context(), 7); err == nil {
			t.Errorf("BlockHashAt below the checkpoint = %v, a block of the other chain; want an error", hash)
		}
	}
}

func TestEveryHeaderBelowTheCheckpointIsLinkedToIt(t *testing.T) {
	for forged := range int32(10) {
		n := regtestNode(20)
		v := verifyRegtest(n, 10)
		n.headers[forged].MerkleRoot[0]++
		if hash, err := v.BlockHashAt(t.Context(), forged); err == nil {
			t.Errorf("BlockHashAt(%d) = %v, a forged block; want an error", forged, hash)
		}
	}
}

func TestFalseHeightsAreRefused(t *testing.T) {
	n := regtestNode(20)
	v := verifyRegtest(n, 10)
	for _, height := range []int32{math.MinInt32, -1, 0, 10, 19, 21, math.MaxInt32} {
		n.tip = &BlockID{Height: height, Hash: n.id(20).Hash}
		if tip, err := v.Tip(t.Context()); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNotFound) {
			t.Errorf("Tip with block 20 at height %d = %v, %v, want ErrUnavailable only", height, tip, err)
		}
	}
}

func TestHeadersAreReadOnceAndOnlyWhenNeeded(t *testing.T) {
	const checkpoint, tip = 3000, 3000 + 2*MaxHeaders + 1
	n := regtestNode(tip)
	v := verifyRegtest(n, checkpoint)

	ctx, cancel := context.WithCancel(t.Context())
	n.before = func() {
		if v.highest.Load() > checkpoint {
			cancel()
		}
	}
	var why *NotReadyError
	if err := v.Ready(ctx); !errors.As(err, &why) || why.Kind != Syncing || !strings.Contains(why.Detail, "5000 of") {
		t.Errorf("Ready timing out after one batch = %v, want syncing at block 5000", err)
	}
	for range 2 {
		if err := v.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if want := tip - checkpoint + 2017; n.served != want {
		t.Errorf("read %d headers, want %d: those from one period below the checkpoint", n.served, want)
	}
	if hash, err := v.BlockHashAt(t.Context(), 1); err != nil || hash != n.id(1).Hash {
		t.Errorf("BlockHashAt far below the checkpoint = %v, %v, want %v", hash, err, n.id(1).Hash)
	}
}

// The node reorganizes between any two answers, and some of its branches contain an invalid block.
func TestInvalidBlocksAreNotReturnedDuringReorgs(t *testing.T) {
	level.FewCases(t)
	rapid.Check(t, func(t *rapid.T) {
		bits := chaincfg.RegressionNetParams.PowLimitBits
		n := regtestNode(8)
		v := verifyRegtest(n, 3)
		invalid := map[chainhash.Hash]bool{} // with all descendants

		branch := 0
		reorganize := func(keep int, version int32) {
			branch++
			n.headers = n.headers[:keep]
			for range rapid.IntRange(1, 6).Draw(t, "blocks") {
				n.mine(1, spacing+time.Duration(branch)*time.Second, bits, func(h *wire.BlockHeader) {
					h.Version = version
				})
				last := n.headers[len(n.headers)-1]
				invalid[last.BlockHash()] = version < 4 || invalid[last.PrevBlock]
			}
		}
		n.before = func() {
			if rapid.Bool().Draw(t, "reorganize") {
				version := rapid.SampledFrom([]int32{4, 4, 1}).Draw(t, "version")
				reorganize(rapid.IntRange(4, len(n.headers)).Draw(t, "keep"), version)
			}
		}

		for range 20 {
			n.before()
			if tip, err := v.Tip(context.Background()); err == nil && invalid[tip.Hash] {
				t.Fatalf("Tip = %v, which is invalid or builds on an invalid block", tip)
			}
		}

		n.before = nil
		reorganize(4, 4)
		if tip, err := v.Tip(context.Background()); err != nil || tip != n.id(len(n.headers)-1) {
			t.Fatalf("Tip of a valid chain at rest = %v, %v, want the node's tip", tip, err)
		}
	})
}

// A garblingNode corrupts every result of Headers.
type garblingNode struct {
	*headerNode
	garble func([]wire.BlockHeader) []wire.BlockHeader
}

func (n garblingNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	headers, err := n.headerNode.Headers(ctx, first, count)
	if first == 0 && count == 1 { // the genesis block as the checkpoint
		return headers, err
	}
	return n.garble(headers), err
}

func TestGarbledHeadersAreAContradiction(t *testing.T) {
	type headers = []wire.BlockHeader
	n := regtestNode(3)
	for name, test := range map[string]struct {
		checkpoint int
		garble     func(headers) headers
	}{
		"too few below the checkpoint": {2, func(h headers) headers { return h[:1] }},
		"none above the checkpoint":    {0, func(headers) headers { return nil }},
		"a header of another branch": {0, func(h headers) headers {
			h[len(h)-1].PrevBlock[0]++
			return h
		}},
	} {
		cfg := VerifyConfig{Params: &chaincfg.RegressionNetParams, Checkpoint: n.id(test.checkpoint)}
		if _, err := Verify(garblingNode{n, test.garble}, cfg).Tip(t.Context()); !errors.Is(err, errContradiction) {
			t.Errorf("%s: error %v, want %v", name, err, errContradiction)
		}
	}
}

package replica_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// See test/tools/testdata/logs/README.md. This test is here because only this package can apply an entry without
// running consensus.
func TestReleasedEntriesReplay(t *testing.T) {
	level.Need(t, level.CI)
	recording.ReplayAll(t, "../../..", recording.Entries, replay)
}

func replay(log *recording.Log) error {
	switch log.Setup.Name {
	case "sim":
		return replayWorld(log)
	case "puppets":
		return replica.ReplayPuppets(log)
	case "keys-cluster":
		return replayKeysCluster(log)
	}
	return fmt.Errorf("unknown setup %q", log.Setup.Name)
}

// replayWorld applies a simulated federation's log, with the same wiring as a real member. The parameters are the
// charter and core.Tuning.KeepBindings.
func replayWorld(log *recording.Log) error {
	charter, err := membership.DecodeCharter(log.Setup.Params[0])
	if err != nil {
		return err
	}

	seed := sha256.Sum256(nil) // The node is an outsider.
	cfg := core.Config{
		Charter: charter,
		Keys:    must.Get(memberkey.Derive(seed[:], 0)),
		Rand:    rand.Reader,
		Date:    func() int64 { return 0 },
		Tuning:  core.Tuning{KeepBindings: must.Get(strconv.Atoi(string(log.Setup.Params[1])))},
	}
	isWallet := func(m membership.ModuleSpec) bool { return m.Name == wallet.Name }

	return replica.Replay(log.Entries, func() *replica.Replica {
		cfg.Modules = []module.Instance{{Module: new(board), Reactor: module.Passive{}}}
		if slices.ContainsFunc(charter.Modules, isWallet) {
			cfg.Extension = wiring.New(&wiring.BitcoinConfig{ // The reactors never run, so nothing calls these.
				Node: struct{ chainstate.Node }{},
				Pool: wiring.PoolConfig{Publisher: struct{ poolstate.Publisher }{}},
			})
		}
		c, _, err := core.New(0, cfg, nil)
		return must.Get(c, err).Replica
	})
}

// A board is a copy of the simulator's module of the same name, so that the original is free to change.
type board struct {
	version uint32 // not in the snapshot

	height uint64
	news   []module.Hash
	digest module.Hash
}

func (b *board) layout(c *codec.Codec) {
	codec.Int(c, 8, &b.height)
	codec.List(c, 1, &b.news, func(hash *module.Hash) { c.Fixed(hash[:]) })
	c.Fixed(b.digest[:])
}

func (b *board) Name() string                                    { return "board" }
func (b *board) Apply(module.Env, module.MemberID, []byte) error { return nil }
func (b *board) EndEntry(module.Env)                             {}
func (b *board) Blobs() []module.Hash                            { return b.news }
func (b *board) Snapshot() []byte                                { return codec.Write(b.layout) }
func (b *board) Restore(snapshot []byte) error                   { return codec.Parse(snapshot, b.layout) }
func (b *board) NewestVersion() uint32                           { return 100 }
func (b *board) SetVersion(version uint32)                       { b.version = version }
func (b *board) Upgrade(module.Env)                              { b.absorb([]byte{byte(b.version)}) }

func (b *board) absorb(data []byte) { b.digest = module.Sum("board", slices.Concat(b.digest[:], data)) }

func (b *board) Check(_ module.View, p module.Motion) error {
	isNext := bytes.HasPrefix(p.Body, codec.Write(func(c *codec.Codec) { codec.Int(c, 8, &b.height) }))
	if len(p.Body) == 0 || p.Kind == module.Observation && !isNext {
		return replica.ErrMalformed
	}
	return nil
}

func (b *board) Decide(env module.Env, p module.Motion) error {
	if err := b.Check(env, p); err != nil {
		return err
	}

	b.absorb(p.Body)
	if p.Kind == module.Proposal {
		return nil
	}

	const keptNews = 3
	if len(b.news) == keptNews {
		b.absorb(env.Blob(b.news[0]))
		b.news = slices.Clone(b.news[1:])
		env.OpenSystemProposal(append([]byte{0xff}, b.digest[:]...))
	}
	b.news = append(b.news, env.PutBlob(bytes.Clone(p.Body)))
	b.height++
	return nil
}

package chainstate

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// The module never rescans, so it misses payments to addresses it wasn't watching yet, as well as payments it ignored
// during a dust flood. An import recovers such an output in two steps. First, the operators approve a proposal that
// identifies it. Then each member looks it up in its own Bitcoin node, and the state adopts the answer given by a
// quorum (spec chain-4).

// MaxImports is the maximum number of outputs that can be awaiting import at a time.
const MaxImports = 100

// An Import identifies a missed output and the address it pays.
type Import struct {
	OutPoint wire.OutPoint

	// Key is a treasury key, and Path is the derivation path to a key-path-only address on a watched branch. The index
	// may be outside the watched range.
	Key  bitcoin.PublicKey
	Path bitcoin.Path
}

func layoutImports(c *codec.Codec, imports *[]Import) {
	codec.Items(c, imports, func(i *Import) {
		bitcoin.LayoutOutPoint(c, &i.OutPoint)
		c.Fixed(i.Key[:])
		layoutPath(c, &i.Path)
		c.Check(i.Path.Index < 1<<31) // Higher indexes are hardened (BIP 32).
	})
	c.Check(len(*imports) > 0)
}

// ImportProposal encodes this module's only proposal, which starts tracking between 1 and MaxImports outputs from
// earlier blocks (spec chain-4).
func ImportProposal(imports []Import) []byte {
	return codec.Write(func(c *codec.Codec) { layoutImports(c, &imports) })
}

// ParseProposal decodes a proposal or returns ErrMalformed.
func ParseProposal(body []byte) ([]Import, error) {
	var imports []Import
	if !codec.Read(body, func(c *codec.Codec) { layoutImports(c, &imports) }) {
		return nil, ErrMalformed
	}
	return imports, nil
}

// A pendingImport is an output that the members have yet to look up in their nodes.
type pendingImport struct {
	number   uint64
	proposal module.ProposalID
	outPoint wire.OutPoint
	watch    Watch
}

func (p *pendingImport) layout(c *codec.Codec) {
	codec.Int(c, 8, &p.number)
	codec.Int(c, 8, &p.proposal)
	bitcoin.LayoutOutPoint(c, &p.outPoint)
	p.watch.layout(c)
}

func (m *Module) beginImport(p pendingImport) {
	m.lastImport++
	p.number = m.lastImport
	m.imports = append(m.imports, p)
}

func (m *Module) endImport(env module.Env, p pendingImport, found bool) {
	m.imports = slices.DeleteFunc(m.imports, func(other pendingImport) bool { return other.number == p.number })
	env.Emit(ImportEnded{OutPoint: p.outPoint, Proposal: p.proposal, Found: found})
}

// prepareImport checks an operator's proposal.
func (m *Module) prepareImport(p module.Motion) (action, error) {
	imports, err := ParseProposal(p.Body)
	if err != nil {
		return nil, err
	}
	if len(imports)+len(m.imports) > MaxImports {
		return nil, fmt.Errorf("%w: at most %d outputs can be imported at a time", ErrLimit, MaxImports)
	}
	for _, i := range imports {
		if m.watchedKey(i.Key) == nil || findBranch(m.branches, i.Path.Branch).owner == "" {
			return nil, fmt.Errorf("%w: %x%v", ErrUnknown, i.Key, i.Path)
		}
	}
	if !slices.ContainsFunc(imports, m.isMissed) {
		return nil, module.ErrDecided
	}

	return func(module.Env) {
		for _, i := range imports {
			owner := findBranch(m.branches, i.Path.Branch).owner
			w := Watch{Script: m.scriptAt(i.Key, i.Path), Owner: owner, Key: i.Key, Path: i.Path}
			m.beginImport(pendingImport{proposal: p.ID, outPoint: i.OutPoint, watch: w})
		}
	}, nil
}

// isMissed reports whether i's output is neither tracked nor already being looked up.
func (m *Module) isMissed(i Import) bool {
	_, isTracked := m.Output(i.OutPoint)
	return !isTracked && !slices.ContainsFunc(m.imports, func(p pendingImport) bool {
		return p.outPoint == i.OutPoint && p.watch.Key == i.Key && p.watch.Path == i.Path
	})
}

// prepareImportAnswer checks what the members' nodes reported about an imported output. The caller must check that the
// answer is for the state's tip. With an older answer, an already connected block might have spent the output, and the
// state would consider it unspent forever.
func (m *Module) prepareImportAnswer(o observation) (action, error) {
	i := slices.IndexFunc(m.imports, func(p pendingImport) bool { return p.number == o.number })
	if i < 0 {
		return nil, ErrStale
	}
	if o.utxo != nil && o.utxo.Height > m.tip().height {
		return nil, ErrMalformed
	}

	p := m.imports[i]
	return func(env module.Env) {
		m.endImport(env, p, o.utxo != nil)
		m.WatchScript(p.watch)
		if o.utxo == nil {
			return
		}

		output := Output{
			OutPoint: p.outPoint,
			Value:    o.utxo.Value,
			Watch:    p.watch,
			Height:   o.utxo.Height,
			Coinbase: o.utxo.Coinbase,
		}
		if !m.track(record{Output: output}) {
			return
		}

		tx := Tx{ID: output.OutPoint.Hash, Coinbase: output.Coinbase, Creates: []Output{output}}
		m.divert(&tx)
		m.revision++
		m.changeFilter()
		for _, observer := range m.observers {
			observer.Imported(env, tx.Creates[0])
		}
	}, nil
}

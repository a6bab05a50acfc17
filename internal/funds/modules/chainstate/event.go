package chainstate

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// Extended reports the new tip after one or more blocks were connected.
type Extended struct {
	Height bitcoin.Height
	Hash   chainhash.Hash
}

// Rewound reports that a reorg disconnected the blocks above Height, up to and including From (spec chain-11).
type Rewound struct {
	From, Height bitcoin.Height
	Hash         chainhash.Hash
}

// OutputsIgnored reports payments in a block that were too small to track during a dust flood (spec chain-8). Operators
// can import them.
type OutputsIgnored struct {
	Height bitcoin.Height
	Count  int
	Total  bitcoin.Sat
}

// RetiredKeyPaid reports a block's payments to retired keys. They're tracked like any others, but former members could
// spend them first (spec chain-10).
type RetiredKeyPaid struct {
	Total   bitcoin.Sat
	Largest Output
}

// ImportEnded reports the result of importing an output, after the members have looked it up in their nodes
// (spec chain-4).
type ImportEnded struct {
	OutPoint wire.OutPoint

	// Proposal is the ID of the operator's proposal.
	Proposal module.ProposalID

	// Found is true if the output is unspent and has the expected script, in which case it's now tracked.
	Found bool
}

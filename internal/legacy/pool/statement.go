package pool

import (
	"fmt"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// Statement is what the members sign about the balances of all miners, so that a miner need not trust the member that
// answers. It is text:
//
//	frostfed balances 1
//	block 930960
//	miners 907
//	owed 118118677 de60f2e140a17697612cbb5f7c5f859e11850dc98eac07d191089caf8430e676
//	coin 62a1...:12 118118677 5120...
//
// The members signed it with that block or one of the next 143. What they owe is the root of Table.Tree: the
// sum in satoshi, and the hash. Coins are named with their value and output script, in order; they hold that sum.
type Statement struct {
	Text   string
	Signer [32]byte // output key of an address of the pool, x-only
	Sig    [64]byte // BIP 340, of Message with Signer
}

// StatementBlock returns the block that a statement names which is signed at a height. It is another one every 144
// blocks, so that members sign the balances once a day also if nothing changes.
func StatementBlock(height bitcoin.Height) bitcoin.Height { return height - height%144 }

const statementTag = "frostfed/v1/pool/balances"

// Holding is a coin of the pool.
type Holding struct {
	OutPoint wire.OutPoint
	Amount   bitcoin.Sat
	Script   []byte
}

// StatementText returns what is to be signed at a height.
func StatementText(height bitcoin.Height, balances Table, coins []Holding) string {
	var b strings.Builder
	root := balances.Root()
	fmt.Fprintf(&b, "frostfed balances 1\nblock %d\nminers %d\n%s", StatementBlock(height), len(balances), owed(root))
	for _, c := range coins {
		fmt.Fprintf(&b, "coin %s %d %x\n", c.OutPoint, int64(c.Amount), c.Script)
	}
	return b.String()
}

func owed(root Node) string { return fmt.Sprintf("owed %d %x\n", int64(root.Sum), root.Hash) }

// States reports whether the text says that root is over all balances.
func (s *Statement) States(root Node) bool { return strings.Contains(s.Text, "\n"+owed(root)) }

// Message returns what the members sign.
func (s *Statement) Message() [32]byte { return memberkey.Hash(statementTag, []byte(s.Text)) }

// Valid reports whether the signature is right.
func (s *Statement) Valid() bool {
	message := s.Message()
	return memberkey.Verify(append([]byte{2}, s.Signer[:]...), message[:], s.Sig[:])
}

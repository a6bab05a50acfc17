package pool

import (
	"encoding/binary"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

const (
	leafTag = "frostfed/v1/balance leaf"
	nodeTag = "frostfed/v1/balance node"
)

// Node is a node of a Merkle-sum tree: a hash that commits to all balances below it, and their sum. Both
// sums of its children go into the hash, one by one: a hash of their total alone could hide debts.
type Node struct {
	Sum  bitcoin.Sat
	Hash [32]byte
}

// Step is a sibling on the way from a leaf to the root.
type Step struct {
	Node
	Right bool // the sibling is on the right
}

// Tree returns the levels of the tree over all balances, leaves first, in order of scripts. The last one is the
// root.
func (t Table) Tree() [][]Node {
	level := make([]Node, max(1, len(t)))
	for i, a := range t {
		level[i] = a.leaf()
	}
	levels := [][]Node{level}
	for len(level) > 1 {
		next := make([]Node, 0, (len(level)+1)/2)
		for i := 0; i < len(level); i += 2 {
			if i+1 == len(level) {
				next = append(next, level[i])
			} else {
				next = append(next, join(level[i], level[i+1]))
			}
		}
		level = next
		levels = append(levels, level)
	}
	return levels
}

// Root is what proofs are verified with.
func (t Table) Root() Node {
	levels := t.Tree()
	return levels[len(levels)-1][0]
}

// Proof shows that a tree has leaf i.
func Proof(tree [][]Node, i int) []Step {
	var path []Step
	for _, level := range tree[:len(tree)-1] {
		if j := i ^ 1; j < len(level) {
			path = append(path, Step{level[j], j > i})
		}
		i /= 2
	}
	return path
}

// Proves reports whether a path leads from an account to a root.
func (a Account) Proves(path []Step, root Node) bool {
	at := a.leaf()
	for _, s := range path {
		if s.Sum < 0 || s.Sum >= 1<<51 { // 21 million bitcoin: sums cannot wrap around
			return false
		}
		if s.Right {
			at = join(at, s.Node)
		} else {
			at = join(s.Node, at)
		}
	}
	return at == root
}

func (a Account) leaf() Node {
	return Node{a.Amount, memberkey.Hash(leafTag, amount(a.Amount), []byte{byte(len(a.Script))}, []byte(a.Script))}
}

func join(l, r Node) Node {
	return Node{l.Sum + r.Sum, memberkey.Hash(nodeTag, amount(l.Sum), l.Hash[:], amount(r.Sum), r.Hash[:])}
}

func amount(sat bitcoin.Sat) []byte { return binary.BigEndian.AppendUint64(nil, uint64(sat)) }

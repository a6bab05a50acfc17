package node

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// The protocol history/1 lets a node that has missed changes of members learn of them from any peer. The question is
// the number of the newest committee that the node knows, in 4 bytes, big-endian. The answer is the result of
// daemon.History, which the node verifies.

const (
	historyInterval = time.Second     // between two questions
	historyTimeout  = 5 * time.Second // for an answer
)

func (n *Node) answerHistory(ctx context.Context, from protocols.NodeID, question []byte) []byte {
	if len(question) != 4 {
		return nil
	}
	answer, _ := n.History(ctx, from, binary.BigEndian.Uint32(question), p2p.MaxAnswer) // no answer after an error
	return answer
}

// followHistory asks a random peer for newer committees whenever this node reaches too few members. The peers are seed
// nodes, former members, and members that have dialed this node. It returns when the daemon stops.
func (n *Node) followHistory() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n.history.Go(func() {
		<-n.Done()
		cancel()
	})
	for repeat.Pause(ctx, historyInterval) {
		committee, wanted, err := n.HistoryWanted(ctx)
		if peers := n.Host.Answerers(p2p.HistoryProtocol); err == nil && wanted && len(peers) > 0 {
			n.askHistory(ctx, peers[rand.N(len(peers))], committee)
		}
	}
}

// askHistory asks one peer. Errors need no handling, because the next question follows soon.
func (n *Node) askHistory(ctx context.Context, peer protocols.NodeID, committee uint32) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	answer, err := n.Host.Ask(ctx, peer, nil, p2p.HistoryProtocol, binary.BigEndian.AppendUint32(nil, committee))
	if err == nil {
		_ = n.LearnHistory(ctx, answer)
	}
}

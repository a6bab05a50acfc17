package member

import (
	"bytes"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/protocols/membership"
)

// A settableNode answers Status with its fields.
type settableNode struct {
	chain.Node
	isSynced bool
	err      error
}

func (n *settableNode) Status() (chain.NodeStatus, error) {
	return chain.NodeStatus{Synced: n.isSynced}, n.err
}

func TestLogReportsOnceWhenTheBitcoinNodeFailsAndReturns(t *testing.T) {
	var out bytes.Buffer
	inner := new(settableNode)
	n := &loggedNode{Node: inner, lifetime: t.Context(), log: slog.New(slog.NewTextHandler(&out, nil))}
	up, down := settableNode{isSynced: true}, settableNode{err: errors.New("connection refused")}
	for _, *inner = range []settableNode{up, up, down, down, {}, up} {
		_, _ = n.Status()
	}
	got := regexp.MustCompile(`answers|does not answer|is syncing`).FindAllString(out.String(), -1)
	if want := []string{"answers", "does not answer", "is syncing", "answers"}; !slices.Equal(got, want) {
		t.Errorf("the log has %q, want %q", got, want)
	}
}

func TestLogOfTheNetworkNamesMembers(t *testing.T) {
	var out bytes.Buffer
	var book nameBook
	bob, unknown := &membership.Card{Name: "bob"}, &membership.Card{Identity: [32]byte{1}}
	book.set([]*membership.Card{bob})
	log := slog.New(namingHandler{slog.NewTextHandler(&out, nil), &book})
	log.Info("up", "member", peer.ID(bob.NodeID()), "peer", peer.ID(unknown.NodeID()))
	if want := "member=bob peer=12D3"; !strings.Contains(out.String(), want) {
		t.Errorf("the log has %q, want %q in it", out.String(), want)
	}
}

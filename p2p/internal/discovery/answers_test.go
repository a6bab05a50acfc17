package discovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
)

func TestConcurrentChecksOfAServerShareAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		internet := virtualnet.New(10 * time.Millisecond)
		newHost := func() host.Host {
			h := must.Get(barehost.New(barehost.Config{Listen: true, Transport: internet.Transport()}))
			t.Cleanup(func() { h.Close() })
			return h
		}

		alice, bob := newHost(), newHost()
		var requests atomic.Int64
		bob.SetStreamHandler(Protocol, func(s network.Stream) {
			defer s.Close()
			requests.Add(1)
			s.Write([]byte{2, 8, byte(kadpb.Message_FIND_NODE)}) // an answer without peers
		})
		must.Do(t, alice.Connect(t.Context(), *host.InfoFromHost(bob)))

		sender := &requestSender{host: alice, protos: []protocol.ID{Protocol}, timeout: time.Second}
		check := kadpb.NewMessage(kadpb.Message_FIND_NODE, []byte(bob.ID()), 0)
		sendTen := func(m *kadpb.Message) int64 {
			var wg sync.WaitGroup
			for range 10 {
				wg.Go(func() {
					if answer, err := sender.SendRequest(t.Context(), bob.ID(), m); answer == nil {
						t.Errorf("got no answer: %v", err)
					}
				})
			}
			wg.Wait()
			return requests.Swap(0)
		}

		for round := range 2 {
			if got := sendTen(check); got != 1 {
				t.Errorf("ten checks in round %d cost %d requests, want 1", round, got)
			}
		}
		if got := sendTen(kadpb.NewMessage(kadpb.Message_FIND_NODE, []byte("key"), 0)); got != 10 {
			t.Errorf("ten searches cost %d requests, want 10", got)
		}

		// A caller that gives up does not make the others fail.
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		go sender.SendRequest(impatient, bob.ID(), check)
		synctest.Wait()
		sendTen(check)
	})
}

// A DHT answer is filtered or rejected if it exceeds the limits.
func TestAnswersAreChecked(t *testing.T) {
	badAnswers := 0
	sender := requestSender{badAnswers: func() { badAnswers++ }}
	request := kadpb.NewMessage(kadpb.Message_GET_PROVIDERS, []byte("key"), 0)

	good := ma.StringCast("/ip4/51.15.1.2/tcp/1").Bytes()
	bad := ma.StringCast("/ip4/192.168.1.1/tcp/1").Bytes()
	one := func(addrs ...[]byte) *kadpb.Message_Peer {
		return &kadpb.Message_Peer{Id: []byte(newPeerID(t)), Addrs: addrs}
	}
	many := make([][]byte, 5000)
	for i := range many {
		many[i] = ma.StringCast(fmt.Sprintf("/ip4/51.15.1.2/tcp/%d", i+1)).Bytes()
	}
	answerWith := func(closer ...*kadpb.Message_Peer) *kadpb.Message {
		return &kadpb.Message{Type: request.Type, CloserPeers: closer}
	}

	tests := map[string]struct {
		answer  *kadpb.Message
		isBad   bool // it is counted as a bad answer
		wantErr error
		addrs   int // number of addresses left on the one remaining peer, if there's no error
	}{
		"honest":                 {answer: answerWith(one(good)), addrs: 1},
		"private addresses":      {answer: answerWith(one(bad, good)), addrs: 1},
		"thousands of addresses": {answer: answerWith(one(many...)), isBad: true, addrs: maxAddrsPerPeer},
		"garbage addresses":      {answer: answerWith(one([]byte("garbage"), nil)), addrs: 0},
		"no peer ID": {
			answer: answerWith(&kadpb.Message_Peer{Id: []byte("nobody")}, &kadpb.Message_Peer{}, one(good)),
			isBad:  true,
			addrs:  1,
		},
		"too many peers": {
			answer:  answerWith(make([]*kadpb.Message_Peer, maxAnswerPeers+1)...),
			isBad:   true,
			wantErr: errAnswer,
		},
		"too many providers": {
			answer: &kadpb.Message{
				Type:          request.Type,
				ProviderPeers: make([]*kadpb.Message_Peer, maxAnswerProviders+1),
			},
			isBad:   true,
			wantErr: errAnswer,
		},
		"wrong reply type": {answer: &kadpb.Message{Type: kadpb.Message_PING}, isBad: true, wantErr: errAnswer},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			badAnswers = 0
			err := sender.check(request, test.answer)

			if isBad := badAnswers > 0; isBad != test.isBad {
				t.Errorf("counted as a bad answer: %t, want %t", isBad, test.isBad)
			}
			if !errors.Is(err, test.wantErr) {
				t.Fatalf("check = %v, want %v", err, test.wantErr)
			}
			if err != nil {
				return
			}

			left := test.answer.CloserPeers
			if len(left) != 1 {
				t.Fatalf("the peers %v are left, want one", left)
			}
			if got := len(left[0].Addrs); got != test.addrs {
				t.Errorf("%d addresses are left, want %d", got, test.addrs)
			}
		})
	}
}

// Only public IP addresses are accepted from the DHT.
func TestHints(t *testing.T) {
	isKept := map[string]bool{
		"/ip4/127.0.0.1/tcp/1":        false,
		"/ip6/::1/tcp/1":              false,
		"/ip6/fe80::1/tcp/1":          false,
		"/ip4/192.168.1.2/tcp/1":      false,
		"/ip4/169.254.169.254/tcp/80": false, // the metadata service of cloud providers
		"/ip4/100.64.0.1/tcp/1":       false,
		"/dns4/alice.example/tcp/1":   false, // may resolve to a private address
		"/ip4/51.15.1.2/tcp/1":        true,
		"/ip6/2a01:4f8::1/tcp/1":      true,
		"/ip4/51.15.1.2/tcp/1/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf/p2p-circuit": true,
	}
	var all, public []ma.Multiaddr
	for s, keep := range isKept {
		a := ma.StringCast(s)
		all = append(all, a)
		if keep {
			public = append(public, a)
		}
	}

	if got := (addrFilter{}).apply(slices.Clone(all)); !slices.EqualFunc(got, public, ma.Multiaddr.Equal) {
		t.Errorf("the filter kept %v, want %v", got, public)
	}
	if got := (addrFilter{local: true}).apply(slices.Clone(all)); len(got) != maxAddrsPerPeer {
		t.Errorf("the local filter kept %d addresses, want %d", len(got), maxAddrsPerPeer)
	}
}

// An untrusted address is kept for hours, so its length must be limited.
func TestLongAddresses(t *testing.T) {
	const relay = "/ip4/51.15.1.2/udp/1/quic-v1/p2p/12D3KooWMbqTJHNZ8X9ma5taE9RPwWoyJg3yrMHRAvnNAWgmHeFP/p2p-circuit"
	isGood := map[string]bool{
		relay: true,
		"/ip4/51.15.1.2/tcp/1" + strings.Repeat("/tls", 100):    false,
		"/ip4/51.15.1.2/tcp/1/sni/" + strings.Repeat("a", 1000): false,
	}

	for _, h := range []addrFilter{{local: true}, {}} {
		for addr, want := range isGood {
			if got := h.accepts(ma.StringCast(addr)); got != want {
				t.Errorf("%+v accepts %.40s: %v, want %v", h, addr, got, want)
			}
		}
	}
}

package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/httpd"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/daemon"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"

	"github.com/libp2p/go-libp2p/core/peer"
)

// maxRequest bounds a request on the wire. The largest thing in one is a PSBT of
// bitcoin.MaxPSBT (4 MiB), which is 5.4 MiB as base64 in JSON.
const maxRequest = 6 << 20

// Host is what the service asks of the network.
type Host interface {
	Peers() []p2p.PeerInfo
	Seeds() []p2p.SeedInfo
	Addrs() []string
	Reach() p2p.ReachInfo
	Probe(ctx context.Context, id protocols.NodeID) (rtt, ahead time.Duration, err error)
}

// Deps is what the service serves. All fields but Answers, Epochs, Tokens, Page, Log and Metrics are required.
type Deps struct {
	Daemon  *daemon.Daemon
	Host    Host
	Charter *membership.Charter
	Network bitcoin.Network
	Version string
	Started time.Time
	// Answers are what members said to the application of this node; nil if it makes none.
	Answers func() []*v1.JoinAnswer
	// Epochs are the proofs that this member keeps, of a federation whose members change.
	Epochs archive.Dir
	// Tokens is the file of the tokens that NewToken makes; empty: they end with the process.
	Tokens string
	// Page returns the address at which API.Page is served; nil if it is not.
	Page func() (string, error)
	// CopyState writes the database as it is now.
	CopyState func(io.Writer) error
	// Events reads what the database keeps of events, see store.Store.
	Events func(after store.Cursor) ([]store.Event, error)
	// EventsBack returns the cursor of an earlier event, see store.Store.
	EventsBack func(from store.Cursor, count int) (store.Cursor, error)
	// Reload applies the configuration file, and returns the keys that are in force now and those that wait
	// for a restart. nil: this process has no such file.
	Reload func(context.Context) (applied, restart []string, err error)
	// Stop asks the process to end and returns at once: the answer to the caller
	// still has to leave.
	Stop func()
	// Log receives a line for each call that needs more than the right to read.
	Log *slog.Logger
	// Metrics counts the limits that callers reach.
	Metrics *httpd.Metrics
}

type service struct {
	Deps
	answers   *answers
	tokens    *tokens
	keepAlive time.Duration // between two KeepAlive messages of a stream of events
}

// API serves frostfed.v1.MemberService over Connect, gRPC and gRPC-Web. Each listener has a
// handler of its own, depending on its callers: Operator, Reader or Remote.
type API struct {
	service *service
	rpc     http.Handler
	errors  *connect.ErrorWriter
}

// New returns the API of a running daemon. The error is about the file of tokens.
func New(d Deps) (*API, error) {
	tokens, err := openTokens(d.Tokens)
	if err != nil {
		return nil, err
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	s := &service{Deps: d, answers: newAnswers(), tokens: tokens, keepAlive: keepAliveInterval}
	options := connect.WithHandlerOptions(
		connect.WithReadMaxBytes(maxRequest),
		// Without compression the size of a request on the wire bounds the memory that it takes.
		connect.WithCompression("gzip", nil, nil),
		connect.WithCodec(strictJSON{"json"}),
		connect.WithCodec(strictJSON{"json; charset=utf-8"}),
		connect.WithInterceptors(guard{s}),
	)
	mux := http.NewServeMux()
	mux.Handle(frostfedv1connect.NewMemberServiceHandler(s, options))
	return &API{s, mux, connect.NewErrorWriter(options)}, nil
}

// CheckTokens returns the error that New would return for the file of tokens at path.
func CheckTokens(path string) error {
	_, err := openTokens(path)
	return err
}

// member names a peer as people know it.
func (s *service) member(id protocols.NodeID) *v1.Member {
	m := &v1.Member{PeerId: peer.ID(id).String()}
	if i := s.Charter.Index(id); i >= 0 {
		index := int32(i)
		m.Index, m.Name = &index, s.Charter.Cards[i].Name
	} else if name := s.Daemon.Name(id); name != "" {
		// It joined later, and nobody looked whether the name it chose is another's.
		m.Name = name + "@" + m.PeerId[max(0, len(m.PeerId)-6):]
	}
	return m
}

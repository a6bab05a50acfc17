package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/keystore"
	"github.com/frostfed/frostfed/internal/store"
)

// What a look at a member needs that does not start it.

// CheckSeed looks at the seed file without the passphrase.
func (d Dir) CheckSeed() error { return keystore.Check(d.keys()) }

// ReadState reads the database of a member that does not run.
func (d Dir) ReadState() (store.Contents, error) { return store.Read(d.StatePath()) }

// CopyState writes the database of a running member as it is now.
func (n *Node) CopyState(w io.Writer) error { return n.store.Copy(w) }

// Events returns what the member keeps of events, see store.Store.
func (n *Node) Events(after store.Cursor) ([]store.Event, error) { return n.store.Events(after) }

// EventsBack returns the cursor of an earlier event, see store.Store.
func (n *Node) EventsBack(from store.Cursor, count int) (store.Cursor, error) {
	return n.store.Back(from, count)
}

// ChainSource returns the configured chain backend. A light client keeps its headers
// below scratch, not in the data folder.
func (c Config) ChainSource(scratch string) (ChainSource, error) {
	network, err := bitcoin.ParseNetwork(c.Network)
	if err != nil {
		return ChainSource{}, err
	}
	return newChainSource(Dir(scratch), c.Chain, network, slog.New(slog.DiscardHandler))
}

// ErrNoFamily says that this machine has no IPv4, or no IPv6. Members listen on both, so
// it is no fault while the other one is there.
var ErrNoFamily = errors.New("this machine has no addresses of this kind")

// Bind listens on a multiaddr for a moment, to see whether somebody else does.
func Bind(addr string) error {
	a, err := ma.NewMultiaddr(addr)
	if err != nil {
		return err
	}
	network, host, err := manet.DialArgs(a)
	if err != nil {
		return err
	}
	var l io.Closer
	if strings.HasPrefix(network, "udp") {
		l, err = net.ListenPacket(network, host)
	} else {
		l, err = net.Listen(network, host)
	}
	if err != nil {
		return bindError(addr, err)
	}
	return l.Close()
}

func bindError(addr string, err error) error {
	if unspecified(addr) && (errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EADDRNOTAVAIL)) {
		return fmt.Errorf("%w: %w", ErrNoFamily, err)
	}
	return err
}

// listenable returns the addresses of a configuration that this machine has, for those who
// are about to listen. libp2p would share a port with any other process of its kind, and
// each would get half of the connections.
func listenable(addrs []string, log *slog.Logger) ([]string, error) {
	var out []string
	var missing error
	for _, a := range addrs {
		switch err := Bind(a); {
		case errors.Is(err, ErrNoFamily):
			log.Info("not listening on this address", "address", a, "err", err)
			missing = fmt.Errorf("listen on %s: %w", a, err)
		case err != nil:
			return nil, hint.Add(fmt.Errorf("listen on %s: %w", a, err), "see that it is an address of this machine, and that nobody else has the port ('ss -ltnp' shows it)")
		default:
			out = append(out, a)
		}
	}
	if len(out) == 0 {
		return nil, missing
	}
	return out, nil
}

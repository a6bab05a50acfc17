package natlab

import (
	"context"
	"io"
	"net"
	"testing"
)

// Forward proxies TCP connections from an address on the node to an address on a target, until the test ends. They
// bypass the network between the two nodes.
func (n *Node) Forward(t testing.TB, from string, target *Node, to string) {
	t.Helper()
	var listener net.Listener
	if err := n.Do(func() (err error) {
		listener, err = net.Listen("tcp", from)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				out, err := target.DialContext(context.Background(), "tcp", to)
				if err != nil {
					return
				}
				defer out.Close()
				go func() {
					_, _ = io.Copy(out, in) // an error closes the connection, which both ends notice
					_ = out.(*net.TCPConn).CloseWrite()
				}()
				_, _ = io.Copy(in, out)
			}()
		}
	}()
}

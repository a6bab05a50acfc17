package natlab

import (
	"context"
	"io"
	"net"
	"testing"
)

// Forward passes TCP connections from an address of the node to an address of a target, until the test ends. They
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
					_, _ = io.Copy(out, in) // an error ends the connection, which its ends notice
					_ = out.(*net.TCPConn).CloseWrite()
				}()
				_, _ = io.Copy(in, out)
			}()
		}
	}()
}

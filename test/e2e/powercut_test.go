package e2e

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// testPowerCut checks that the guide's validators exit when their connection dies silently, so that a service manager
// restarts them. It needs the programs that the reader saved.
func (r *reader) testPowerCut(t *testing.T) {
	level.Need(t, level.Long)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	member := r.names.Replace("127.0.0.1:9472")

	invoices := map[string]string{"validator.py": "invoice 43", "validator.mts": "invoice 44"}
	var validators []*exec.Cmd
	for file, interpreter := range map[string]string{"validator.py": "python3", "validator.mts": "node --import tsx"} {
		link := newCable(t, member)
		path := filepath.Join(r.dir, file)
		program := bytes.ReplaceAll(readFile(t, path), []byte(member), []byte(link.address))
		must.Do(t, os.WriteFile(path, program, 0o600))

		validator := r.command(ctx, "exec "+interpreter+" "+file)
		validator.Stderr = t.Output()
		must.Do(t, validator.Start())
		validators = append(validators, validator)

		// The signature needs this validator's approval, which shows that its stream is open.
		r.run(t, "fed alice sign message '"+invoices[file]+"' --key invoices --token-file shop.token")
		link.isCut.Store(true)
	}

	for _, validator := range validators {
		if err := validator.Wait(); err == nil || ctx.Err() != nil {
			t.Errorf("%v exited with %v, want it to fail on its own", validator, err)
		}
	}
}

// A cable forwards TCP connections. Once cut, it drops all data without closing anything.
type cable struct {
	address string
	isCut   atomic.Bool
}

func newCable(t *testing.T, target string) *cable {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	t.Cleanup(func() { must.Do(t, listener.Close()) })

	c := &cable{address: listener.Addr().String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go c.connect(client, target)
		}
	}()
	return c
}

// connect links a client to the target until the client hangs up.
func (c *cable) connect(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()

	go c.forward(client, server)
	c.forward(server, client)
}

func (c *cable) forward(to io.Writer, from io.Reader) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if !c.isCut.Load() {
			_, _ = to.Write(buffer[:n]) // The other direction notices a closed connection.
		}
	}
}

package natlab

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// A Node is a machine in the lab, implemented as a network namespace.
type Node struct {
	Name   string
	V4, V6 netip.Addr // host or backbone addresses; zero if the node has none

	netns string // name for iproute2
}

// Do runs f with its thread inside the namespace. Sockets that f opens stay there
// permanently; goroutines that f starts run outside.
func (n *Node) Do(f func() error) error {
	done := make(chan error)
	go func() { done <- n.do(f) }()
	return <-done
}

func (n *Node) do(f func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	there, err := os.Open("/run/netns/" + n.netns)
	if err != nil {
		return err
	}
	defer there.Close()
	if err := unix.Setns(int(there.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter %s: %w", n.netns, err)
	}
	failure := f()
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		// The thread stays locked, and so dies with this goroutine.
		return fmt.Errorf("leave %s: %w", n.netns, err)
	}
	runtime.UnlockOSThread()
	return failure
}

// Start starts a command inside the namespace.
func (n *Node) Start(cmd *exec.Cmd) error { return n.Do(cmd.Start) }

// sysctls sets kernel parameters under /proc/sys/net.
func (n *Node) sysctls(values map[string]string) error {
	return n.Do(func() error {
		for name, value := range values {
			if err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0); err != nil {
				return err
			}
		}
		return nil
	})
}

// nft loads rules atomically inside the namespace.
func (n *Node) nft(rules string) error {
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	return n.Run(cmd)
}

// ip runs iproute2 commands inside the namespace, one per line, and stops at the first failure.
func (n *Node) ip(family string, lines ...string) error {
	cmd := exec.Command("ip", family, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n"))
	return n.Run(cmd)
}

// Run runs cmd on the node and waits for it. An error includes the command's output.
func (n *Node) Run(cmd *exec.Cmd) error {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := n.Start(cmd); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s in %s: %w: %s", cmd.Args[0], n.netns, err, bytes.TrimSpace(out.Bytes()))
	}
	return nil
}

// DialContext is like net.Dialer.DialContext, but dials from inside the namespace.
func (n *Node) DialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	var dialer net.Dialer
	err = n.Do(func() error {
		conn, err = dialer.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

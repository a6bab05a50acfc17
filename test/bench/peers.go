package bench

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// The Rust libraries.
const (
	Frost     = "frost-secp256k1-tr" // the Zcash Foundation's Rust library
	frostEd   = "frost-ed25519"      // the same library with another ciphersuite
	peersName = "peers"
)

// Peers is the running helper program from the peers directory, which measures these libraries in its own process.
type Peers struct {
	in  io.WriteCloser
	out *bufio.Reader
	cmd *exec.Cmd
}

// StartPeers builds the program in dir, which takes a minute the first time, and starts it.
// It needs cargo.
func StartPeers(dir string) (*Peers, error) {
	build := exec.Command("cargo", "build", "--release", "--quiet")
	build.Dir, build.Stderr = dir, os.Stderr
	if err := build.Run(); err != nil {
		return nil, fmt.Errorf("build the peers in Rust: %w", err)
	}
	p := &Peers{cmd: exec.Command(filepath.Join(dir, "target", "release", peersName))}
	p.cmd.Stderr = os.Stderr
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = bufio.NewReader(out)
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	return p, p.cmd.Start()
}

// Close stops the program.
func (p *Peers) Close() error { return errors.Join(p.in.Close(), p.cmd.Wait()) }

// measure returns the CPU time of count operations, or 0 if the program doesn't support the operation.
func (p *Peers) measure(op string, size Size, count int) (took time.Duration, err error) {
	if _, err = fmt.Fprintln(p.in, op, size.T, size.N, count); err == nil {
		_, err = fmt.Fscanln(p.out, &took)
	}
	if err != nil {
		return 0, fmt.Errorf("ask the peers for %s: %w", op, err)
	}
	return took, nil
}

// Add returns the cases together with the program's cases for the same operations.
func (p *Peers) Add(cases []Case) ([]Case, error) {
	asked := make(map[string]bool)
	for _, c := range cases {
		if name := c.Op + c.String(); !asked[name] {
			asked[name] = true
			took, err := p.measure(c.Op, c.Size, 1)
			if err != nil {
				return nil, err
			}
			impl := Frost
			if c.Op == opEd25519Sign {
				impl = frostEd
			}
			if took > 0 {
				measure := func(count int) (time.Duration, error) { return p.measure(c.Op, c.Size, count) }
				cases = append(cases, Case{Op: c.Op, Size: c.Size, Impl: impl, Measure: measure})
			}
		}
	}
	return cases, nil
}

package sealed

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

// A pythonPeer plays bob with testdata/peer.py, which shares no code with this package.
type pythonPeer struct {
	alice  *node
	input  io.Writer
	output *bufio.Scanner
}

func startPythonPeer(t *testing.T, role string, initiator, responder int) pythonPeer {
	level.Need(t, level.CI)
	python, err := exec.LookPath("python3-noise")
	if err != nil {
		t.Skip("python3-noise is not on PATH, so interoperability is NOT checked (.ci/install creates it)")
	}

	w := newWorld(t, 3)
	context := w.config(alice).Context
	cmd := exec.CommandContext(t.Context(), python, "-B", "testdata/peer.py", role,
		hex.EncodeToString(w.secrets[bob][:]), hex.EncodeToString(w.members[alice].Overlay[:]),
		hex.EncodeToString(context[:]), strconv.Itoa(initiator), strconv.Itoa(responder))
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context may have killed it
	return pythonPeer{alice: w.nodes[alice], input: input, output: bufio.NewScanner(output)}
}

// read delivers the peer's next packet to alice.
func (p pythonPeer) read(t *testing.T) {
	t.Helper()
	if !p.output.Scan() {
		t.Fatalf("the peer stopped without sending a packet (error: %v)", p.output.Err())
	}
	packet, err := hex.DecodeString(p.output.Text())
	if err != nil {
		t.Fatal(err)
	}
	p.alice.hand(bob, packet)
}

// exchange delivers alice's packet, which must be of the given kind, and then the peer's response.
func (p pythonPeer) exchange(t *testing.T, kind byte) {
	t.Helper()
	if _, err := fmt.Fprintf(p.input, "%x\n", p.alice.one(kind)); err != nil {
		t.Fatal(err)
	}
	p.read(t)
}

func TestPythonPeerResponds(t *testing.T) {
	peer := startPythonPeer(t, "responder", alice, bob)

	peer.alice.send(bob, "hi")
	peer.exchange(t, kindFirst)
	peer.exchange(t, kindData)

	peer.alice.expect(bob, "echo hi")
}

func TestPythonPeerInitiates(t *testing.T) {
	peer := startPythonPeer(t, "initiator", bob, alice)

	peer.read(t)
	peer.exchange(t, kindAnswer)
	peer.alice.send(bob, "hi")
	peer.exchange(t, kindData)

	peer.alice.expect(bob, "hello", "echo hi")
}

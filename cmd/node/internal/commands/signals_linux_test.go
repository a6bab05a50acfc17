package commands

import (
	"bytes"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var openProposal = responses{"Approve": &pb.Proposal{Name: "proposals/7", State: pb.Proposal_STATE_OPEN}}

func TestSignalAfterAVoteIsAnUnknownOutcome(t *testing.T) {
	level.Need(t, level.CI)
	// Under nohup, the command would inherit an ignored SIGHUP. A caught signal is reset to its default instead.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(sig.String(), func(t *testing.T) {
			started := make(chan *os.Process, 1)
			url := openProposal.serve(t, func(method string, req *http.Request) {
				if method == "GetProposal" { // the command has voted, and is waiting
					(<-started).Signal(sig)
					<-req.Context().Done()
				}
			})
			var stdout bytes.Buffer
			cmd := exec.CommandContext(t.Context(), "frostfed", "key", "create", "a", "--wait", "--json", "--api", url)
			cmd.Stdout = &stdout

			must.Do(t, cmd.Start())
			started <- cmd.Process
			cmd.Wait()

			f := outcome{args: cmd.Args, code: cmd.ProcessState.ExitCode(), stdout: stdout.String()}.failure(t)
			if f.Reason != cli.ReasonOutcomeUnknown || f.Resource != "proposals/7" {
				t.Errorf("got %+v, want an unknown outcome of proposals/7", f)
			}
		})
	}
}

func TestClosedPipeAfterAVoteIsAnUnknownOutcome(t *testing.T) {
	level.Need(t, level.CI)
	url := openProposal.serve(t, func(string, *http.Request) {})
	reader, writer, err := os.Pipe()
	must.Do(t, err)
	reader.Close()
	defer writer.Close()
	cmd := exec.CommandContext(t.Context(), "frostfed", "key", "create", "a", "--api", url)
	cmd.Stdout = writer

	err = cmd.Run()

	if cmd.ProcessState.ExitCode() != cli.ExitUnknown {
		t.Errorf("the command ended with %v, want exit code %d", err, cli.ExitUnknown)
	}
}

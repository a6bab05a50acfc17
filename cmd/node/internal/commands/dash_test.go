package commands

import (
	"os"
	"testing"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestDashIsRefusedIfTheOutputNeedsAPath(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	lines := []string{
		"backup create -",
		"backup restore file --dir -",
		"bond status --export -",
		"init --name alice --dir -",
		"localnet - alice bob",
		"pool track-shares logs - --window 1 --maxdiff 1 --network signet",
		"pool watchtower - --mirror files --federation 1 --network signet",
		"relay --dir -",
		"rescue plan - --recovery file --signers alice",
		"rescue sign - --recovery file --backup file",
		"rescue finish - --recovery file",
		"rescue bond plan - --recovery file --scan file --to address --fee-rate 1 --signers alice",
		"rescue bond exit - --recovery file --scan file --to address --fee-rate 1 --backup file",
	}
	const want = "can't be standard input or output"

	for _, line := range lines {
		t.Run(line, func(t *testing.T) { terminal{t, t.TempDir()}.run(line, cli.ExitUsage, want) })
	}
	terminal{t, "-"}.run("init --name alice", cli.ExitUsage, "FROSTFED_DIR "+want)

	if files := must.Get(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("the commands created %v, want nothing", files)
	}
}

func TestUnexpandedTildeIsRefusedInADirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	lines := []string{
		"init --name alice --dir=~/node",
		"localnet ~ alice bob",
		"pool watchtower ~alice/files --mirror files --federation 1 --network signet",
		"relay --dir ~/relay",
	}
	const want = "~ is not expanded"

	for _, line := range lines {
		t.Run(line, func(t *testing.T) { terminal{t, t.TempDir()}.run(line, cli.ExitUsage, want) })
	}
	terminal{t, "~/node"}.run("init --name alice", cli.ExitUsage, "FROSTFED_DIR: "+want)
	terminal{t, "$HOME/node"}.run("init --name alice", cli.ExitUsage, `FROSTFED_DIR: \$ is not expanded`)

	if files := must.Get(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("the commands created %v, want nothing", files)
	}
}

func TestOutDashIsStandardOutput(t *testing.T) {
	c := newCluster(t, 2)
	c.EnsureKey("app", frostfed.WithSuite(frostfed.Ed25519))
	alice := terminalsOf(t, c)[0]
	evidence := &pb.Evidence{Name: "evidence/4f", Pem: []byte("the evidence")}
	node := responses{
		"ListEvidence": &pb.ListEvidenceResponse{Evidence: []*pb.Evidence{evidence}},
		"GetEvidence":  evidence,
	}
	dir := t.TempDir()
	t.Chdir(dir)

	alice.run("sign message hello --key app --out -", cli.ExitOK, `^\w{128}$`)
	node.execute(t, "", "member evidence 4f --out -").want(t, cli.ExitOK, "^the evidence$")

	// The commands that weren't run above must treat the flag in the same way.
	walk(rootCmd(new(cli.App)), func(c *cobra.Command) {
		out := c.Flag("out")
		if out == nil {
			return
		}
		must.Do(t, out.Value.Set("-"))
		if path := out.Value.String(); path != "" {
			t.Errorf("%s --out - writes to the file %q, want standard output", c.CommandPath(), path)
		}
	})

	if files := must.Get(os.ReadDir(dir)); len(files) > 0 {
		t.Errorf("the commands created %v, want nothing", files)
	}
}

// Package local implements 'frostfed demo local'. It serves a regtest chain, runs each member as a child process, and
// only talks to the members through their API. Release builds exclude it because it mines blocks.
package local

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/demo"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
)

const (
	blockInterval = 5 * time.Second
	startTimeout  = 3 * time.Minute // covers all of startup, even on a loaded machine
)

// Cmd returns the 'frostfed demo local' command.
func Cmd(a *cli.App) *cobra.Command {
	var hasPool bool
	cmd := &cobra.Command{
		Use:   "local",
		Short: "Run a local federation to experiment with",
		Long: `Start four members and a fifth node that's ready to join, each in its own process, with a
regtest chain and a funded wallet. The command prints dashboard links and things to try.
Signing requests are approved automatically; payouts and membership changes need your
votes.

With --pool, the federation holds a mining pool's rewards instead. The pool keeps finding
blocks, and the members pay four sample miners every two or three minutes.

Press Ctrl-C to stop everything, and run the command again to resume. All state is kept in
./local (./local-pool with --pool), or the directory set with --dir. Delete that directory
to start over.

JSON: an object with two lists: members (each with name, pid and dashboard) and things
(suggestions to try, each with title and commands). With --pool, miners and minersPage are
filled in too.`,
		Example: `  frostfed demo local
  frostfed demo local --pool`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			defaultDir := "local"
			if hasPool {
				defaultDir = "local-pool"
			}
			f := &federation{App: a, dir: workDir(filepath.Clean(cmp.Or(a.DirFlag, defaultDir)))}
			err := f.run(cmd.Context(), hasPool)
			if cmd.Context().Err() != nil {
				return nil // Ctrl-C is the normal way to exit
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&hasPool, "pool", false, "run a mining pool that pays sample miners")
	return cmd
}

// A federation is the state of one run of the command. It's only used from the goroutine that calls run.
type federation struct {
	*cli.App
	dir   workDir
	chain *regtest.Chain
	pool  *demo.LivePool // nil without --pool

	members []*member    // every member started so far, in the order of names
	exited  chan *member // buffered to fit all members
	running sync.WaitGroup
}

// run runs the federation, and doesn't return until all members have exited.
func (f *federation) run(ctx context.Context, hasPool bool) (err error) {
	parent := os.Getppid()
	lock, err := f.dir.open(ctx, hasPool)
	if err != nil {
		return err
	}
	defer func() { err = hint.Join(err, lock.Close()) }()

	listener, err := f.dir.listen(hasPool)
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := f.dir.install(); err != nil {
		return err
	}

	if f.chain, err = regtest.Open(f.dir.path(chainDir)); err != nil {
		return err
	}
	defer func() { err = hint.Join(err, f.chain.Close()) }()

	routes := http.NewServeMux()
	routes.Handle("/", chaintest.Handler(f.chain))
	if hasPool {
		f.pool = demo.NewLivePool(f.chain, f.Err)
		routes.HandleFunc(demo.WeightsPath, f.pool.ServeWeights)
	}
	server := &http.Server{Handler: routes, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }() // the members will report it if the chain stops responding
	defer server.Close()

	ctx, stop := context.WithCancel(ctx)
	defer f.running.Wait()
	defer stop()
	f.exited = make(chan *member, len(names))
	if err := f.start(ctx); err != nil {
		return err
	}
	return f.serve(ctx, parent)
}

// serve mines blocks and responds to the user until ctx ends.
func (f *federation) serve(ctx context.Context, parent int) error {
	interval, tick := blockInterval, f.mineBlock
	if f.pool != nil {
		interval, tick = time.Second, f.pool.Tick
	}

	enterPresses := f.enterPresses(ctx)
	ticks := time.Tick(interval)
	for !goRunExited(parent) {
		select {
		case <-ctx.Done():
			return nil
		case m := <-f.exited:
			if ctx.Err() == nil {
				fmt.Fprintf(f.Err, "%s stopped (%v) and will restart with the demo.\n", m.name, m.cmd.ProcessState)
			}
		case <-enterPresses:
			f.printFreshLinks(ctx)
		case <-ticks:
			if err := tick(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *federation) mineBlock(context.Context) error {
	_, err := f.chain.Mine(1, chaintest.Script())
	return err
}

// goRunExited reports whether this process was started by a 'go run' that has since been killed, which leaves its
// child running. It's fine for any other parent to exit, as a shell does after nohup.
func goRunExited(parent int) bool {
	return strings.Contains(os.Args[0], "go-build") && os.Getppid() != parent
}

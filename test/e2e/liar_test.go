package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/legacy/archive"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/legacy/puppet"
)

// lieCommand makes this test program, run with it, the daemon of a liar: the program that
// people run cannot lie.
const lieCommand = "lie"

// startLiar runs a daemon on the member's folder whose partial signatures are wrong.
func (m *member) startLiar() {
	m.t.Helper()
	self, err := os.Executable()
	if err != nil {
		m.t.Fatal(err)
	}
	m.startAs(self, lieCommand, m.dir, m.phrase)
}

// lie runs until it is killed, or fails.
func lie(folder, phraseFile string) error {
	dir := node.Dir(folder)
	phrase, err := os.ReadFile(phraseFile)
	if err != nil {
		return err
	}
	keys, err := dir.OpenKeys(bytes.TrimSuffix(phrase, []byte("\n")))
	if err != nil {
		return err
	}
	cfg, err := node.LoadConfig(folder)
	if err != nil {
		return err
	}
	charter, err := dir.Charter()
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(context.Background())
	lies := puppet.New(charter, keys.ID(), keys.HostKey)
	lies.SignWrongly()
	n, err := node.Start(ctx, node.Options{Dir: dir, Config: cfg, Charter: charter, Keys: keys, Version: "liar",
		Log: slog.New(slog.NewJSONHandler(os.Stderr, nil)), Network: lies.Network(ctx)})
	if err != nil {
		return err
	}
	service, err := api.New(api.Deps{Daemon: n.Daemon, Host: n.Host, Charter: charter, Network: n.Network, Version: "liar", Epochs: archive.Dir(dir.Epochs()),
		Started: time.Now(), CopyState: n.CopyState, Events: n.Events, EventsBack: n.EventsBack, Stop: func() {}})
	if err != nil {
		return errors.Join(err, n.Close())
	}
	l, err := api.Listen(dir.Socket(), 0o600)
	if err != nil {
		return errors.Join(err, n.Close())
	}
	group.Go(func() error { return api.Serve(ctx, l, service.Operator()) })
	group.Go(n.Daemon.Wait)
	return errors.Join(group.Wait(), n.Close())
}

// liar is what TestMain runs instead of tests, if it is asked to.
func liar() (code int, asked bool) {
	if len(os.Args) != 4 || os.Args[1] != lieCommand {
		return 0, false
	}
	fmt.Fprintln(os.Stderr, lie(os.Args[2], os.Args[3]))
	return 1, true
}

package daemon

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/blocking"
	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/errno"
	"github.com/frostfed/frostfed/internal/base/opaque"
	"github.com/frostfed/frostfed/internal/base/repeat"
	internalfunds "github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/server/httpd"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// addressPoll is the maximum delay before a new address is written to pool.address_file.
const addressPoll = 5 * time.Second

// maxLookupCost is more CPU time than a lookup in a full payment history needs.
const maxLookupCost = 100 * time.Millisecond

// inDir resolves path relative to the data directory.
func inDir(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// PublishPool serves pool.public and keeps pool.address_file up to date until stop is called.
func PublishPool(ctx context.Context, m *frostfed.Member, o Options, log *slog.Logger) (stop func(), err error) {
	p := o.File.Pool
	var listener net.Listener
	if p.Public != "" {
		listener, err = new(net.ListenConfig).Listen(ctx, "tcp", p.Public)
		if err != nil {
			return nil, fmt.Errorf("pool.public: %w: %w", config.ErrUnavailable, errno.ExplainListen(err))
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if listener != nil {
		log.Info("serving pool files and the miners' page", "url", "http://"+listener.Addr().String())
		history := http.NewServeMux()
		internalfunds.Of(opaque.Unwrap(m)).Pool().ServeHistory(history)
		site := publicSite(watchtower.Dir(inDir(o.Dir, o.File.Funds.Pool.Dir)), history)
		server := httpd.Server{Name: "pool.public", Handler: site, Log: log}
		running.Go(func() {
			if err := server.Serve(ctx, listener); err != nil {
				log.Error("pool file server failed", "err", err)
				opaque.Unwrap(m).SetProblem("the operator restarts this node to serve pool.public again", err)
			}
		})
	}
	if p.AddressFile != "" {
		running.Go(func() { keepAddressFile(ctx, m, inDir(o.Dir, p.AddressFile), o.File.Network, log) })
	}

	stop = func() {
		cancel()
		running.Wait()
	}
	return stop, nil
}

// publicSite returns the handler for pool.public. Searching a large history takes far longer than serving a file, so
// anonymous clients only get a share of the CPU time for it.
func publicSite(files watchtower.Dir, history http.Handler) http.Handler {
	site := http.NewServeMux()
	site.Handle("/", poolsite.Handler(files))
	site.Handle("/history/", httpd.Paced(maxLookupCost, history))
	return site
}

// keepAddressFile rewrites the address file whenever it's out of date. It logs each new problem once.
func keepAddressFile(ctx context.Context, m *frostfed.Member, path, network string, log *slog.Logger) {
	var problem string // the last problem logged
	var writes blocking.Queue
	for {
		// If the member withholds the address, it has to come out of the file too.
		address, err := funds.PoolOf(m).Address(ctx)
		var warning string
		switch {
		case errors.Is(err, frostfed.ErrNotMember):
			warning, err = err.Error(), nil
		case err == nil || errors.Is(err, funds.ErrStaleAddress):
			warning, err = funds.PoolOf(m).AddressWarning(ctx)
		}
		if err == nil {
			err = writes.Do(func() error { return writeAddressFile(path, network, address, warning) })
			opaque.Unwrap(m).SetProblem("the operator makes pool.address_file writable", err)
		}

		switch {
		case err == nil || ctx.Err() != nil:
			problem = ""
		case errors.Is(err, funds.ErrNoPool), errors.Is(err, funds.ErrNoFunds):
			log.Warn("pool.address_file is set, but this federation has no pool")
			return
		case err.Error() != problem:
			problem = err.Error()
			log.Error("failed to write pool.address_file; pool nodes may pay an old address", "err", err)
		}

		if !repeat.Pause(ctx, addressPoll) {
			return
		}
	}
}

func writeAddressFile(path, networkName, address, warning string) error {
	network, err := bitcoin.ParseNetwork(networkName)
	if err != nil {
		return err
	}

	fields := make(map[string]string)
	if address != "" {
		script, err := bitcoin.ParseAddress(network, address)
		if err != nil {
			return err
		}
		fields["address"] = address
		fields["script"] = hex.EncodeToString(script)
	}
	if warning != "" {
		fields["addressWarning"] = warning
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	text = append(text, '\n')

	// Writing would replace the link, and pool nodes that read its target would keep paying an old address.
	if _, err := os.Readlink(path); err == nil {
		return fmt.Errorf("%s is a symbolic link; set pool.address_file to its target and restart", path)
	}
	if old, err := durable.Read(path, int64(len(text))); err == nil && string(old) == string(text) {
		return nil
	}
	return durable.Replace(path, text, 0o644)
}

package main

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/api"
	"github.com/frostfed/frostfed/internal/repeat"
)

// keepSocket runs serve on l, a listener of api.Listen with this mode, until ctx ends. If the socket's file is
// deleted, for example by a cleaner of temporary files, it makes the socket again.
func keepSocket(
	ctx context.Context, l net.Listener, mode fs.FileMode, serve func(context.Context, net.Listener) error,
	log *slog.Logger,
) error {
	path := l.Addr().String()
	for {
		serving, deleted := context.WithCancel(ctx)
		go func() {
			defer deleted()
			for repeat.Pause(serving, time.Second) {
				if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
					return
				}
			}
		}()
		err := serve(serving, l)
		wasDeleted := serving.Err() != nil && ctx.Err() == nil
		deleted()
		if !wasDeleted {
			return err
		}
		log.Warn("the socket was deleted; making it again", "socket", path)
		// The member goes on signing while the socket's folder is missing.
		for l, err = api.Listen(path, mode); err != nil; l, err = api.Listen(path, mode) {
			if !repeat.Pause(ctx, time.Second) {
				return nil
			}
		}
	}
}

package logging

import (
	stdlog "log"
	"log/slog"
	"strings"

	golog "github.com/ipfs/go-log/v2"
	"github.com/libp2p/go-libp2p/gologshim"
	"go.uber.org/zap/zapcore"
)

// CaptureLibraries sends to log what libraries would write to standard error in formats of their own: package log,
// which net/http and QUIC use, libp2p, and the DHT. It changes global state, so only a program may call it, before
// it starts libp2p.
//
// The lines are warnings, because level error is kept for events that need a person. They are limited as by Limit,
// and the library's text goes into the field "text", because peers can influence it.
func CaptureLibraries(log *slog.Logger) {
	log = Limit(log)
	stdlog.SetFlags(0)
	stdlog.SetOutput(libraryWriter{log, "standard"})
	gologshim.SetDefaultHandler(errorsOf(libraryWriter{log, "libp2p"}))
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{NameKey: "logger", MessageKey: "msg"})
	golog.SetPrimaryCore(zapcore.NewCore(encoder, zapcore.AddSync(libraryWriter{log, "DHT"}), zapcore.ErrorLevel))
}

// errorsOf returns a handler that writes records of level error to w, without their time and level.
func errorsOf(w libraryWriter) slog.Handler {
	return slog.NewTextHandler(w, &slog.HandlerOptions{
		Level: slog.LevelError,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		},
	})
}

// libraryWriter turns each write into one event.
type libraryWriter struct {
	log     *slog.Logger
	library string
}

func (w libraryWriter) Write(text []byte) (int, error) {
	w.log.Warn("message from the "+w.library+" library", "text", strings.TrimSpace(string(text)))
	return len(text), nil
}

// Package logging writes the log of a daemon: one event per line, in one format, without ever blocking the caller,
// and with limits on what peers can make it write.
package logging

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	// maxQueue is how many bytes may wait for a slow reader of the log.
	maxQueue = 1 << 20
	// maxValue is the longest text in a line, in bytes. Container runtimes split lines at 16 KiB.
	maxValue = 2 << 10
	// flushTimeout is how long Close waits for the reader of the log.
	flushTimeout = 2 * time.Second
)

// Log is a logger that writes in the background. While its output is blocked, closed or full, it drops lines. When
// the output works again, it logs how many lines were lost.
type Log struct {
	*slog.Logger
	queue *queue
}

// New returns a Log that writes JSON or logfmt text to out. The caller must call Close.
func New(out io.Writer, json bool, level slog.Leveler) *Log {
	handler := func(w io.Writer) slog.Handler {
		options := &slog.HandlerOptions{Level: level, ReplaceAttr: shorten}
		if json {
			return slog.NewJSONHandler(w, options)
		}
		return slog.NewTextHandler(w, options)
	}

	q := &queue{out: out, format: handler, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go q.run()
	return &Log{slog.New(handler(q)), q}
}

// Close waits a short time for the waiting lines to be written. Later lines are dropped.
func (l *Log) Close() {
	l.queue.mu.Lock()
	l.queue.closed = true
	close(l.queue.wake)
	l.queue.mu.Unlock()

	select {
	case <-l.queue.done:
	case <-time.After(flushTimeout):
	}
}

// shorten cuts strings and errors to maxValue bytes.
func shorten(_ []string, a slog.Attr) slog.Attr {
	var text string
	switch v := a.Value.Any().(type) {
	case string:
		text = v
	case error:
		text = v.Error()
	}
	if len(text) > maxValue {
		return slog.String(a.Key, strings.ToValidUTF8(text[:maxValue], "")+" (truncated)")
	}
	return a
}

// queue holds lines between the goroutines that log and the goroutine that writes.
type queue struct {
	out    io.Writer
	format func(io.Writer) slog.Handler
	wake   chan struct{} // holds a token while lines wait
	done   chan struct{} // closed when run has returned

	mu      sync.Mutex
	lines   [][]byte
	size    int  // of lines, in bytes
	dropped int  // lines that came after those in lines and found no room
	closed  bool // Log.Close has closed wake

	// Only run uses these fields.
	lost int  // lines whose loss is not reported yet
	torn bool // the output ends in the middle of a line
}

// Write takes one line, as the handlers of slog write them. It never blocks and never fails.
func (q *queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.size+len(line) > maxQueue {
		q.dropped++
		return len(line), nil
	}

	q.lines = append(q.lines, bytes.Clone(line))
	q.size += len(line)
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return len(line), nil
}

// run writes the waiting lines until the log is closed.
func (q *queue) run() {
	defer close(q.done)
	for range q.wake {
		q.mu.Lock()
		lines, dropped := q.lines, q.dropped
		q.lines = nil
		q.size = 0
		q.dropped = 0
		q.mu.Unlock()

		for _, line := range lines {
			if !q.write(line) {
				q.lost++
			}
		}
		q.lost += dropped

		if q.lost == 0 {
			continue
		}
		if q.write(q.lossReport()) {
			q.lost = 0
		}
	}
}

// write writes one line. If a full disk cut the previous line short, it ends that line first.
func (q *queue) write(line []byte) (ok bool) {
	if q.torn {
		line = append([]byte{'\n'}, line...)
	}
	n, err := q.out.Write(line)
	if n > 0 {
		q.torn = line[n-1] != '\n'
	}
	return err == nil
}

func (q *queue) lossReport() []byte {
	r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were lost because the output was blocked or failed", 0)
	r.Add("lines", q.lost)
	var line bytes.Buffer
	_ = q.format(&line).Handle(context.Background(), r) // writing to a buffer does not fail
	return line.Bytes()
}

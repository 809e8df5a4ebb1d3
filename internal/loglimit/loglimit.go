// Package loglimit limits the rate of log lines, so that a client that repeats a request cannot fill the disk or bury other lines. A node wraps its
// logger once, and every line is then limited unless its source opts out.
//
// Each message has its own token bucket. Lines about a partition or a file have one bucket for each partition or file, because an event such as a
// power loss affects thousands of them and the operator needs every name.
package loglimit

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// Burst is the number of lines with the same message that pass before the rate drops to one line per interval.
	Burst    = 50
	interval = time.Second
	// maxBuckets limits the memory to about 2 MB. Clients cannot choose the keys, so it is safe to discard all buckets at the limit.
	maxBuckets = 10_000
)

// New returns a logger that limits the lines of log. Debug lines are not limited. The first line after a gap has the number of suppressed lines in
// the attribute lines_left_out_before.
func New(log *slog.Logger) *slog.Logger {
	return slog.New(handler{Handler: log.Handler(), buckets: &buckets{byKey: map[key]*bucket{}}})
}

// Exempt returns a logger that is not limited, for lines that must never be lost.
func Exempt(log *slog.Logger) *slog.Logger {
	return slog.New(optionHandler{log.Handler(), options{exempt: true}})
}

// Separate returns a logger with buckets of its own for a class of lines, so that one cause of a message cannot hide another. Clients must not be
// able to choose the class.
func Separate(log *slog.Logger, class string) *slog.Logger {
	return slog.New(optionHandler{log.Handler(), options{class: class}})
}

// options travel in the context of a line, so that they reach the limiter through any handler that wraps it.
type options struct {
	exempt bool
	class  string
}

type optionsKey struct{}

type optionHandler struct {
	slog.Handler
	options options
}

// Handle implements slog.Handler.
func (h optionHandler) Handle(ctx context.Context, r slog.Record) error {
	return h.Handler.Handle(context.WithValue(ctx, optionsKey{}, h.options), r)
}

// WithAttrs implements slog.Handler.
func (h optionHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return optionHandler{h.Handler.WithAttrs(attrs), h.options}
}

// WithGroup implements slog.Handler.
func (h optionHandler) WithGroup(name string) slog.Handler {
	return optionHandler{h.Handler.WithGroup(name), h.options}
}

type handler struct {
	slog.Handler
	buckets *buckets
	scope   string
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	o, _ := ctx.Value(optionsKey{}).(options)
	if o.exempt || r.Level < slog.LevelInfo {
		return h.Handler.Handle(ctx, r)
	}
	k := key{message: r.Message, class: o.class, scope: h.scope}
	for a := range r.Attrs {
		k.scope += scopeOf(a)
	}
	suppressed, pass := h.buckets.take(k, r.Time)
	if !pass {
		return nil
	}
	if suppressed > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("lines_left_out_before", suppressed))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		h.scope += scopeOf(a)
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}

// scopeOf returns the value of an attribute that selects a bucket. These attributes must name something that exists on the node, and never text from
// a request.
func scopeOf(a slog.Attr) string {
	switch a.Key {
	case "listener", "partition", "path":
		return " " + a.Value.String()
	}
	return ""
}

type key struct{ message, class, scope string }

type bucket struct {
	fullAt     time.Time // when all tokens will have been refilled
	suppressed int
}

type buckets struct {
	mu    sync.Mutex
	byKey map[key]*bucket
}

// take reports whether a line may be logged, and how many lines were suppressed since the last one.
func (all *buckets) take(k key, now time.Time) (suppressed int, pass bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	b := all.byKey[k]
	if b == nil {
		if len(all.byKey) >= maxBuckets {
			clear(all.byKey)
		}
		b = new(bucket)
		all.byKey[k] = b
	}
	debt := max(0, b.fullAt.Sub(now)) + interval
	if debt > Burst*interval {
		b.suppressed++
		return 0, false
	}
	suppressed = b.suppressed
	*b = bucket{fullAt: now.Add(debt)}
	return suppressed, true
}

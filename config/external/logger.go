package external

import (
	"context"
	"log/slog"
)

// RedactingLogger returns a logger that passes errors, and the attributes that name a configured location, through redact. Other attributes are left
// alone, so that a topic or principal that resembles a config value is still logged correctly.
func RedactingLogger(logger *slog.Logger, redact func(string) string) *slog.Logger {
	return slog.New(redactingHandler{logger.Handler(), redact})
}

type redactingHandler struct {
	slog.Handler
	redact func(string) string
}

var locationKeys = map[string]bool{"error": true, "file": true, "path": true, "url": true, "host": true, "keytab": true, "source": true}

func (h redactingHandler) attr(a slog.Attr) slog.Attr {
	if _, isError := a.Value.Any().(error); !isError && !locationKeys[a.Key] {
		return a
	}
	text := a.Value.String()
	if hidden := h.redact(text); hidden != text {
		return slog.String(a.Key, hidden)
	}
	return a
}

// Handle implements slog.Handler.
func (h redactingHandler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		out.AddAttrs(h.attr(a))
	}
	return h.Handler.Handle(ctx, out)
}

// WithAttrs implements slog.Handler.
func (h redactingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range attrs {
		attrs[i] = h.attr(attrs[i])
	}
	return redactingHandler{h.Handler.WithAttrs(attrs), h.redact}
}

// WithGroup implements slog.Handler.
func (h redactingHandler) WithGroup(name string) slog.Handler {
	return redactingHandler{h.Handler.WithGroup(name), h.redact}
}

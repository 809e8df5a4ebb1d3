package cli

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
)

// uniqueKeys is a handler that numbers repeated keys, as in component and component_2. Nested components log the same key, and log stores such as
// Elasticsearch reject a JSON object with a duplicate.
type uniqueKeys struct {
	slog.Handler
	used []string // the keys that the current object already has
}

func withUniqueKeys(h slog.Handler) slog.Handler {
	return uniqueKeys{h, []string{slog.TimeKey, slog.LevelKey, slog.MessageKey}}
}

// rename returns a with a key that is not in used, and adds that key to used.
func rename(a slog.Attr, used *[]string) slog.Attr {
	for key, n := a.Key, 2; key != "" && slices.Contains(*used, a.Key); n++ {
		a.Key = key + "_" + strconv.Itoa(n)
	}
	*used = append(*used, a.Key)
	return a
}

func (h uniqueKeys) Handle(ctx context.Context, r slog.Record) error {
	renamed, used := slog.NewRecord(r.Time, r.Level, r.Message, r.PC), slices.Clone(h.used)
	for a := range r.Attrs {
		renamed.AddAttrs(rename(a, &used))
	}
	return h.Handler.Handle(ctx, renamed)
}

func (h uniqueKeys) WithAttrs(attrs []slog.Attr) slog.Handler {
	renamed, used := make([]slog.Attr, len(attrs)), slices.Clone(h.used)
	for i, a := range attrs {
		renamed[i] = rename(a, &used)
	}
	return uniqueKeys{h.Handler.WithAttrs(renamed), used}
}

func (h uniqueKeys) WithGroup(name string) slog.Handler {
	return uniqueKeys{Handler: h.Handler.WithGroup(name)}
}

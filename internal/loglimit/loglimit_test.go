package loglimit

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func limited() (*slog.Logger, *bytes.Buffer) {
	var out bytes.Buffer
	return New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))), &out
}

func TestOnlyRepeatedLinesAreLimited(t *testing.T) {
	const lines = 2 * maxBuckets
	for name, c := range map[string]struct {
		log  func(*slog.Logger, int)
		want int
	}{
		"names that a client chooses": {func(l *slog.Logger, i int) { l.With("group", i).Error("m", "topic", i) }, Burst},
		"two messages":                {func(l *slog.Logger, i int) { l.Info(strconv.Itoa(i % 2)) }, 2 * Burst},
		"two classes":                 {func(l *slog.Logger, i int) { Separate(l, strconv.Itoa(i%2)).Info("m") }, 2 * Burst},
		"one partition":               {func(l *slog.Logger, _ int) { l.Warn("m", "partition", "a-0") }, Burst},
		"many partitions":             {func(l *slog.Logger, i int) { l.With("partition", i).Warn("m") }, lines},
		"many files":                  {func(l *slog.Logger, i int) { l.Warn("m", "path", i) }, lines},
		"library errors":              {func(l *slog.Logger, i int) { ForLibrary(l, "m").Print("a\n", i) }, Burst},
		"exempt":                      {func(l *slog.Logger, _ int) { Exempt(l.With("a", 1)).Info("m") }, lines},
		"debug":                       {func(l *slog.Logger, _ int) { l.Debug("m") }, lines},
	} {
		synctest.Test(t, func(t *testing.T) {
			log, out := limited()
			for i := range lines {
				c.log(log, i)
			}
			if got := strings.Count(out.String(), "\n"); got != c.want {
				t.Errorf("%s: got %d lines, want %d", name, got, c.want)
			}
			if n := len(log.Handler().(handler).buckets.byKey); n > maxBuckets {
				t.Errorf("%s: got %d buckets, want at most %d", name, n, maxBuckets)
			}
		})
	}
}

func TestNextLineCountsSuppressedLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, out := limited()
		for range Burst + 7 {
			log.Info("m")
		}
		out.Reset()
		time.Sleep(interval)
		log.Info("m")
		log.Info("m")
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "lines_left_out_before=7\n") {
			t.Errorf("got %q, want one line that counts 7 suppressed lines", got)
		}
	})
}

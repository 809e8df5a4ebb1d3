package raft

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/logger"
)

// quietFor is how long one complaint of dragonboat is not repeated: it says the
// same sentence at every message to a peer that is down.
const quietFor = 10 * time.Second

var routeOnce sync.Once

// routeLogs sends what dragonboat logs to a logger. Dragonboat has one logger
// for the whole process, so that the first call wins.
func routeLogs(l *slog.Logger) {
	routeOnce.Do(func() {
		logger.SetLoggerFactory(func(pkg string) logger.ILogger {
			return &bridge{log: l.With("component", "dragonboat/"+pkg), said: map[string]time.Time{}}
		})
	})
}

// bridge is a logger of dragonboat's on slog. Dragonboat's infos are debug lines
// here: they tell of its parts, not of the cluster.
type bridge struct {
	log  *slog.Logger
	mu   sync.Mutex
	said map[string]time.Time // by format, which are constants of dragonboat
}

// SetLevel does nothing: slog's handler decides.
func (b *bridge) SetLevel(logger.LogLevel) {}

// Debugf drops the line: dragonboat formats them at every message.
func (b *bridge) Debugf(string, ...any) {}

// Infof logs at debug level.
func (b *bridge) Infof(format string, args ...any) { b.say(slog.LevelDebug, format, args) }

// withoutTLS is what dragonboat says of its own transport. Raft's messages go by
// ours, which has mutual TLS wherever they leave the machine.
const withoutTLS = "mutual TLS disabled, communication is insecure"

// manyTicks is what dragonboat says when raft gets several ticks at once, as pulse.go has it.
const manyTicks = "%s had %d LocalTick msgs in one batch"

// Warningf logs at info level, each kind of line once in quietFor.
func (b *bridge) Warningf(format string, args ...any) {
	if format != withoutTLS && format != manyTicks {
		b.say(slog.LevelInfo, format, args)
	}
}

// Errorf logs at warning level, each kind of line once in quietFor.
func (b *bridge) Errorf(format string, args ...any) { b.say(slog.LevelWarn, format, args) }

// lostEnd is what dragonboat says when the leader counts on entries that this
// controller acknowledged and does not have.
const lostEnd = "invalid commitTo index %d, lastIndex() %d"

// exit ends the process; tests set another one.
var exit = os.Exit

// Panicf logs and panics: dragonboat cannot go on. Where the cause is a directory put
// back from an old copy, nobody needs the stack: the process ends with what to do.
func (b *bridge) Panicf(format string, args ...any) {
	if format == lostEnd && len(args) == 2 {
		b.log.Error(fmt.Sprintf("this controller had acknowledged the metadata up to raft index %v, and its directory has it up to %v: "+
			"the directory was put back from an old copy, "+
			"or has lost its end. What it promised to the other controllers is gone, so that it must not go on: "+
			"move the directory __cluster_metadata-0 out of the log directory and run `kvorum storage replace-controller`", args...))
		exit(1)
	}
	text := fmt.Sprintf(format, args...)
	b.log.Error(text)
	panic(text)
}

func (b *bridge) say(level slog.Level, format string, args []any) {
	if !b.log.Enabled(context.Background(), level) {
		return
	}
	b.mu.Lock()
	now := time.Now()
	quiet := now.Sub(b.said[format]) < quietFor
	if !quiet {
		b.said[format] = now
	}
	b.mu.Unlock()
	if !quiet {
		b.log.Log(context.Background(), level, fmt.Sprintf(format, args...))
	}
}

package unstable

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/logger"
)

// logSuppressInterval is how long repeats of a log message are suppressed. Dragonboat logs the same line for every message to a peer that is down.
const logSuppressInterval = 10 * time.Second

var routeOnce sync.Once

// RouteLogs redirects dragonboat's log output to l. Dragonboat has one logger per process, so only the first call has an effect.
func RouteLogs(l *slog.Logger) {
	routeOnce.Do(func() {
		logger.SetLoggerFactory(func(pkg string) logger.ILogger {
			return &slogAdapter{log: l.With("component", "dragonboat/"+pkg), lastLogged: map[string]time.Time{}}
		})
	})
}

// slogAdapter implements dragonboat's logger interface with slog. Dragonboat's info messages and warnings are logged at debug level, because they
// describe its internals rather than the cluster. Its errors stay visible.
type slogAdapter struct {
	log        *slog.Logger
	mu         sync.Mutex
	lastLogged map[string]time.Time // keyed by format string; these are constants in dragonboat
}

// SetLevel does nothing. The slog handler controls the level.
func (b *slogAdapter) SetLevel(logger.LogLevel) {}

// Debugf discards the message, because dragonboat logs one for every Raft message.
func (b *slogAdapter) Debugf(string, ...any) {}

// Infof logs at debug level.
func (b *slogAdapter) Infof(format string, args ...any) { b.emit(slog.LevelDebug, format, args) }

// withoutTLS is dragonboat's warning about its built-in transport. It does not apply: Raft messages use kvorum's transport, which requires mutual TLS
// for all non-loopback traffic.
const withoutTLS = "mutual TLS disabled, communication is insecure"

// manyTicks is dragonboat's warning about several ticks in one batch, which Injector.Tick sends deliberately.
const manyTicks = "%s had %d LocalTick msgs in one batch"

// Warningf logs at debug level, at most once per format and logSuppressInterval.
func (b *slogAdapter) Warningf(format string, args ...any) {
	if format != withoutTLS && format != manyTicks {
		b.emit(slog.LevelDebug, format, args)
	}
}

// Errorf logs at warning level, at most once per format and logSuppressInterval.
func (b *slogAdapter) Errorf(format string, args ...any) { b.emit(slog.LevelWarn, format, args) }

// Panicf does not return, because dragonboat cannot continue. It panics only if there is no handler (see OnPanic).
func (b *slogAdapter) Panicf(format string, args ...any) {
	haltIfHandled(panicError(format, args))
	text := fmt.Sprintf(format, args...)
	b.log.Error(text)
	panic(text)
}

func (b *slogAdapter) emit(level slog.Level, format string, args []any) {
	if !b.log.Enabled(context.Background(), level) {
		return
	}
	b.mu.Lock()
	now := time.Now()
	quiet := now.Sub(b.lastLogged[format]) < logSuppressInterval
	if !quiet {
		b.lastLogged[format] = now
	}
	b.mu.Unlock()
	if !quiet {
		b.log.Log(context.Background(), level, fmt.Sprintf(format, args...))
	}
}

// PanicMessage returns the message of a value recovered from one of dragonboat's panics. Dragonboat formats errors with their stack traces, which belong
// in the log but not in an error for the operator.
func PanicMessage(recovered any) string {
	message, _, _ := strings.Cut(fmt.Sprint(recovered), "\n")
	return message
}

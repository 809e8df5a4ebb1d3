package login

import (
	"cmp"
	"log/slog"
	"sync"
)

// maxReported limits the number of warnings that are remembered to suppress duplicates.
const maxReported = 1000

// skipLog is shared by the process, because many clients in one process load the same store, and some load it for every request.
var skipLog = struct {
	sync.Mutex
	logger   *slog.Logger
	reported map[string]bool
}{reported: map[string]bool{}}

// SetLogger sets the logger that WarnSkipped uses. The default is slog.Default.
func SetLogger(logger *slog.Logger) {
	skipLog.Lock()
	defer skipLog.Unlock()
	skipLog.logger = logger
}

// WarnSkipped logs the unusable entries of a keystore, truststore or JWKS. source names the config or file. Each entry is logged once per process.
func WarnSkipped(source string, skipped []error) {
	skipLog.Lock()
	defer skipLog.Unlock()
	if len(skipLog.reported) > maxReported {
		clear(skipLog.reported)
	}
	for _, err := range skipped[:min(len(skipped), maxReported)] {
		if key := source + "\x00" + err.Error(); !skipLog.reported[key] {
			skipLog.reported[key] = true
			cmp.Or(skipLog.logger, slog.Default()).Warn("skipped an unusable key or certificate", "source", source, "error", err)
		}
	}
}

package listener

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"
	"unicode"

	"kvorum/internal/loglimit"
)

// logDedup suppresses repeated log lines about closed connections. A client with the wrong settings or certificate retries several times per second,
// possibly for days. Each distinct line is logged once per dedupInterval, with the number of suppressed repeats.
type logDedup struct {
	mu   sync.Mutex
	seen map[dedupKey]*dedupEntry // at most maxDedupEntries
}

const (
	dedupInterval = time.Minute
	// maxDedupEntries exceeds the number of clients that are expected to fail at the same time. Beyond it, package loglimit still bounds the log rate. At
	// 300 bytes each, the entries use 300 KiB.
	maxDedupEntries = 1000
)

// dedupKey identifies equivalent log lines by client address, reason and error text. Digits are removed from the text, because ports and times vary.
type dedupKey struct {
	from netip.Addr
	why  Reason
	text string
}

type dedupEntry struct {
	at   time.Time // when the line was last logged
	more int       // lines suppressed since then
}

// due reports whether the line should be logged, and how many equivalent lines were suppressed before it.
func (r *logDedup) due(from netip.Addr, why Reason, text string, now time.Time) (suppressed int, due bool) {
	return r.keyDue(dedupKey{from, why, strings.Clone(truncateName(strings.Map(withoutDigits, text)))}, now)
}

func (r *logDedup) keyDue(key dedupKey, now time.Time) (suppressed int, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.seen[key]; known != nil && now.Sub(known.at) < dedupInterval {
		known.more++
		return 0, false
	} else if known != nil {
		suppressed = known.more
	}
	if len(r.seen) >= maxDedupEntries {
		for old, last := range r.seen {
			if now.Sub(last.at) >= dedupInterval {
				delete(r.seen, old)
			}
		}
	}
	if r.seen == nil {
		r.seen = map[dedupKey]*dedupEntry{}
	}
	if len(r.seen) < maxDedupEntries {
		r.seen[key] = &dedupEntry{at: now}
	}
	return suppressed, true
}

func withoutDigits(r rune) rune {
	if unicode.IsDigit(r) {
		return -1
	}
	return r
}

// report logs a line about a closed connection, unless an equivalent line was logged recently.
func (l *Listener) report(c *conn, why Reason, err error, msg string, args ...any) {
	suppressed, due := l.logDedup.due(c.addr.Addr(), why, fmt.Sprint(err), time.Now())
	if !due {
		return
	}
	if suppressed > 0 {
		args = append(args, "equal_lines_left_out_before", suppressed)
	}
	loglimit.Separate(l.cfg.Log, logClass(why, err)).Info(msg, args...)
}

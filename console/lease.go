package console

import (
	"context"
	"time"
)

const (
	// renewMargin is the remaining lifetime at which a token is renewed. It covers an open page until its next reconnect. For short-lived tokens the
	// margin is a fifth of the lifetime.
	renewMargin = streamLifetime + pageTimeout
	// renewTimeout limits the wait for a new token. The waiting page can then take another pageTimeout, and a node aborts responses after 30 s.
	renewTimeout = 8 * time.Second
)

// lease tracks the validity of a token. It uses wall clock time, which keeps advancing while the machine is suspended. The owner must serialize
// calls.
type lease struct {
	began  time.Time
	life   time.Duration
	failed time.Time // time and error of the latest failed renewal
	err    error
}

func newLease(now time.Time, life time.Duration) lease { return lease{began: now.Round(0), life: life} }

// rejected forces a renewal on next use, because the cluster no longer accepts the token. A recently issued token is not renewed, because the cluster
// would reject its replacements too.
func (l *lease) rejected(now time.Time) {
	if now.Sub(l.began) > streamLifetime {
		l.began = time.Time{}
	}
}

// renew fetches a new token if the current one is about to expire. A failure is ignored while the current token is still valid.
func (l *lease) renew(ctx context.Context, now time.Time, next func(context.Context) (life time.Duration, err error)) error {
	left := l.life - now.Sub(l.began)
	if left > min(renewMargin, l.life/5) {
		return nil
	}
	if l.err == nil || now.Sub(l.failed).Abs() > 2*renewTimeout { // Do not retry right after a failed attempt.
		// Many providers accept a refresh token only once, so a client disconnect must not lose its replacement.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewTimeout)
		defer cancel()
		life, err := next(ctx)
		if err == nil {
			*l = newLease(now, life)
			return nil
		}
		l.failed, l.err = now.Round(0), err
	}
	if left > 0 {
		return nil
	}
	return l.err
}

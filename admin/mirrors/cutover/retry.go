// Package cutover runs the procedures that take several steps on a mirror. Call [Promote] to make mirror topics writable while the source is available,
// and [Failover] if it is not. [Truncate] removes diverged records, and [Reversal] mirrors in the opposite direction.
//
// A procedure stores no progress of its own. It derives the next step from the state of the clusters, so you can repeat it after any interruption.
package cutover

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/mirrors"
	"kvorum/internal/clock"
	"kvorum/protocol/errcode"
)

// Progress receives a description of what a procedure is waiting for. It may be nil.
type Progress func(text string)

func (p Progress) report(text string) {
	if p != nil {
		p(text)
	}
}

// retrying reports an error that poll retries.
func (p Progress) retrying(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !permanent(err) {
		p.report("retrying: " + err.Error())
	}
}

// permanent reports whether a retry cannot succeed. All other errors may be caused by the loss of a broker or a controller.
func permanent(err error) bool {
	if rejection, ok := errors.AsType[*kerr.Error](err); ok {
		if rejection == kerr.UnknownTopicOrPartition { // The active controller, unlike a broker, knows all topics.
			return true
		}
		return !rejection.Retriable && rejection != kerr.UnknownServerError && rejection != kerr.BrokerNotAvailable
	}
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, mirrors.ErrNotFound) || errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed
}

// The bounds of the interval between two attempts.
const (
	firstInterval = 10 * time.Millisecond
	maxInterval   = 500 * time.Millisecond
)

// poll calls attempt until it is done, fails permanently, or the timeout expires. After a timeout, poll returns the error of the last complete
// attempt, which may be nil.
func poll(parent context.Context, timeout time.Duration, attempt func(context.Context) (done bool, err error)) (done bool, err error) {
	ctx, cancel := context.WithTimeout(parent, timeout)
	defer cancel()
	err = context.DeadlineExceeded
	for interval := firstInterval; ; interval = min(interval*3/2, maxInterval) {
		done, failed := attempt(ctx)
		if done && failed == nil || permanent(failed) {
			return failed == nil, failed
		}
		if ctx.Err() == nil {
			err = failed
		}
		if !clock.Sleep(ctx, interval) {
			if parent.Err() != nil {
				return false, parent.Err()
			}
			return false, err
		}
	}
}

// await polls a mirror until done returns true or the timeout expires. It returns the last description, and fails only if there is none, the caller
// has canceled ctx, or the error is permanent.
func await(ctx context.Context, c connection.Cluster, name string, timeout time.Duration, done func(*mirrors.Mirror) bool) (last *mirrors.Mirror, _ error) {
	_, err := poll(ctx, timeout, func(ctx context.Context) (bool, error) {
		m, err := mirrors.Get(ctx, c, name)
		if err != nil {
			return false, err
		}
		last = m
		return done(m), nil
	})
	if last == nil || ctx.Err() != nil || permanent(err) {
		return last, err
	}
	return last, nil
}

// current describes a mirror, and retries until the timeout.
func current(ctx context.Context, c connection.Cluster, name string, timeout time.Duration) (*mirrors.Mirror, error) {
	return await(ctx, c, name, timeout, func(*mirrors.Mirror) bool { return true })
}

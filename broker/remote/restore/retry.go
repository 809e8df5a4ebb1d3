package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
)

// maxRetries limits the retries of one step. Their pauses add up to about four minutes.
const maxRetries = 8

var retryBackoff = backoff.Schedule{Initial: time.Second, Max: 128 * time.Second}

// permanent lists the errors that a retry cannot resolve.
var permanent = []error{
	bucket.ErrArchived,
	bucket.ErrDenied, bucket.ErrNoBucket, bucket.ErrNotFound, backup.ErrKey, backup.ErrCorrupt, object.ErrKey, object.ErrCorrupt, errTooManySegments,
}

func isPermanent(err error) bool {
	return !errors.Is(err, bucket.ErrNoCredentials) && slices.ContainsFunc(permanent, func(e error) bool { return errors.Is(err, e) })
}

// retry repeats an idempotent step after a temporary error. A large survey sends millions of requests over hours, and a failure discards all of its work.
func (v *survey) retry(ctx context.Context, step func() error) error {
	for failures := 1; ; failures++ {
		err := step()
		if err == nil || failures > maxRetries || ctx.Err() != nil || isPermanent(err) {
			return err
		}
		pause := retryBackoff.Delay(failures)
		v.mu.Lock()
		v.source.report("retrying in %s: %v", pause, err)
		v.mu.Unlock()
		if !clock.Sleep(ctx, pause) {
			return errors.Join(err, ctx.Err())
		}
	}
}

package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/internal/clock"
)

// maxPause is the last pause of a retry. The pauses double, so they add up to about four minutes.
const maxPause = 128 * time.Second

// permanent lists the errors that a retry cannot resolve.
var permanent = []error{
	bucket.ErrDenied, bucket.ErrNoBucket, bucket.ErrNotFound, backup.ErrKey, backup.ErrCorrupt, object.ErrKey, object.ErrCorrupt, errTooManySegments,
}

func isPermanent(err error) bool {
	return !errors.Is(err, bucket.ErrNoCredentials) && slices.ContainsFunc(permanent, func(e error) bool { return errors.Is(err, e) })
}

// retry repeats an idempotent step after a temporary error. A large survey sends millions of requests over hours, and a failure discards all of its work.
func (v *survey) retry(ctx context.Context, step func() error) error {
	for pause := time.Second; ; pause *= 2 {
		err := step()
		if err == nil || pause > maxPause || ctx.Err() != nil || isPermanent(err) {
			return err
		}
		v.mu.Lock()
		v.source.report("retrying in %s: %v", pause, err)
		v.mu.Unlock()
		if !clock.Sleep(ctx, pause) {
			return errors.Join(err, ctx.Err())
		}
	}
}

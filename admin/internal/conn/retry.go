package conn

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"kvorum/internal/clock"
)

// retryBackoff is the pause between two attempts of a request.
const retryBackoff = 100 * time.Millisecond

// Retry calls send until it succeeds, fails with an error that is not retriable, or ctx ends. It retries the given errors and franz-go's "unknown
// broker" error, which occurs if a broker leaves the cluster after the client has chosen it and before the request is sent. franz-go looks for a new
// coordinator after other errors, but not after that one.
func Retry[T any](ctx context.Context, send func() (T, error), retriable ...error) (T, error) {
	for {
		resp, err := send()
		transient := brokerIsGone(err) || slices.ContainsFunc(retriable, func(p error) bool { return errors.Is(err, p) })
		if !transient || !clock.Sleep(ctx, retryBackoff) {
			return resp, err
		}
	}
}

// brokerIsGone reports whether err is franz-go's "unknown broker" error. It matches the text because franz-go does not export the error.
func brokerIsGone(err error) bool {
	return err != nil && strings.Contains(err.Error(), "unknown broker")
}

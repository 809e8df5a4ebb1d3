package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/internal/clock"
)

// withRetry calls send until it succeeds, fails with an error that is not retriable, or ctx ends. It retries the given errors and franz-go's "unknown
// broker" error, which occurs if a broker leaves the cluster after the client has chosen it and before the request is sent. franz-go looks for a new
// coordinator after other errors, but not after that one.
func withRetry[T any](ctx context.Context, send func() (T, error), retriable ...error) (T, error) {
	for {
		resp, err := send()
		transient := brokerIsGone(err) || slices.ContainsFunc(retriable, func(p error) bool { return errors.Is(err, p) })
		if !transient || !clock.Sleep(ctx, 100*time.Millisecond) {
			return resp, err
		}
	}
}

// listGroups lists the groups of all brokers.
func (c *Cluster) listGroups(ctx context.Context, states ...string) (kadm.ListedGroups, error) {
	return withRetry(ctx, func() (kadm.ListedGroups, error) { return c.admin.ListGroups(ctx, states...) })
}

// brokerIsGone reports whether err is franz-go's "unknown broker" error. It matches the text because franz-go does not export the error.
func brokerIsGone(err error) bool {
	return err != nil && strings.Contains(err.Error(), "unknown broker")
}

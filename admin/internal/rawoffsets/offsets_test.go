package rawoffsets

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestOffsetsOfANewLeader checks that OFFSET_NOT_AVAILABLE is retried until the leader knows its end offset or the context ends.
func TestOffsetsOfANewLeader(t *testing.T) {
	for _, c := range []struct {
		failures int
		with     error
		attempts int
	}{{0, nil, 1}, {2, kerr.OffsetNotAvailable, 3}, {2, kerr.UnknownTopicOrPartition, 1}} {
		attempts := 0
		_, err := listOffsetsWithRetry(t.Context(), func(context.Context, ...string) (kadm.ListedOffsets, error) {
			attempts++
			one := kadm.ListedOffset{Topic: "orders"}
			if attempts <= c.failures {
				one.Err = c.with
			}
			return kadm.ListedOffsets{"orders": {0: one}}, nil
		})
		if attempts != c.attempts || (err != nil) != (c.attempts <= c.failures) {
			t.Errorf("%d responses with %v: got %d attempts, error %v", c.failures, c.with, attempts, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := listOffsetsWithRetry(ctx, func(context.Context, ...string) (kadm.ListedOffsets, error) { return nil, kerr.OffsetNotAvailable })
	if !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Errorf("canceled context: got %v", err)
	}
}

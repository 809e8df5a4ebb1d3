// Package rawgroups sends group requests and returns the results as franz-go decodes them. Package groups interprets them, and package kafkatools
// passes them on unchanged.
package rawgroups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
)

// ErrLookupDenied is the error of groups.Delete for a group that the principal may not even describe.
var ErrLookupDenied = fmt.Errorf("find the coordinator: %w", kerr.GroupAuthorizationFailed)

// Lags describes classic and consumer groups with their lag. An error that affects only some groups is set in their results.
func Lags(ctx context.Context, c *conn.Cluster, names []string) (kadm.DescribedGroupLags, error) {
	type attempt struct {
		lags kadm.DescribedGroupLags
		err  error
	}
	// Per-group errors can trigger a retry, but do not fail the whole call.
	last, _ := conn.AwaitFailover(ctx, c, func(ctx context.Context) (attempt, error) {
		lags, err := c.Admin.Lag(ctx, names...)
		all := err
		for name, l := range lags {
			if IsUnsupported(l.DescribeErr) { // Lag has tried the consumer protocol for a group that is not a classic group.
				l.DescribeErr = kerr.GroupIDNotFound
				lags[name] = l
			}
			all = errors.Join(all, l.Error())
		}
		return attempt{lags, err}, all
	})
	return last.lags, last.err
}

// IsUnsupported reports whether err shows that the coordinator does not support a group type. It matches the text of franz-go's error for an API that
// the broker lacks, because franz-go does not export that error.
func IsUnsupported(err error) bool {
	return errors.Is(err, kerr.UnsupportedVersion) || err != nil && strings.Contains(err.Error(), "broker is too old")
}

// ConsumerGroups describes the groups among names that use the consumer protocol (KIP-848). It fails if the protocol of a group remains unknown.
func ConsumerGroups(ctx context.Context, c *conn.Cluster, names []string) (kadm.DescribedConsumerGroups, error) {
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.DescribedConsumerGroups, error) {
		found, err := c.Admin.DescribeConsumerGroups(ctx, names...)
		if IsUnsupported(err) {
			err = nil
		}
		maps.DeleteFunc(found, func(_ string, g kadm.DescribedConsumerGroup) bool {
			return errors.Is(g.Err, kerr.GroupIDNotFound) || IsUnsupported(g.Err)
		})
		return found, errors.Join(err, found.Error())
	})
}

// ListReachable lists the groups of all brokers. Unlike groups.List, it does not wait for an unreachable broker, and returns the other brokers' groups with the
// error.
func ListReachable(ctx context.Context, c *conn.Cluster) (kadm.ListedGroups, error) {
	listed, err := conn.Retry(ctx, func() (kadm.ListedGroups, error) { return c.Admin.ListGroups(ctx) })
	if err == nil {
		err = c.RequireCoordinators(ctx, kafka.OffsetsTopic)
	}
	return listed, err
}

// OffsetsOf fetches the committed offsets of groups.
func OffsetsOf(ctx context.Context, c *conn.Cluster, groups ...string) kadm.FetchOffsetsResponses {
	responses, _ := conn.Retry(ctx, func() (kadm.FetchOffsetsResponses, error) {
		responses := c.Admin.FetchManyOffsets(ctx, groups...)
		var all error // joined, so that a permanent error does not hide a retriable one
		for _, a := range responses {
			all = errors.Join(all, a.Err)
		}
		return responses, all
	})
	return responses // each response carries its own error
}

// FetchOffsets returns the OffsetFetch results for all partitions in which a group has committed offsets.
func FetchOffsets(ctx context.Context, c *conn.Cluster, group string) (kadm.OffsetResponses, error) {
	return conn.AwaitFailover(ctx, c, func(ctx context.Context) (kadm.OffsetResponses, error) { return c.Admin.FetchOffsets(ctx, group) })
}

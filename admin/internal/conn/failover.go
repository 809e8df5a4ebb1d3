package conn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/internal/clock"
)

// failoverTimeout limits how long a request waits for a coordinator failover. It covers the default broker.session.timeout.ms of 9 seconds.
// A broker that is still registered after that time is usually running, and unreachable only from this client.
const failoverTimeout = 12 * time.Second

// retryTimeout returns how long franz-go repeats the requests of an API. If it splits a request among coordinators, it returns no part of the result until
// it has given up on every one of them, so an offline coordinator must not use up the time that the others need.
func (a Access) retryTimeout(key int16) time.Duration {
	switch kmsg.Key(key) {
	case kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe: // Their callers repeat them for each group whose coordinator is unavailable.
		return time.Second
	case kmsg.DeleteGroups, kmsg.DescribeTransactions:
		return a.Timeout / 2
	}
	return a.Timeout
}

// AwaitFailover is like Retry for a request to group or transaction coordinators. If a coordinator is unavailable, it also retries until the
// coordinator returns or another broker takes over, for a limited time.
func AwaitFailover[T any](ctx context.Context, c *Cluster, send func(context.Context) (T, error), retriable ...error) (T, error) {
	attempt := func(ctx context.Context) (resp T, err error) {
		for range lookupAttempts {
			resp, err = Retry(ctx, func() (T, error) { return send(ctx) }, retriable...)
			shards, ok := errors.AsType[*kadm.ShardErrors](err)
			if !ok || !slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool { return lookupFailed(s.Broker, s.Err) }) {
				break
			}
		}
		return resp, err
	}
	resp, err := attempt(ctx)
	if !coordinatorUnavailable(err) {
		return resp, err
	}
	timeout := failoverTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // The caller may still need to query the coordinators that are available.
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for coordinatorUnavailable(err) && clock.Sleep(waiting, retryBackoff) && c.refreshBrokers(waiting) {
		next, nextErr := attempt(waiting)
		if nextErr != nil && waiting.Err() != nil {
			break // The previous attempt has the cause and any partial result, whereas this one shows only the timeout.
		}
		// There is always one retry, because the failover may have completed while the first attempt detected the failure.
		if resp, err = next, nextErr; c.failoverOverdue() {
			break
		}
	}
	return resp, err
}

// lookupAttempts limits the immediate attempts to find coordinators. franz-go sends FindCoordinator to the next broker in turn, and does not repeat it
// after a connection timeout, so a dead broker would otherwise fail the requests for all coordinators.
const lookupAttempts = 3

// lookupFailed reports whether a part of a request has no coordinator, because the broker that received FindCoordinator is unreachable.
func lookupFailed(coordinator kgo.BrokerMetadata, err error) bool {
	return coordinator.NodeID < 0 && dialFailed(err)
}

// RequestCoordinators splits a read-only request among its coordinators. It does not wait for a failover.
func (c *Cluster) RequestCoordinators(ctx context.Context, req kmsg.Request) (shards []kgo.ResponseShard) {
	for range lookupAttempts {
		shards = c.Client.RequestSharded(ctx, req)
		if !slices.ContainsFunc(shards, func(s kgo.ResponseShard) bool { return lookupFailed(s.Meta, s.Err) }) {
			break
		}
	}
	return shards
}

// failoverOverdue reports whether an operation with a Liveness has waited long enough for an unreachable broker to be replaced. If all brokers are
// reachable, a coordinator is only loading, and the wait continues.
func (c *Cluster) failoverOverdue() bool {
	return c.Access.Liveness.overdue() && len(c.Access.Liveness.Unreachable()) > 0
}

// CheckCoordinators returns an error if a partition of a coordinator topic is known to be offline. ListGroups and ListTransactions then omit its entries
// without an error. visible is false if the principal may not describe the topic.
func CheckCoordinators(ctx context.Context, client *kgo.Client, topic string) (visible bool, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return false, fmt.Errorf("look up the leaders of %s: %w", topic, err)
	}
	for _, t := range resp.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return false, nil
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				return true, advice.Errorf(advice.ShowHealth, "the list may be incomplete, because partition %d of %s is offline", p.Partition, topic)
			}
		}
	}
	return true, nil
}

// RequireCoordinators is CheckCoordinators for a safety check. If the principal may not describe the topic, any fenced broker fails it.
func (c *Cluster) RequireCoordinators(ctx context.Context, topic string) error {
	if visible, err := CheckCoordinators(ctx, c.Client, topic); visible || err != nil {
		return err
	}
	described, err := c.Describe(ctx)
	if err != nil {
		return err
	}
	for _, b := range described.Brokers {
		if b.IsFenced {
			return fmt.Errorf("the list may be incomplete, because broker %d is fenced: start it, or use a principal that may describe %s", b.NodeID, topic)
		}
	}
	return nil
}

// coordinatorUnavailable reports whether err contains a network error, or a response that a coordinator failover causes. franz-go's retriable errors
// include a coordinator that FindCoordinator has named, but that Metadata no longer lists.
func coordinatorUnavailable(err error) bool {
	return errors.As(err, new(*net.OpError)) || kgo.IsRetryableBrokerErr(err) ||
		errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorLoadInProgress)
}

// dialFailed reports whether err contains a failure to connect to a broker.
func dialFailed(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// refreshBrokers updates the client's list of brokers, and reports whether any broker responded.
func (c *Cluster) refreshBrokers(ctx context.Context) bool {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // empty requests no topics
	_, err := req.RequestWith(ctx, c.Client)
	return err == nil
}

// RequestCoordinator sends a read-only request to a broker, for use within AwaitFailover. It repeats the request if an established connection fails.
// Unlike franz-go's RetriableRequest, it does not keep dialing a broker that is down, because another broker may have become the coordinator.
func RequestCoordinator(ctx context.Context, coordinator *kgo.Broker, req kmsg.Request) (resp kmsg.Response, err error) {
	const attempts = 3
	for range attempts {
		if resp, err = coordinator.Request(ctx, req); err == nil || dialFailed(err) {
			break
		}
	}
	return resp, err
}

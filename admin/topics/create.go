package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
)

// createBackoff is the delay before Create repeats a throttled request or checks again that the new topics are visible.
const createBackoff = 50 * time.Millisecond

// NewTopic specifies a topic to create. Set Partitions or ReplicationFactor to -1 for the cluster's default.
type NewTopic struct {
	Name              string
	Partitions        int
	ReplicationFactor int
	Configs           map[string]string
}

// Create creates topics. If dryRun is set, it only validates them. If only some topics are rejected, the error is [failure.Failures].
func Create(ctx context.Context, cl connection.Cluster, topics []NewTopic, dryRun bool) error {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := createRequest(topics)
	req.ValidateOnly = dryRun
	req.TimeoutMillis = int32(min(c.Access.Timeout.Milliseconds()/2, 1<<31-1)) // The broker's timeout error must arrive before ctx ends.
	errs := map[string]error{}
	var created []string
	for len(req.Topics) > 0 {
		resp, err := sendCreate(ctx, c, req)
		if err != nil && len(errs) == 0 {
			return fmt.Errorf("create topics: %w", err)
		} else if err != nil { // The earlier attempts have decided the other topics.
			for _, topic := range req.Topics {
				errs[topic.Topic] = fmt.Errorf("%w; the retry failed: %w", errs[topic.Topic], err)
			}
			break
		}
		for _, r := range resp.Topics {
			if errs[r.Topic] = createError(r); r.ErrorCode == 0 && !dryRun {
				created = append(created, r.Topic)
			}
		}
		// A controller mutation quota (KIP-599) delays topics instead of failing them.
		req.Topics = slices.DeleteFunc(req.Topics, func(r kmsg.CreateTopicsRequestTopic) bool {
			return !errors.Is(errs[r.Topic], kafka.ThrottlingQuotaExceeded)
		})
		if len(req.Topics) > 0 && !clock.Sleep(ctx, max(createBackoff, time.Duration(resp.ThrottleMillis)*time.Millisecond)) {
			break
		}
	}
	awaitVisible(ctx, c, created)
	return topicFailures("create", errs)
}

func createRequest(topics []NewTopic) *kmsg.CreateTopicsRequest {
	// A dry run sends the same request as a real run, apart from ValidateOnly. Both use franz-go, because kafka-go waits for a topic to appear even in a
	// dry run, and sends an empty config value as null.
	req := kmsg.NewPtrCreateTopicsRequest()
	for _, n := range topics {
		topic := kmsg.CreateTopicsRequestTopic{Topic: n.Name, NumPartitions: int32(n.Partitions), ReplicationFactor: int16(n.ReplicationFactor)}
		for _, key := range slices.Sorted(maps.Keys(n.Configs)) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(n.Configs[key])})
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}

// sendCreate sends req to the bootstrap broker, because the broker that Metadata names as the controller is arbitrary and may be hung. It uses that
// broker only if the bootstrap broker cannot be dialed or, in ZooKeeper mode, does not forward the request.
func sendCreate(ctx context.Context, c *conn.Cluster, req *kmsg.CreateTopicsRequest) (*kmsg.CreateTopicsResponse, error) {
	got, err := c.Client.SeedBrokers()[0].RetriableRequest(ctx, req)
	resp, _ := got.(*kmsg.CreateTopicsResponse)
	var network *net.OpError
	if errors.As(err, &network) && network.Op == "dial" || err == nil && len(resp.Topics) > 0 && resp.Topics[0].ErrorCode == kerr.NotController.Code {
		return req.RequestWith(ctx, c.Client)
	}
	return resp, err
}

// createError returns the error for one topic, or nil. It has kafka-go's form, like the errors of Delete and AddPartitions, so that callers can
// match the error codes of either client library.
func createError(r kmsg.CreateTopicsResponseTopic) error {
	code := kerr.TypedErrorForCode(r.ErrorCode)
	if code == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", kafka.Error(r.ErrorCode), cmp.Or(conn.OrEmpty(r.ErrorMessage), code.Description))
}

// awaitVisible waits until the bootstrap broker knows the topics, so that the caller can use them. The topics exist even if the wait fails.
func awaitVisible(ctx context.Context, c *conn.Cluster, names []string) {
	if len(names) == 0 {
		return
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	unknown := func(r kmsg.MetadataResponseTopic) bool { return r.ErrorCode == kerr.UnknownTopicOrPartition.Code }
	for {
		resp, err := req.RequestWith(ctx, c.Client.SeedBrokers()[0])
		if err != nil || !slices.ContainsFunc(resp.Topics, unknown) || !clock.Sleep(ctx, createBackoff) {
			return
		}
	}
}

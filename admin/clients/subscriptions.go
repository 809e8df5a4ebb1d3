package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// The configs of a subscription.
const (
	configMetrics  = "metrics"
	configInterval = "interval.ms"
	configMatch    = "match"
)

// StandardMetrics is the prefix of the metrics that the Java client, librdkafka and franz-go push. It works with more clients than "*", which franz-go
// treats as a prefix.
const StandardMetrics = "org.apache.kafka."

// DefaultIntervalMs is the push interval of a subscription that does not set one.
const DefaultIntervalMs = 300_000

// Subscription is a client metrics subscription, which asks the matching clients to push metrics. Apache Kafka supports subscriptions from 3.7.
type Subscription struct {
	Name string `json:"name"`
	// Metrics lists prefixes of metric names, or "*" for all metrics. If it is empty, clients push nothing.
	Metrics    []string `json:"metrics"`
	IntervalMs int64    `json:"interval_ms"`
	// Match lists SELECTOR=REGEX conditions that a client must all meet. If it is empty, all clients match.
	Match []string `json:"match"`
}

// Subscriptions returns all subscriptions, sorted by name. It requires DESCRIBE_CONFIGS on the cluster.
func Subscriptions(ctx context.Context, c connection.Cluster) ([]Subscription, error) {
	names, err := subscriptionNames(ctx, conn.Of(c))
	if err != nil {
		return nil, fmt.Errorf("list client metrics subscriptions: %w", err)
	}
	all := make([]Subscription, len(names))
	for i, name := range names {
		configs, err := cluster.DescribeConfigs(ctx, conn.Of(c), kmsg.ConfigResourceTypeClientMetrics, name)
		if err != nil {
			return nil, err
		}
		all[i] = subscriptionOf(name, configs)
	}
	return all, nil
}

func subscriptionNames(ctx context.Context, c *conn.Cluster) ([]string, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)} // Version 0 has no such field, and lists only subscriptions.
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, fmt.Errorf("the principal needs DESCRIBE_CONFIGS on the cluster: %w", err)
	} else if err != nil {
		return nil, err
	}
	var names []string
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	return names, nil
}

func subscriptionOf(name string, configs []cluster.ConfigDescription) Subscription {
	s := Subscription{Name: name, Metrics: []string{}, IntervalMs: DefaultIntervalMs, Match: []string{}}
	for _, config := range configs {
		switch value := conn.OrEmpty(config.Value); config.Key {
		case configMetrics:
			s.Metrics = splitList(value)
		case configMatch:
			s.Match = splitList(value)
		case configInterval:
			if ms, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
				s.IntervalMs = ms
			}
		}
	}
	return s
}

func splitList(value string) []string {
	if strings.TrimSpace(value) == "" {
		return []string{}
	}
	items := strings.Split(value, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// SetSubscription creates or replaces a subscription. It requires ALTER_CONFIGS on the cluster. If dryRun is set, it only validates the change.
func SetSubscription(ctx context.Context, c connection.Cluster, s Subscription, dryRun bool) error {
	for _, condition := range s.Match {
		if strings.Contains(condition, ",") {
			return fmt.Errorf("set subscription %s: the condition %s contains a comma, which Kafka treats as the start of another condition", s.Name, condition)
		}
	}
	set, remove := map[string]string{configInterval: strconv.FormatInt(s.IntervalMs, 10)}, []string{}
	for key, list := range map[string][]string{configMetrics: s.Metrics, configMatch: s.Match} {
		if len(list) > 0 {
			set[key] = strings.Join(list, ",")
		} else {
			remove = append(remove, key)
		}
	}
	if err := cluster.AlterConfigs(ctx, conn.Of(c), kmsg.ConfigResourceTypeClientMetrics, s.Name, set, remove, dryRun); err != nil {
		return fmt.Errorf("set subscription %s: %w", s.Name, err)
	}
	return nil
}

// DeleteSubscription deletes a subscription, and succeeds if it does not exist. It requires ALTER_CONFIGS on the cluster. If dryRun is set, it only
// validates the change.
func DeleteSubscription(ctx context.Context, c connection.Cluster, name string, dryRun bool) error {
	all := []string{configMetrics, configInterval, configMatch}
	if err := cluster.AlterConfigs(ctx, conn.Of(c), kmsg.ConfigResourceTypeClientMetrics, name, nil, all, dryRun); err != nil {
		return fmt.Errorf("delete subscription %s: %w", name, err)
	}
	return nil
}

// Package rawconfigs reads selected configs of brokers and topics, for the subjects of admin that only need a few values.
package rawconfigs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/protocol/errcode"
)

// ConfigsOf returns the named configs of a broker. Configs that the broker does not report are omitted.
func ConfigsOf(ctx context.Context, c *conn.Cluster, id int32, address string, names ...string) map[string]string {
	values, _ := DescribeBroker(ctx, c, id, address, names...) // The callers have a fallback.
	return values
}

// DescribeBroker is like ConfigsOf, but returns the reason if the broker does not describe its configs.
func DescribeBroker(ctx context.Context, c *conn.Cluster, id int32, address string, names ...string) (map[string]string, error) {
	resp, err := conn.Send[*kmsg.DescribeConfigsResponse](ctx, address, c.Access.Timeout, BrokerConfigsRequest(id, names...), c.Access.ConnectOptions()...)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		err = cmp.Or(err, errcode.Code(r.ErrorCode).Err())
	}
	return ConfigValues(resp), err
}

// BrokerConfigsRequest returns a request for the named configs of a broker, or for all of them if no name is given.
func BrokerConfigsRequest(broker int32, names ...string) *kmsg.DescribeConfigsRequest {
	req, r := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker)), names
	req.Resources = append(req.Resources, r)
	return req
}

// ConfigValues returns the non-null config values in a response.
func ConfigValues(resp *kmsg.DescribeConfigsResponse) map[string]string {
	values := map[string]string{}
	for _, r := range resp.Resources {
		for _, f := range r.Configs {
			if f.Value != nil {
				values[f.Name] = *f.Value
			}
		}
	}
	return values
}

// topicsPerRequest limits the number of topics in one DescribeConfigs request.
const topicsPerRequest = 1000

// MinISRKey is the config for the minimum ISR size.
const MinISRKey = "min.insync.replicas"

// EachConfigValue calls do for each of the given topic configs that has a value. It requests only those configs, because a cluster may have many topics
// with dozens of configs each.
func EachConfigValue(ctx context.Context, c *conn.Cluster, topics []string, do func(topic, key, value string), keys ...string) error {
	return EachConfig(ctx, c, topics, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		if value := conn.OrEmpty(config.Value); value != "" {
			do(topic, config.Name, value)
		}
	}, keys...)
}

// EachConfig is EachConfigValue for callers that need more than the value, such as its source.
func EachConfig(ctx context.Context, c *conn.Cluster, topics []string, do func(string, *kmsg.DescribeConfigsResponseResourceConfig), keys ...string) error {
	err := RequireConfigs(ctx, c, topics, do, keys...)
	if _, refused := errors.AsType[*RefusedError](err); refused {
		return nil
	}
	return err
}

// RefusedError lists the topics whose configs a broker has refused to describe.
type RefusedError struct {
	Topics []string
	// Err is the reason for the first topic.
	Err error
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("describe the configs of topic %s, which requires the DESCRIBE_CONFIGS permission: %v", e.Topics[0], e.Err)
}

// Unwrap returns the reason.
func (e *RefusedError) Unwrap() error { return e.Err }

// RequireConfigs is like EachConfig, but returns a RefusedError after it has read the configs of all other topics. It skips topics that no longer exist.
func RequireConfigs(ctx context.Context, c *conn.Cluster, topics []string, do func(string, *kmsg.DescribeConfigsResponseResourceConfig), keys ...string) error {
	var refused RefusedError
	for some := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: keys,
			})
		}
		within, cancel := c.Within(ctx)
		resp, err := req.RequestWith(within, c.Client)
		cancel()
		if err != nil {
			return fmt.Errorf("describe topic configs: %w", err)
		}
		for _, r := range resp.Resources {
			if code := errcode.Code(r.ErrorCode); code != errcode.None && code != errcode.UnknownTopicOrPartition {
				refused.Topics = append(refused.Topics, r.ResourceName)
				refused.Err = cmp.Or(refused.Err, code.Err())
			}
			for i := range r.Configs {
				do(r.ResourceName, &r.Configs[i])
			}
		}
	}
	if refused.Err != nil {
		return &refused
	}
	return nil
}

// Principals parses the value of super.users.
func Principals(text string) (all []string) {
	for user := range strings.SplitSeq(text, ";") {
		if user = strings.TrimSpace(user); user != "" {
			all = append(all, user)
		}
	}
	return all
}

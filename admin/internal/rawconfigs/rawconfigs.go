// Package rawconfigs reads selected configs of brokers and topics, for the subjects of admin that only need a few values.
package rawconfigs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
)

// ConfigsOf returns the named configs of a broker. Configs that the broker does not report are omitted.
func ConfigsOf(ctx context.Context, c *conn.Cluster, id int32, address string, names ...string) map[string]string {
	resp, err := conn.Send[*kmsg.DescribeConfigsResponse](ctx, address, c.Access.Timeout, BrokerConfigsRequest(id, names...), c.Access.ConnectOptions()...)
	if err != nil {
		return nil
	}
	return ConfigValues(resp)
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
			for i := range r.Configs {
				do(r.ResourceName, &r.Configs[i])
			}
		}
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

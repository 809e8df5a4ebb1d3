package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/migration"
)

// requestLogger is the brokers' request logger. At INFO it logs the request versions that 4.x brokers reject, and at DEBUG it logs all requests.
const requestLogger = "kafka.request.logger"

// queryClients collects evidence of old clients: group members that use the subscription format of clients before Apache Kafka 2.4, and brokers whose
// request log level is too low to reveal other old clients.
func queryClients(ctx context.Context, client *kgo.Client, brokers []kafka.BrokerID) (f migration.ClientFacts) {
	for _, id := range brokers {
		if level, ok := requestLogLevel(ctx, client, id); !ok || !slices.Contains([]string{"INFO", "DEBUG", "TRACE", "ALL"}, level) {
			f.RequestLogDisabled = append(f.RequestLogDisabled, id)
		}
	}
	groups, err := kadm.NewClient(client).DescribeGroups(ctx)
	if f.Err = cmp.Or(err, groups.Error()); f.Err == nil {
		_, f.Err = conn.CheckCoordinators(ctx, client, kafka.OffsetsTopic)
	}
	for _, g := range groups.Sorted() {
		for _, m := range g.Members {
			if joined, ok := m.Join.AsConsumer(); ok && joined.Version == 0 {
				f.Old = append(f.Old, fmt.Sprintf("%s at %s (group %s)", m.ClientID, m.ClientHost, g.Group))
			}
		}
	}
	return f
}

// requestLogLevel returns the level of a broker's request logger. ok is false if the broker does not report it.
func requestLogLevel(ctx context.Context, client *kgo.Client, id kafka.BrokerID) (level string, ok bool) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBrokerLogger, strconv.Itoa(int(id))
	resource.ConfigNames = []string{requestLogger}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{resource}
	resp, err := client.Broker(int(id)).Request(ctx, req)
	if err != nil {
		return "", false
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		for _, c := range r.Configs {
			if c.Name == requestLogger && c.Value != nil {
				return *c.Value, r.ErrorCode == 0
			}
		}
	}
	return "", false
}

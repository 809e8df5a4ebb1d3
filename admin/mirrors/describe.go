package mirrors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// Describe returns the mirror with the given name, or all mirrors if name is empty. It queries all live brokers, and fails only if none of them
// responds or the named mirror does not exist. It requires DESCRIBE on the cluster.
func Describe(ctx context.Context, c connection.Cluster, name string) (*Report, error) {
	brokers, err := liveBrokers(ctx, conn.Of(c))
	if err != nil {
		return nil, err
	}
	access := conn.Of(c).Access
	access.Timeout = min(access.Timeout, conn.ResponseTimeout) // A broker responds from memory, so a hung broker must not delay the others for long.
	responses := make([]response, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		responses[i].broker = kafka.BrokerID(b.ID)
		responses[i].err = query(ctx, access, b.Address(), protocol.KeyDescribeMirrors, "", mirror.Query{Mirror: name}, &responses[i].Description)
	})
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	report, err := merge(responses)
	if err == nil && name != "" && len(report.Mirrors) == 0 {
		return nil, fmt.Errorf("mirror %s %w", name, ErrNotFound)
	}
	return report, err
}

// Get is like Describe for one mirror, without the gaps. The partitions of a broker that does not respond are in StateUnknown.
func Get(ctx context.Context, c connection.Cluster, name string) (*Mirror, error) {
	if name == "" {
		return nil, errors.New("the name of a mirror must not be empty")
	}
	report, err := Describe(ctx, c, name)
	if err != nil {
		return nil, err
	}
	return &report.Mirrors[0], nil
}

// liveBrokers returns the brokers that are not fenced. A fenced broker leads no partition, even if it has not learned that yet.
func liveBrokers(ctx context.Context, c *conn.Cluster) ([]cluster.BrokerInfo, error) {
	resp, err := brokerMetadata(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(resp.Brokers) == 0 {
		return nil, errors.New("list brokers: the cluster has no live broker")
	}
	brokers := make([]cluster.BrokerInfo, len(resp.Brokers))
	for i, b := range resp.Brokers {
		brokers[i] = cluster.BrokerInfo{ID: b.NodeID, Host: b.Host, Port: b.Port}
	}
	slices.SortFunc(brokers, func(a, b cluster.BrokerInfo) int { return int(a.ID) - int(b.ID) })
	return brokers, nil
}

// query sends a document to one broker, and decodes the response into result.
func query(ctx context.Context, a conn.Access, address string, key protocol.Key, subject string, document, result any) error {
	encoded, err := json.Marshal(document)
	if err != nil {
		return err
	}
	resp, err := a.QueryBrokerIfServed(ctx, address, protocol.NewDocumentRequest(key, subject, encoded))
	switch {
	case err != nil:
		return err
	case resp == nil:
		return unsupportedError{}
	case errcode.Code(resp.ErrorCode) != errcode.None:
		return brokererror.FromBroker(kerr.TypedErrorForCode(resp.ErrorCode), conn.DocumentError(resp).Error(), errcode.Code(resp.ErrorCode).Err())
	}
	if err := jsondoc.Decode(resp.Document, result); err != nil {
		return fmt.Errorf("invalid response from the broker at %s: %w", address, err)
	}
	return nil
}

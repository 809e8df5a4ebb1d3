package mirrors

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
)

// ErrWrongCluster is wrapped by the error for an address that does not belong to the source of a mirror.
var ErrWrongCluster = errors.New("wrong cluster")

// ConnectSource connects this client to the source of a mirror, at the mirror's addresses unless a has its own. It fails if another cluster responds.
func (m *Mirror) ConnectSource(ctx context.Context, a admin.Access) (*admin.Cluster, error) {
	if len(a.Brokers) == 0 {
		a.Brokers = m.Source
	}
	source, err := admin.Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	resp, err := brokerMetadata(ctx, conn.Of(source))
	if err == nil && m.SourceClusterID != "" && conn.OrEmpty(resp.ClusterID) != m.SourceClusterID {
		err = fmt.Errorf("%w: the cluster at %s has the ID %s, but the source of mirror %s is cluster %s", ErrWrongCluster,
			strings.Join(a.Brokers, ","), conn.OrEmpty(resp.ClusterID), m.Name, m.SourceClusterID)
	}
	if err != nil {
		source.Close()
		return nil, err
	}
	return source, nil
}

// brokerMetadata requests the cluster ID and the live brokers. The request can go to any broker, so a caller that polls survives the loss of the
// bootstrap broker.
func brokerMetadata(ctx context.Context, c *conn.Cluster) (*kmsg.MetadataResponse, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // An empty list requests no topics.
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, fmt.Errorf("list brokers: %w", err)
	}
	return resp, nil
}

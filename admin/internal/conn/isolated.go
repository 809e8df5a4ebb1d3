package conn

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// DescribedQuorum is a DescribeQuorum response, the DescribeCluster response before it, and the node that was asked.
type DescribedQuorum struct {
	Quorum  *kmsg.DescribeQuorumResponse
	cluster *kmsg.DescribeClusterResponse
	Address string
	retried bool // the first connection to Address did not succeed
}

// firstQuorum asks all addresses concurrently and returns the first description. If there is none, it returns the
// error of each address.
func (a Access) firstQuorum(ctx context.Context, addresses []string, controllers bool) (DescribedQuorum, []error) {
	a.Brokers = addresses
	return bootstrap(ctx, a, func(ctx context.Context, a Access, address string) (DescribedQuorum, error) {
		quorum, cluster, err := QuorumFrom(ctx, address, controllers, a.Timeout, a.ConnectOptions()...)
		return DescribedQuorum{quorum, cluster, address, a.attempt.number > 0}, err
	}, func(DescribedQuorum) {})
}

// QuorumElsewhere describes the quorum through a broker that is not one of a.Brokers. A broker that reports no active
// controller may only be isolated from it, so that report counts only if no other broker contradicts it.
func (a Access) QuorumElsewhere(ctx context.Context) (_ DescribedQuorum, ok bool) {
	a.Timeout = min(a.Timeout, ResponseTimeout)
	known := a
	known.Brokers = slices.Concat(a.Brokers, a.peers)
	cluster, failed := bootstrap(ctx, known, func(ctx context.Context, a Access, address string) (*kmsg.DescribeClusterResponse, error) {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true // An isolated broker's metadata may be out of date.
		return Send[*kmsg.DescribeClusterResponse](ctx, address, a.Timeout, req, a.ConnectOptions()...)
	}, func(*kmsg.DescribeClusterResponse) {})
	if failed != nil {
		return DescribedQuorum{}, false
	}
	var others []string
	for _, b := range cluster.Brokers {
		if address := kafka.HostPort(b.Host, uint16(b.Port)); !slices.Contains(a.addresses(), address) && len(others) < NodeConcurrency {
			others = append(others, address)
		}
	}
	found, _ := a.firstQuorum(ctx, others, false)
	return found, found.Quorum != nil && found.cluster.ClusterID == cluster.ClusterID
}

package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// describedQuorum is a DescribeQuorum response, the DescribeCluster response before it, and the node that was asked.
type describedQuorum struct {
	quorum  *kmsg.DescribeQuorumResponse
	cluster *kmsg.DescribeClusterResponse
	address string
}

// firstQuorum asks all addresses concurrently and returns the first description. If there is none, it returns the
// error of each address.
func (a Access) firstQuorum(ctx context.Context, addresses []string, controllers bool) (describedQuorum, []error) {
	return firstSuccess(ctx, addresses, func(ctx context.Context, address string) (describedQuorum, error) {
		quorum, cluster, err := quorumFrom(ctx, address, controllers, a.Timeout, a.connectOptions()...)
		return describedQuorum{quorum, cluster, address}, err
	}, func(describedQuorum) {})
}

// quorumElsewhere describes the quorum through a broker that is not one of a.Brokers. A broker that reports no active
// controller may only be isolated from it, so that report counts only if no other broker contradicts it.
func (a Access) quorumElsewhere(ctx context.Context) (_ describedQuorum, ok bool) {
	a.Timeout = min(a.Timeout, responseTimeout)
	cluster, failed := firstSuccess(ctx, a.Brokers, func(ctx context.Context, address string) (*kmsg.DescribeClusterResponse, error) {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true // An isolated broker's metadata may be out of date.
		return sendRequest[*kmsg.DescribeClusterResponse](ctx, address, a.Timeout, req, a.connectOptions()...)
	}, func(*kmsg.DescribeClusterResponse) {})
	if failed != nil {
		return describedQuorum{}, false
	}
	var others []string
	for _, b := range cluster.Brokers {
		if address := kafka.HostPort(b.Host, uint16(b.Port)); !slices.Contains(a.addresses(), address) && len(others) < nodeConcurrency {
			others = append(others, address)
		}
	}
	found, _ := a.firstQuorum(ctx, others, false)
	return found, found.quorum != nil
}

// isolatedFinding reports that the broker at address cannot reach the active controller, although another broker can.
func isolatedFinding(address string, brokers []BrokerInfo, leader int32) Finding {
	name := "the broker at " + address
	if i := slices.IndexFunc(brokers, func(b BrokerInfo) bool { return b.address() == address }); i >= 0 {
		name = fmt.Sprintf("broker %d", brokers[i].ID)
	}
	return Finding{
		Of: OfBroker, Problem: name + " cannot reach the active controller", Partitions: []string{},
		Meaning: fmt.Sprintf("other brokers reach controller %d, which is active; this broker serves outdated metadata and cannot forward changes", leader),
		Remedy:  "check the broker's log and its network connection to the controllers; do not restart or recover the controllers",
	}
}

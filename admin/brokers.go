package admin

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/protocol/errcode"
)

// BrokerState combines two observations: whether the broker responds to a request, and whether the controller has fenced it. Neither is sufficient
// alone. The controller does not yet know about a broker that has just failed, and without an active controller the other brokers keep listing it.
type BrokerState string

// Broker states.
const (
	BrokerUp     BrokerState = "up"
	BrokerSilent BrokerState = "no answer" // unresponsive but not fenced, so it still leads partitions
	BrokerFenced BrokerState = "fenced"    // responds, but is starting or waiting for a controller
	BrokerDown   BrokerState = "down"      // fenced and unresponsive
)

// BrokerInfo describes a registered broker.
type BrokerInfo struct {
	ID      int32       `json:"id"`
	Host    string      `json:"host"`
	Port    int32       `json:"port"`
	Rack    string      `json:"rack,omitempty"`
	State   BrokerState `json:"state"`
	Leaders int         `json:"leaders"`
	// Replicas is the number of replicas that the broker hosts.
	Replicas int `json:"replicas"`
}

// Answers reports whether the broker responded.
func (b *BrokerInfo) Answers() bool { return b.State == BrokerUp || b.State == BrokerFenced }

func (b *BrokerInfo) address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// Brokers returns all registered brokers, sorted by ID, and probes each one for its state. Apache Kafka before 4.0 does not list fenced brokers.
func (c *Cluster) Brokers(ctx context.Context) ([]BrokerInfo, error) {
	brokers, err := c.registered(ctx)
	eachBroker(brokers, func(_ int, b *BrokerInfo) { c.probe(ctx, b) })
	return brokers, err
}

// Answers reports whether the broker with the given ID is registered and responds.
func (c *Cluster) Answers(ctx context.Context, id int32) (bool, error) {
	brokers, err := c.registered(ctx)
	i := slices.IndexFunc(brokers, func(b BrokerInfo) bool { return b.ID == id })
	if err != nil || i < 0 {
		return false, err
	}
	c.probe(ctx, &brokers[i])
	return brokers[i].Answers(), nil
}

// described returns the DescribeCluster response of the bootstrap broker that responded first.
func (c *Cluster) described(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	within, cancel := c.within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	got, err := c.client.SeedBrokers()[0].Request(within, req)
	if err == nil {
		err = errcode.Code(got.(*kmsg.DescribeClusterResponse).ErrorCode).Err()
	}
	if err != nil {
		return nil, fmt.Errorf("list brokers: %w", err)
	}
	return got.(*kmsg.DescribeClusterResponse), nil
}

// registered returns the registered brokers, sorted by ID, without probing them.
func (c *Cluster) registered(ctx context.Context) ([]BrokerInfo, error) {
	got, err := c.described(ctx)
	if err != nil {
		return nil, err
	}
	brokers := []BrokerInfo{}
	for _, b := range got.Brokers {
		one := BrokerInfo{ID: b.NodeID, Host: b.Host, Port: b.Port, State: BrokerUp}
		if b.Rack != nil {
			one.Rack = *b.Rack
		}
		if b.IsFenced {
			one.State = BrokerFenced
		}
		brokers = append(brokers, one)
	}
	slices.SortFunc(brokers, func(a, b BrokerInfo) int { return cmp.Compare(a.ID, b.ID) })
	return brokers, nil
}

// probe sends ApiVersions to a broker and updates its state.
func (c *Cluster) probe(ctx context.Context, b *BrokerInfo) {
	// The dialer times out first, and then keeps this client's other requests away from the hung broker.
	_, err := sendRequest[*kmsg.ApiVersionsResponse](ctx, b.address(), 3*responseTimeout, kmsg.NewPtrApiVersionsRequest(), c.access.connectOptions()...)
	switch {
	case err == nil:
	case b.State == BrokerFenced:
		b.State = BrokerDown
	default:
		b.State = BrokerSilent
	}
}

// eachBroker calls do for every broker, with limited concurrency.
func eachBroker(brokers []BrokerInfo, do func(int, *BrokerInfo)) {
	var group errgroup.Group
	group.SetLimit(nodeConcurrency)
	for i := range brokers {
		group.Go(func() error {
			do(i, &brokers[i])
			return nil
		})
	}
	_ = group.Wait() // the goroutines return no errors
}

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

	"kvorum/internal/sorting"
	"kvorum/protocol/errors"
)

// BrokerState is how a broker is: by its own word, since it is asked, and by the
// controllers', who fence those that do not do their work. Neither is enough. Of a
// broker that has just died the controllers do not know, and where no controller lives
// the others go on naming it.
type BrokerState string

// The states of a broker.
const (
	BrokerUp     BrokerState = "up"
	BrokerSilent BrokerState = "no answer" // and not fenced: it still has its leaderships
	BrokerFenced BrokerState = "fenced"    // it answers: it starts, or waits for a controller
	BrokerDown   BrokerState = "down"      // it is fenced and does not answer
)

// BrokerInfo is one broker that is registered.
type BrokerInfo struct {
	ID      int32       `json:"id"`
	Host    string      `json:"host"`
	Port    int32       `json:"port"`
	Rack    string      `json:"rack,omitempty"`
	State   BrokerState `json:"state"`
	Leaders int         `json:"leaders"`
	// Replicas counts the partitions that it has a copy of.
	Replicas int `json:"replicas"`
}

// Answers reports whether the broker has answered.
func (b *BrokerInfo) Answers() bool { return b.State == BrokerUp || b.State == BrokerFenced }

func (b *BrokerInfo) address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// Brokers lists all brokers that are registered, by id, and asks each how it is.
// Brokers before Kafka 4.0 do not name fenced ones.
func (c *Cluster) Brokers(ctx context.Context) ([]BrokerInfo, error) {
	brokers, err := c.registered(ctx)
	eachBroker(brokers, func(_ int, b *BrokerInfo) { c.look(ctx, b) })
	return brokers, err
}

// Answers reports whether a broker is there.
func (c *Cluster) Answers(ctx context.Context, id int32) (bool, error) {
	brokers, err := c.registered(ctx)
	i := slices.IndexFunc(brokers, func(b BrokerInfo) bool { return b.ID == id })
	if err != nil || i < 0 {
		return false, err
	}
	c.look(ctx, &brokers[i])
	return brokers[i].Answers(), nil
}

// described is the cluster as the broker says that answered first.
func (c *Cluster) described(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	within, cancel := c.within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	got, err := c.client.SeedBrokers()[0].Request(within, req)
	if err == nil {
		err = errors.Code(got.(*kmsg.DescribeClusterResponse).ErrorCode).Err()
	}
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}
	return got.(*kmsg.DescribeClusterResponse), nil
}

// registered lists its brokers.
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
	sorting.By(brokers, func(a, b BrokerInfo) int { return cmp.Compare(a.ID, b.ID) })
	return brokers, nil
}

// look asks a broker for what each can answer.
func (c *Cluster) look(ctx context.Context, b *BrokerInfo) {
	// The dialer gives up first, and keeps the other requests of this command from a
	// broker that hangs.
	_, err := ask[*kmsg.ApiVersionsResponse](ctx, b.address(), 3*patience, kmsg.NewPtrApiVersionsRequest(), c.access.reach()...)
	switch {
	case err == nil:
	case b.State == BrokerFenced:
		b.State = BrokerDown
	default:
		b.State = BrokerSilent
	}
}

// eachBroker does something with all brokers, with some at a time.
func eachBroker(brokers []BrokerInfo, do func(int, *BrokerInfo)) {
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for i := range brokers {
		group.Go(func() error {
			do(i, &brokers[i])
			return nil
		})
	}
	_ = group.Wait() // there are none
}

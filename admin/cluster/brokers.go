package cluster

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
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

// Address returns the broker's address as HOST:PORT.
func (b *BrokerInfo) Address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// Brokers returns all registered brokers, sorted by ID, and probes each one for its state. Apache Kafka before 4.0 does not list fenced brokers.
func Brokers(ctx context.Context, c connection.Cluster) ([]BrokerInfo, error) {
	brokers, err := Registered(ctx, c)
	conn.EachBroker(brokers, func(_ int, b *BrokerInfo) { probe(ctx, conn.Of(c), b) })
	return brokers, err
}

// Responds reports whether the broker with the given ID is registered and responds.
func Responds(ctx context.Context, c connection.Cluster, id int32) (bool, error) {
	brokers, err := Registered(ctx, c)
	i := slices.IndexFunc(brokers, func(b BrokerInfo) bool { return b.ID == id })
	if err != nil || i < 0 {
		return false, err
	}
	probe(ctx, conn.Of(c), &brokers[i])
	return brokers[i].Answers(), nil
}

// Registered returns the registered brokers, sorted by ID, without probing them.
func Registered(ctx context.Context, c connection.Cluster) ([]BrokerInfo, error) {
	got, err := conn.Of(c).Describe(ctx)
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
func probe(ctx context.Context, c *conn.Cluster, b *BrokerInfo) {
	node := conn.NewNode(b.Address(), c.Access.ConnectOptions()...)
	defer node.Close()
	probeOn(ctx, node, b)
}

// probeOn is probe for a caller that sends more requests to the broker. The probe must be the first request to node.
func probeOn(ctx context.Context, node *conn.Node, b *BrokerInfo) {
	// The dialer times out first, and then keeps this client's other requests away from the hung broker.
	_, err := conn.SendTo[*kmsg.ApiVersionsResponse](ctx, node, 3*conn.ResponseTimeout, kmsg.NewPtrApiVersionsRequest())
	switch {
	case err == nil:
	case b.State == BrokerFenced:
		b.State = BrokerDown
	default:
		b.State = BrokerSilent
	}
}

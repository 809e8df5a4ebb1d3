package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

const (
	// appliedTimeout is how long to wait for the brokers to apply a change after the controller has responded. The controller also waits for them
	// before it responds.
	appliedTimeout = 10 * time.Second
	// appliedPollInterval is the interval between polls of a broker.
	appliedPollInterval = 20 * time.Millisecond
)

// Behind identifies a broker that may not have applied a change yet, and the reason.
type Behind struct {
	Broker int32
	Why    string
}

// AwaitApplied waits until the brokers have applied all committed metadata changes, and returns the brokers that did not in time. Those brokers may,
// for example, still authenticate a deleted user. Brokers that are not running are not returned.
//
// Only kvorum brokers report their progress, and the caller needs permission to read broker configs to recognize them. If no broker is recognized,
// AwaitApplied does not wait, and returns only the brokers that are fenced.
func AwaitApplied(ctx context.Context, cl connection.Cluster) ([]Behind, error) {
	c := conn.Of(cl)
	brokers, err := Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	followers := make([]*follower, len(brokers))
	conn.EachBroker(brokers, func(i int, b *BrokerInfo) { followers[i] = follow(ctx, c, b) })
	defer func() {
		for _, f := range followers {
			f.close()
		}
	}()
	if !slices.ContainsFunc(followers, func(f *follower) bool { return f.reportsOffset }) {
		return cutOff(brokers, followers), nil
	}
	end, err := metadataEnd(ctx, c)
	if err != nil {
		return cutOff(brokers, followers), err
	}
	within, cancel := context.WithTimeout(ctx, appliedTimeout)
	defer cancel()
	conn.EachBroker(brokers, func(i int, _ *BrokerInfo) { followers[i].await(within, end) })
	var behind []Behind
	for i, f := range followers {
		if f.err != nil && !errors.Is(f.err, syscall.ECONNREFUSED) {
			behind = append(behind, Behind{brokers[i].ID, conn.Reason(f.err)})
		}
	}
	return behind, nil
}

// cutOff returns the fenced brokers that may be running.
func cutOff(brokers []BrokerInfo, followers []*follower) (behind []Behind) {
	for i, b := range brokers {
		if b.State == BrokerFenced && !errors.Is(followers[i].err, syscall.ECONNREFUSED) {
			behind = append(behind, Behind{b.ID, "it is fenced"})
		}
	}
	return behind
}

// DescribeBehind states that a change may not be in effect on some brokers.
func DescribeBehind(behind []Behind) string {
	names := make([]string, len(behind))
	for i, b := range behind {
		names[i] = fmt.Sprintf("broker %d (%s)", b.Broker, b.Why)
	}
	return "the change is committed, but may not be in effect yet on " + strings.Join(names, ", ")
}

// metadataEnd returns the high watermark of the metadata log.
func metadataEnd(ctx context.Context, c *conn.Cluster) (kafka.Offset, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = kafka.MetadataTopic
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client)
	if err == nil {
		err = conn.CheckQuorum(resp)
	}
	if err != nil {
		return 0, fmt.Errorf("describe the quorum: %w", err)
	}
	return kafka.Offset(resp.Topics[0].Partitions[0].HighWatermark), nil
}

// follower is a connection to a broker that is polled for its metadata offset.
type follower struct {
	client        *kgo.Client
	reportsOffset bool  // whether it is a kvorum broker
	err           error // why the broker may be behind
}

func (f *follower) close() {
	if f.client != nil {
		f.client.Close()
	}
}

// follow connects to a broker and checks whether it reports its progress. A kvorum broker advertises a metadata offset in its ApiVersions response
// only after all of its components have applied that offset. Other brokers may advertise it earlier.
func follow(ctx context.Context, c *conn.Cluster, b *BrokerInfo) *follower {
	f := &follower{}
	options := append([]kgo.Opt{kgo.SeedBrokers(b.Address()), kgo.RequestRetries(0), kgo.ClientID(conn.ClientID)}, c.Access.ConnectOptions()...)
	if f.client, f.err = kgo.NewClient(options...); f.err != nil {
		return f
	}
	ctx, cancel := context.WithTimeout(ctx, 3*conn.ResponseTimeout) // the dialer times out first
	defer cancel()
	resp, err := f.client.SeedBrokers()[0].Request(ctx, rawconfigs.BrokerConfigsRequest(b.ID, "kvorum.serve.without.quorum"))
	if f.err = err; err != nil {
		return f
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		f.reportsOffset = f.reportsOffset || errcode.Code(r.ErrorCode) == errcode.None && len(r.Configs) > 0
	}
	return f
}

// errOlderState means that a broker responds but did not apply the change in time.
var errOlderState = errors.New("timed out waiting for it to apply the latest metadata")

// await waits until the broker has applied the metadata log up to end, exclusive.
func (f *follower) await(ctx context.Context, end kafka.Offset) {
	for answered := false; f.reportsOffset && f.err == nil; answered = true {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = conn.ClientID, "1"
		resp, err := f.client.SeedBrokers()[0].Request(ctx, req)
		switch {
		case err != nil && !answered:
			f.err = err
		case err != nil:
			f.err = errOlderState // the wait timed out
		case kafka.Offset(resp.(*kmsg.ApiVersionsResponse).FinalizedFeaturesEpoch)+1 >= end:
			return
		case !clock.Sleep(ctx, appliedPollInterval):
			f.err = errOlderState
		}
	}
}

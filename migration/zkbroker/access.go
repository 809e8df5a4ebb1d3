package zkbroker

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration"
	"kvorum/migration/topicid"
	"kvorum/migration/zkbroker/control"
	"kvorum/migration/znode"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// link returns the options for connecting to a broker.
func (c *Config) link() link.Options {
	return link.Options{Dial: c.Dial, ClientID: strconv.Itoa(int(c.Controller)), Peer: "broker", MaxResponse: maxResponse}
}

// CheckAccess returns an error if this controller cannot send control requests to a broker in ZooKeeper mode. If the listener is secured, CheckAccess sends
// a probe to check that the broker authenticates and authorizes the controller.
func CheckAccess(ctx context.Context, c Config, b *image.Broker) error {
	at, ok := b.Endpoint(c.Listener)
	switch {
	case !ok:
		return fmt.Errorf("broker %d has no listener %s (the controllers' inter.broker.listener.name)", b.ID, c.Listener)
	case at.Security == kafka.Plaintext:
		return nil
	}
	ctx, cancel := clock.WithIdleTimeout(ctx, DefaultTimeout)
	defer cancel()
	conn, err := link.Open(ctx, at, c.link())
	if err != nil {
		return fmt.Errorf("broker %d: %w", b.ID, err)
	}
	defer conn.Close()
	response, err := conn.Do(ctx, control.Probe(c.Header))
	if err != nil {
		return fmt.Errorf("broker %d: %w", b.ID, err)
	}
	switch code := errcode.Code(response.(*kmsg.StopReplicaResponse).ErrorCode); code {
	case errcode.None, errcode.StaleControllerEpoch:
		return nil
	case errcode.ClusterAuthorizationFailed:
		return fmt.Errorf("broker %d does not authorize this controller's principal: add the principal to the brokers' super.users, or grant it ClusterAction on "+
			"the cluster", b.ID)
	default:
		return fmt.Errorf("broker %d rejects control requests: %w", b.ID, code.Err())
	}
}

// CheckTopicIDs returns the replicas for which a broker does not confirm the topic ID in s. The broker must have passed CheckAccess.
func CheckTopicIDs(ctx context.Context, c Config, b *image.Broker, s *znode.Snapshot) ([]migration.UnconfirmedReplica, error) {
	at, _ := b.Endpoint(c.Listener)
	ctx, cancel := clock.WithIdleTimeout(ctx, DefaultTimeout)
	defer cancel()
	conn, err := link.Open(ctx, at, c.link())
	if err != nil {
		return nil, fmt.Errorf("cannot check the topic IDs of broker %d: %w", b.ID, err)
	}
	defer conn.Close()
	return topicid.Check(ctx, s, b.ID, conn.Do), nil
}

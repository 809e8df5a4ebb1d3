package reassign

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// Replication is the state of a partition that decides whether it accepts acks=all writes.
//
// Unstable: Replication is exported only for kvorum's own packages.
type Replication struct {
	Partition string
	Replicas  []int32
	// ISR includes the brokers in Failed, which do not respond or report a stalled disk.
	ISR, Failed []int32
	MinISR      int
}

// InSyncPartitions returns the partitions that have the broker in their ISR. It uses that broker's own metadata, because another broker may be cut off
// from the controllers, and would then report an old ISR.
//
// Unstable: InSyncPartitions is exported only for kvorum's own packages.
func InSyncPartitions(ctx context.Context, cl connection.Cluster, broker int32) ([]Replication, error) {
	c := conn.Of(cl)
	within, cancel := c.Within(ctx)
	defer cancel()
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(within, c.Client.Broker(int(broker)))
	if err != nil {
		return nil, fmt.Errorf("fetch the metadata of broker %d: %w", broker, err)
	}
	topics := conn.TopicDetails(m.Topics)
	needed, _, err := ReplicationConfigs(ctx, c, topics.Names())
	if err != nil {
		return nil, err
	}
	var brokers kadm.BrokerDetails
	for _, b := range m.Brokers {
		brokers = append(brokers, kadm.BrokerDetail{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	failed := failedPeers(ctx, c, brokers, broker)
	var found []Replication
	for _, t := range topics.Sorted() {
		if needed[t.Topic] == 0 {
			return nil, fmt.Errorf("the brokers did not report min.insync.replicas of topic %s", t.Topic)
		}
		for _, p := range t.Partitions.Sorted() {
			if slices.Contains(p.ISR, broker) {
				found = append(found, Replication{topicpart.Name(p.Topic, p.Partition), p.Replicas, p.ISR, failed, needed[t.Topic]})
			}
		}
	}
	return found, nil
}

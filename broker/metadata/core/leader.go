package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/fetch"
)

// Quorum holds the controller addresses from a node's configuration.
type Quorum struct {
	// Bootstrap lists the addresses to query for the leader. It has at least one element.
	Bootstrap []kafka.Endpoint
	// Voters provides the leader's address if a response does not include it. It may be empty.
	Voters map[kafka.NodeID]kafka.Endpoint
}

// QuorumOf returns the controller addresses in the configuration of node. All endpoints use the controller listener.
func QuorumOf(node *config.Node) Quorum {
	q := Quorum{Voters: make(map[kafka.NodeID]kafka.Endpoint)}
	for _, e := range node.BootstrapServers {
		q.Bootstrap = append(q.Bootstrap, node.ControllerListener.At(e))
	}
	for _, v := range node.Voters {
		q.Voters[v.ID] = node.ControllerListener.At(v.Endpoint)
		if len(node.BootstrapServers) == 0 {
			q.Bootstrap = append(q.Bootstrap, q.Voters[v.ID])
		}
	}
	return q
}

// Leader identifies the active controller, as reported by a controller.
type Leader struct {
	ID      kafka.NodeID
	Epoch   kafka.LeaderEpoch
	Address kafka.Endpoint
}

// LeaderOf extracts the leader from the response to a metadata log Fetch. source is the controller that responded, and part is the only partition in
// the response.
func (q *Quorum) LeaderOf(source kafka.Endpoint, resp *kmsg.FetchResponse, part *kmsg.FetchResponseTopicPartition) Leader {
	l := Leader{ID: kafka.NodeID(part.CurrentLeader.LeaderID), Epoch: kafka.LeaderEpoch(part.CurrentLeader.LeaderEpoch)}
	if i := slices.IndexFunc(resp.Brokers, func(b kmsg.FetchResponseBroker) bool { return b.NodeID == int32(l.ID) }); i >= 0 {
		l.Address = source // The endpoints in the response use the same listener as source.
		l.Address.Host, l.Address.Port = resp.Brokers[i].Host, uint16(resp.Brokers[i].Port)
	}
	if !l.Address.Known() {
		l.Address = q.Voters[l.ID]
	}
	return l
}

// NewFetch returns a Fetch request for the metadata log at offset 0 and epoch 0. No controller responds to it with records, because every leader's
// epoch is greater than 0.
func NewFetch(clusterID string) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ClusterID = &clusterID
	req.MaxBytes, req.SessionEpoch = 1, -1
	req.ReplicaState.Epoch = -1
	part := fetch.Add(req, fetch.MetadataLog)
	part.CurrentLeaderEpoch, part.LastFetchedEpoch = 0, 0
	return req
}

package redirect

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/redirect/core"
	"kvorum/internal/kafka"
)

// queryTimeout limits one query, including the connection setup.
const queryTimeout = 2 * time.Second

// query passes another broker's view of the partitions to the tracker.
func (r *Redirector) query(ctx context.Context, q *core.Query) {
	states, err := r.requestMetadata(ctx, q)
	r.locked(func(nowMs int64) { r.tracker.RecordResponse(states, nowMs) })
	if loop.Wake(r.wake); err != nil {
		r.cfg.Logger.Debug("cannot request the current leaders from another broker", "broker", q.Peer.ID, "error", err)
	}
}

func (r *Redirector) requestMetadata(ctx context.Context, q *core.Query) (states []core.PartitionState, err error) {
	to, ok := q.Peer.Endpoint(r.cfg.Listener)
	if !ok {
		return nil, fmt.Errorf("the broker has no listener %s", r.cfg.Listener)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := r.cfg.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = req.MaxVersion(), false
	for i := range q.Topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &q.Topics[i]})
	}
	resp, err := conn.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			var isr []kafka.BrokerID
			for _, id := range p.ISR {
				isr = append(isr, kafka.BrokerID(id))
			}
			states = append(states, core.PartitionState{
				PartitionKey: core.PartitionKey{Topic: t.TopicID, Partition: kafka.PartitionID(p.Partition)},
				Leader:       core.Leader{ID: kafka.BrokerID(p.Leader), Epoch: kafka.LeaderEpoch(p.LeaderEpoch)},
				ISR:          isr,
			})
		}
	}
	return states, nil
}

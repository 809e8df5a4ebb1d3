package quorum

import (
	"context"
	stderrors "errors"
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errors"
	"kvorum/protocol/link"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
)

// logQueryTimeout bounds what one endpoint of a silent broker costs, its connection
// included. A round waits for it.
const logQueryTimeout = 3 * time.Second

// logReader makes the core's LogQueries, each over a connection of its own: they are
// rare.
type logReader struct {
	handover[core.LogQuery]
	dial    link.Dial
	report  func(context.Context, core.LogsTold)
	timeout time.Duration
}

func newLogReader(dial link.Dial, report func(context.Context, core.LogsTold)) *logReader {
	return &logReader{handover: newHandover[core.LogQuery](), dial: dial, report: report, timeout: logQueryTimeout}
}

// run makes queries until ctx ends, and waits for those that it has begun.
func (l *logReader) run(ctx context.Context) {
	l.each(ctx, func(q core.LogQuery) { l.report(ctx, l.query(ctx, q)) })
}

func (l *logReader) query(ctx context.Context, q core.LogQuery) core.LogsTold {
	ev := core.LogsTold{Broker: q.Broker, Round: q.Round}
	err := stderrors.New("it has no listener that is open to this controller; name one with inter.broker.listener.name")
	for _, at := range q.Endpoints {
		if ev.Logs, err = l.read(ctx, at, q.Partitions); err == nil {
			return ev
		}
	}
	ev.Problem = err.Error()
	return ev
}

func (l *logReader) read(ctx context.Context, at image.Endpoint,
	partitions []controller.PartitionKey) (map[controller.PartitionKey]controller.LogEnd, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	conn, err := link.Open(ctx, at.At(), link.Options{Dial: l.dial, ClientID: clientID, Peer: peerName(at), MaxAnswer: maxFollowResponse})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	resp, err := conn.Do(ctx, logRequest(partitions))
	if err != nil {
		return nil, err
	}
	return logEnds(partitions, resp.(*protocol.GetReplicaLogInfoResponse))
}

// peerName is what errors call a broker before its address.
func peerName(at image.Endpoint) string { return "listener " + at.Name + " at" }

// logRequest asks for partitions, those of a topic together.
func logRequest(partitions []controller.PartitionKey) *protocol.GetReplicaLogInfoRequest {
	req, place := new(protocol.GetReplicaLogInfoRequest), map[kafka.TopicID]int{}
	for _, p := range partitions {
		i, known := place[p.Topic]
		if !known {
			i = len(req.Topics)
			place[p.Topic] = i
			req.Topics = append(req.Topics, protocol.GetReplicaLogInfoRequestTopic{TopicID: p.Topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, int32(p.Partition))
	}
	return req
}

// logEnds is what was told of the partitions that were asked for. Where one has an
// error, nothing was told; the error is that of the first if all have.
func logEnds(asked []controller.PartitionKey,
	resp *protocol.GetReplicaLogInfoResponse) (map[controller.PartitionKey]controller.LogEnd, error) {
	wanted, told := map[controller.PartitionKey]bool{}, map[controller.PartitionKey]controller.LogEnd{}
	for _, key := range asked {
		wanted[key] = true
	}
	var refused error
	for i := range resp.Topics {
		for _, p := range resp.Topics[i].Partitions {
			key := controller.PartitionKey{Topic: resp.Topics[i].TopicID, Partition: kafka.PartitionID(p.Partition)}
			if err := errors.Code(p.ErrorCode).Err(); err != nil {
				if refused == nil {
					refused = fmt.Errorf("GetReplicaLogInfo: %w", err)
				}
				continue
			}
			if wanted[key] {
				told[key] = controller.LogEnd{
					Broker: kafka.BrokerEpoch(resp.BrokerEpoch), Current: kafka.LeaderEpoch(p.CurrentLeaderEpoch),
					Last:   kafka.EpochOffset{Epoch: kafka.LeaderEpoch(p.LastWrittenLeaderEpoch), Offset: kafka.Offset(p.LogEndOffset)},
					Epochs: p.Epochs, HighWatermark: kafka.Offset(p.HighWatermark),
				}
			}
		}
	}
	if len(told) == 0 && refused != nil {
		return nil, refused
	}
	return told, nil
}

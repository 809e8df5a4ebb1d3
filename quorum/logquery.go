package quorum

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

// logQueryTimeout limits the time spent on one endpoint of an unresponsive broker, including connecting. A recovery round waits for the query.
const logQueryTimeout = 3 * time.Second

// logReader executes the core's LogQueries. Queries are rare, so each uses its own connection.
type logReader struct {
	workQueue[core.LogQuery]
	dial    link.Dial
	report  func(context.Context, core.LogsReported)
	timeout time.Duration
}

func newLogReader(dial link.Dial, report func(context.Context, core.LogsReported)) *logReader {
	return &logReader{workQueue: newWorkQueue[core.LogQuery](), dial: dial, report: report, timeout: logQueryTimeout}
}

// run executes queries until ctx is done, and then waits for the queries in progress.
func (l *logReader) run(ctx context.Context) {
	l.each(ctx, func(q core.LogQuery) { l.report(ctx, l.query(ctx, q)) })
}

func (l *logReader) query(ctx context.Context, q core.LogQuery) core.LogsReported {
	ev := core.LogsReported{Broker: q.Broker, Round: q.Round}
	err := errors.New("the broker has no listener that this controller can use; set inter.broker.listener.name")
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
	conn, err := link.Open(ctx, at.At(), link.Options{Dial: l.dial, ClientID: clientID, Peer: peerName(at), MaxResponse: maxFollowResponse})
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

// peerName returns the text that precedes a broker's address in error messages.
func peerName(at image.Endpoint) string { return "listener " + at.Name + " at" }

// logRequest builds a request for the given partitions, grouped by topic.
func logRequest(partitions []controller.PartitionKey) *protocol.GetReplicaLogInfoRequest {
	req, index := &protocol.GetReplicaLogInfoRequest{RecordsLosses: true}, map[kafka.TopicID]int{}
	for _, p := range partitions {
		i, known := index[p.Topic]
		if !known {
			i = len(req.Topics)
			index[p.Topic] = i
			req.Topics = append(req.Topics, protocol.GetReplicaLogInfoRequestTopic{TopicID: p.Topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, int32(p.Partition))
	}
	return req
}

// logEnds returns the reported log ends of the requested partitions. Partitions with an error are omitted. If all partitions have an error, logEnds
// returns the first one.
func logEnds(requested []controller.PartitionKey,
	resp *protocol.GetReplicaLogInfoResponse) (map[controller.PartitionKey]controller.LogEnd, error) {
	wanted, reported := map[controller.PartitionKey]bool{}, map[controller.PartitionKey]controller.LogEnd{}
	for _, key := range requested {
		wanted[key] = true
	}
	var firstErr error
	for i := range resp.Topics {
		for _, p := range resp.Topics[i].Partitions {
			key := controller.PartitionKey{Topic: resp.Topics[i].TopicID, Partition: kafka.PartitionID(p.Partition)}
			if err := errcode.Code(p.ErrorCode).Err(); err != nil {
				if firstErr == nil {
					firstErr = fmt.Errorf("GetReplicaLogInfo: %w", err)
				}
				continue
			}
			if wanted[key] {
				reported[key] = controller.LogEnd{
					Broker: kafka.BrokerEpoch(resp.BrokerEpoch), Current: kafka.LeaderEpoch(p.CurrentLeaderEpoch),
					Last:   kafka.EpochOffset{Epoch: kafka.LeaderEpoch(p.LastWrittenLeaderEpoch), Offset: kafka.Offset(p.LogEndOffset)},
					Epochs: p.Epochs, HighWatermark: kafka.Offset(p.HighWatermark), Lost: p.Lost, Unflushed: p.Unflushed, Gap: p.Gap,
				}
			}
		}
	}
	if len(reported) == 0 && firstErr != nil {
		return nil, firstErr
	}
	return reported, nil
}

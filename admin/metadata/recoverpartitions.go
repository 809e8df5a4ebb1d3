package metadata

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
)

// logEnds holds the log end offset and epoch of each replica, as reported by its broker. A broker that is ahead of the copy may no longer have the
// replica, and its entry is then noLog.
type logEnds map[logKey]map[kafka.BrokerID]kafka.EpochOffset

// noLog is earlier than the end of any log.
var noLog = kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}

type logKey struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// maxLogsPerRequest limits the partitions per request. A response has about 40 bytes per partition.
const maxLogsPerRequest = 10_000

// queryLogEnds fetches the log ends of the partitions in logEndRequests. A log whose leader is gone receives no writes, so its end is stable.
func queryLogEnds(ctx context.Context, a conn.Access, p *RecoveryPlan, images ...*image.Image) logEnds {
	requests := p.logEndRequests(slices.Compact(images))
	ends, lock := logEnds{}, sync.Mutex{}
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for _, b := range p.Brokers {
		for _, logs := range requests[b.ID] {
			if b.address == "" {
				break
			}
			group.Go(func() error {
				response, _, err := sendRecovery(ctx, a, b.address, quorumrecovery.Request{Do: quorumrecovery.Ends, Logs: logs})
				if err != nil {
					return nil // an Apache Kafka or unresponsive broker reports no log ends
				}
				lock.Lock()
				defer lock.Unlock()
				ends.add(b.ID, p.brokerStates.Ahead[b.ID], response.Logs)
				return nil
			})
		}
	}
	_ = group.Wait() // the goroutines return no errors
	return ends
}

// queryRetainedLogs fetches the logs of deleted topics from the running brokers that are ahead of the copy.
func queryRetainedLogs(ctx context.Context, a conn.Access, p *RecoveryPlan) map[kafka.BrokerID][]logdirs.RetainedLog {
	retained, lock := map[kafka.BrokerID][]logdirs.RetainedLog{}, sync.Mutex{}
	query, _ := json.Marshal(protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}) // cannot fail
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for _, b := range p.Brokers {
		if b.address == "" || !p.brokerStates.Ahead[b.ID] {
			continue
		}
		group.Go(func() error {
			var logs []logdirs.RetainedLog
			resp, err := a.QueryNode(ctx, "broker", b.address, protocol.NewDocumentRequest(protocol.KeyDeletedTopics, "", query))
			if err != nil || jsondoc.Decode(resp.(*protocol.DocumentResponse).Document, &logs) != nil {
				return nil // Without the list, findMissing refuses the recovery if a partition has no other log.
			}
			lock.Lock()
			defer lock.Unlock()
			retained[b.ID] = logs
			return nil
		})
	}
	_ = group.Wait() // the goroutines return no errors
	return retained
}

func (e logEnds) add(broker kafka.BrokerID, ahead bool, reported []quorumrecovery.Logs) {
	for _, logs := range reported {
		for i, end := range logs.Ends[:min(len(logs.Ends), len(logs.Partitions))] {
			if end.Offset == kafka.NoOffset {
				if end = noLog; !ahead {
					continue
				}
			}
			key := logKey{logs.Topic, logs.Partitions[i]}
			if e[key] == nil {
				e[key] = map[kafka.BrokerID]kafka.EpochOffset{}
			}
			e[key][broker] = end
		}
	}
}

// logEndRequests returns, for each broker, the batched requests for its replicas of partitions whose leader is gone or that have a replica on a broker that
// is ahead of the metadata copy that the recovery uses. It includes the assignments of every image.
func (p *RecoveryPlan) logEndRequests(images []*image.Image) map[kafka.BrokerID][][]quorumrecovery.Logs {
	requests, count := map[kafka.BrokerID][][]quorumrecovery.Logs{}, map[kafka.BrokerID]int{}
	var topics []*image.Topic
	for _, im := range images {
		topics = slices.AppendSeq(topics, im.Topics())
	}
	for _, t := range topics {
		for id, part := range t.Partitions() {
			if !p.brokerStates.Gone[part.Leader] && !slices.ContainsFunc(part.Replicas, func(b kafka.BrokerID) bool { return p.brokerStates.Ahead[b] }) {
				continue
			}
			for _, b := range part.Replicas {
				if p.brokerStates.Gone[b] {
					continue
				}
				if count[b]%maxLogsPerRequest == 0 {
					requests[b] = append(requests[b], nil)
				}
				count[b]++
				last := &requests[b][len(requests[b])-1]
				if n := len(*last); n == 0 || (*last)[n-1].Topic != t.ID {
					*last = append(*last, quorumrecovery.Logs{Topic: t.ID})
				}
				logs := &(*last)[len(*last)-1]
				logs.Partitions = append(logs.Partitions, id)
			}
		}
	}
	return requests
}

// settle computes the outcome for each partition and updates the plan's totals.
func (p *RecoveryPlan) settle() {
	p.Moved, p.Deferred, p.Doubtful, p.Offline = 0, 0, []string{}, []string{}
	for m := range p.image.Records(0) {
		old, is := m.Record.(*record.PartitionRecord)
		if !is {
			continue
		}
		_, outcome, inDoubt := p.partition(old)
		switch outcome {
		case quorumrecovery.Moved:
			p.Moved++
		case quorumrecovery.Deferred:
			p.Deferred++
		}
		if outcome == quorumrecovery.Offline || inDoubt {
			name := fmt.Sprintf("%s-%d", p.image.Topic(old.TopicID).Name, old.PartitionID)
			if inDoubt {
				p.Doubtful = append(p.Doubtful, name)
			}
			if outcome == quorumrecovery.Offline {
				p.Offline = append(p.Offline, name)
			}
		}
	}
}

// partition returns a partition's initial state in the new quorum, its outcome, and whether it may have lost acknowledged records.
func (p *RecoveryPlan) partition(old *record.PartitionRecord) (*record.PartitionRecord, quorumrecovery.Outcome, bool) {
	minISR := 1
	if p.brokerStates.Affects(old.Replicas) {
		minISR = minISROf(p.image, p.image.Topic(old.TopicID).Name)
	}
	if p.committed != nil {
		if committed := p.committed.Partition(old.TopicID, old.PartitionID); committed != nil {
			old = p.brokerStates.KeepSurvivors(old, committed.ISR)
		}
	}
	key := logKey{old.TopicID, old.PartitionID}
	next, outcome, inDoubt := p.brokerStates.Partition(old, minISR, p.ends[key])
	return next, outcome, inDoubt || p.unplacedLosses[key] >= max(1, min(minISR, len(old.Replicas)-len(old.AddingReplicas)))
}

// minISROf returns a topic's min.insync.replicas according to the metadata. A value that is set only in server.properties counts as 1, which puts
// more partitions in doubt.
func minISROf(im *image.Image, topic string) int {
	const key = "min.insync.replicas"
	value, set := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, key)
	if !set {
		value, set = im.ConfigValue(image.Resource{Type: image.ResourceBroker}, key)
	}
	if n, err := strconv.Atoi(strings.TrimSpace(value)); set && err == nil {
		return n
	}
	return 1
}

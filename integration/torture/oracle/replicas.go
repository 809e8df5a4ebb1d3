//go:build linux

// Package oracle holds the checks of the torture test that look at a cluster from the outside: its replicas, its bucket, its health and its resources.
// It excuses only what docs/reference/guarantees.md states.
package oracle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
	"kvorum/integration/torture/workload"
)

// The checks of whole replicas. Package history checks their records.
const (
	Unreadable timeline.Check = "unreadable-replica"
	Diverged   timeline.Check = "replicas-differ"
)

const (
	// auditTimeout is how long a replica of a healthy cluster may take to become readable. A read can start a repair, or wait for a transaction's timeout.
	auditTimeout = 3 * time.Minute
	fetchBytes   = 4 << 20
)

// AuditReplicas reads every replica of a cluster as a read_committed consumer does, from both tiers. It checks the given topics against the model,
// and the replicas of internal topics against each other.
func AuditReplicas(ctx context.Context, c *site.Cluster, topics []*workload.Topic) {
	a := replicaAudit{c, c.NewClient()}
	defer a.client.Close()
	var audits sync.WaitGroup
	defer audits.Wait()
	for _, t := range topics {
		for _, p := range t.Model.Partitions() {
			audits.Go(func() { a.againstModel(ctx, t.Name, p) })
		}
	}
	var all kadm.TopicDetails
	a.retry(ctx, "metadata", func(ctx context.Context) (err error) {
		all, err = kadm.NewClient(a.client).ListTopicsWithInternal(ctx)
		return err
	})
	all.EachPartition(func(p kadm.PartitionDetail) {
		if strings.HasPrefix(p.Topic, "__") {
			audits.Go(func() { a.againstEachOther(ctx, p.Topic, p.Partition) })
		}
	})
}

type replicaAudit struct {
	cluster *site.Cluster
	client  *kgo.Client
}

func (a replicaAudit) retry(ctx context.Context, subject string, attempt func(context.Context) error) {
	if err := site.RetryFor(ctx, auditTimeout, attempt); err != nil {
		check := Unreadable
		if wrong, ok := errors.AsType[*history.StartError](err); ok {
			check = wrong.Check
		} else if errors.Is(err, errDiverged) {
			check = Diverged
		}
		a.cluster.Site.Timeline.Fail(check, "%s of %s: %v", subject, a.cluster.Name, err)
	}
}

// againstModel first waits for a new record, which shows that the partition is writable. Reading up to it shows that no earlier transaction hangs.
func (a replicaAudit) againstModel(ctx context.Context, topic string, p *history.Partition) {
	before, end, passed := p.End(), history.Offset(0), map[int32]bool{}
	a.retry(ctx, p.String(), func(ctx context.Context) error {
		if end <= before {
			end = p.End()
		}
		if end <= before {
			return fmt.Errorf("no record has been acknowledged after offset %d", before-1)
		}
		return EachReplica(ctx, a.client, topic, p.Index, func(r Replica) error {
			if passed[r.Broker] {
				return nil
			}
			began := time.Now()
			log, err := r.Read(ctx, end)
			if err != nil {
				return err
			}
			scan := history.Scan{Reader: fmt.Sprintf("%s-%d", a.cluster.Name, r.Broker), Start: log.Start, End: log.End, Took: time.Since(began)}
			for _, record := range log.Records {
				scan.Records = append(scan.Records, workload.RecordOf(record))
			}
			p.Audit(scan, time.Now())
			err = p.CheckStart(log.Start, time.Now())
			// Only damage explains a missing prefix. Otherwise, the retries would wait until its records have expired.
			if wrong, ok := errors.AsType[*history.StartError](err); ok && wrong.Check == history.Lost && !a.cluster.Damaged() {
				a.cluster.Site.Timeline.Fail(history.Lost, "%v: %s: %v", p, scan.Reader, err)
				err = nil
			}
			passed[r.Broker] = err == nil
			return err
		})
	})
}

func (a replicaAudit) againstEachOther(ctx context.Context, topic string, partition int32) {
	a.retry(ctx, fmt.Sprint(topic, "-", partition), func(ctx context.Context) error {
		logs := map[int32]Log{}
		err := EachReplica(ctx, a.client, topic, partition, func(r Replica) (err error) {
			logs[r.Broker], err = r.Read(ctx, 0)
			return err
		})
		return cmp.Or(err, compareLogs(logs, slices.Contains(onlyCompacted, topic)))
	})
}

var errDiverged = errors.New("the replicas differ")

// onlyCompacted lists the internal topics whose log start offset never passes the last value of a key.
var onlyCompacted = []string{"__consumer_offsets", "__transaction_state"}

// compareLogs allows a replica to lack only superseded records, and tombstones along with their keys, because the replicas compact independently. Unless
// fromZero is set, it may also lack the records before its log start offset.
func compareLogs(logs map[int32]Log, fromZero bool) error {
	all, latest := map[int64]*kgo.Record{}, map[string]int64{}
	for _, log := range logs {
		for _, r := range log.Records {
			all[r.Offset], latest[string(r.Key)] = r, max(latest[string(r.Key)], r.Offset)
		}
	}
	for broker, log := range logs {
		missing, own := maps.Clone(all), map[string]*kgo.Record{}
		for _, r := range log.Records {
			if other := all[r.Offset]; !slices.Equal(other.Key, r.Key) || !slices.Equal(other.Value, r.Value) {
				return fmt.Errorf("%w: broker %d has another record at offset %d", errDiverged, broker, r.Offset)
			}
			delete(missing, r.Offset)
			own[string(r.Key)] = r
		}
		for at, r := range missing {
			expected := (fromZero || at >= int64(log.Start)) && at < int64(log.End) && (r.Key == nil || latest[string(r.Key)] == at)
			if earlier := own[string(r.Key)]; expected && (r.Value != nil || earlier != nil && earlier.Value != nil) {
				return fmt.Errorf("%w: broker %d lacks offset %d, the last record of the key %.60q", errDiverged, broker, at, r.Key)
			}
		}
	}
	return nil
}

// Replica is a partition on one broker. Since Fetch version 11, a follower serves any consumer that asks it.
type Replica struct {
	Broker int32

	client    *kgo.Client
	topic     kadm.TopicDetail
	partition int32
	leaderEnd int64
}

// EachReplica visits the current replicas of a partition, and fails if one is not in sync.
func EachReplica(ctx context.Context, client *kgo.Client, topic string, partition int32, visit func(Replica) error) error {
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return err
	}
	p := topics[topic].Partitions[partition]
	if len(p.Replicas) == 0 || len(p.ISR) < len(p.Replicas) {
		return errors.Join(fmt.Errorf("the replicas are %v, and the ISR is %v", p.Replicas, p.ISR), topics.Error())
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	end, _ := ends.Lookup(topic, partition)
	if err := errors.Join(err, end.Err); err != nil {
		return err
	}
	var failures []error
	for _, broker := range p.Replicas {
		if err := visit(Replica{broker, client, topics[topic], partition, end.Offset}); err != nil {
			failures = append(failures, fmt.Errorf("broker %d (the leader is %d): %w", broker, p.Leader, err))
		}
	}
	return errors.Join(failures...)
}

// Log is the committed content of a replica, from its log start offset to its last stable offset.
type Log struct {
	Start, End history.Offset
	Records    []*kgo.Record
}

// Read reads the whole replica. It fails if the last stable offset is below atLeast.
func (r Replica) Read(ctx context.Context, atLeast history.Offset) (Log, error) {
	bounds, _, err := r.fetch(ctx, r.leaderEnd)
	if err != nil {
		return Log{}, err
	}
	log := Log{Start: history.Offset(bounds.LogStartOffset), End: history.Offset(bounds.LastStableOffset)}
	if log.End < atLeast {
		return Log{}, fmt.Errorf("the last stable offset is %d and the high watermark %d, but both must reach %d", log.End, bounds.HighWatermark, atLeast)
	}
	for at := bounds.LogStartOffset; at < bounds.LastStableOffset; {
		fetched, next, err := r.fetch(ctx, at)
		if err != nil {
			return Log{}, err
		}
		log.Records, log.End, at = append(log.Records, fetched.Records...), max(log.End, history.Offset(next)), next
	}
	return log, nil
}

// fetch returns the committed records from an offset on, and the offset to continue with.
func (r Replica) fetch(ctx context.Context, at int64) (fetched kgo.FetchPartition, next int64, err error) {
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = r.partition, at, fetchBytes
	request.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic.Topic, TopicID: r.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	request.IsolationLevel, request.MaxBytes = 1, fetchBytes
	if at < r.leaderEnd {
		request.MinBytes, request.MaxWaitMillis = 1, 200
	}
	response, err := request.RequestWith(ctx, r.client.Broker(int(r.Broker)))
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err == nil {
		options := kgo.ProcessFetchPartitionOpts{Offset: at, IsolationLevel: kgo.ReadCommitted(), DisableCRCValidation: true} // The model must see damage.
		fetched, next = kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		err = fetched.Err
	}
	if err != nil {
		return fetched, at, fmt.Errorf("fetch offset %d: %w", at, err)
	}
	return fetched, next, nil
}

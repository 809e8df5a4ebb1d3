package syncer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/source"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/security/link"
)

const (
	// repairFetchBytes is the size of a repair's fetches.
	repairFetchBytes = 8 << 20
	// catchUpTimeout is how long a repair waits for its replica to have all that the source had at a fetch, and catchUpInterval is how often it looks.
	catchUpTimeout, catchUpInterval = time.Minute, 20 * time.Millisecond
)

// sourceLog reads the source's partition for a repair.
type sourceLog struct {
	repair
	syncer *Syncer
	local  *storage.Log
	def    *definition
	remote *remote
	conn   *link.Conn
	// fetched holds the remaining batches of the last response.
	fetched []byte
}

func (s *Syncer) newSourceLog(r repair, local *storage.Log) *sourceLog {
	v := s.view()
	def := &definition{v.state.Mirrors[r.topic.Mirror], mirrorstate.Credentials(v.image, r.topic.Mirror)}
	return &sourceLog{repair: r, syncer: s, local: local, def: def, remote: s.connect(r.topic.Mirror, def)}
}

func (l *sourceLog) close() {
	if l.conn != nil {
		l.conn.Close()
	}
	l.remote.close()
}

// reference returns the source's partition as a storage.Reference. It reports a batch as missing only if the source has returned a later one in its place.
func (l *sourceLog) reference(ctx context.Context) storage.Reference {
	return func(own batch.View) (batch.View, error) {
		start := l.local.LogStart()
		if own.EndOffset() <= start {
			return own, nil
		}
		for fresh := false; ; {
			theirs, rest, err := batch.Next(l.fetched)
			switch {
			case err != nil && fresh:
				return nil, fmt.Errorf("the source returns no valid batch from offset %d on: %w", own.BaseOffset(), err)
			case err != nil:
				if err := l.fetch(ctx, max(own.BaseOffset(), start)); err != nil {
					return nil, err
				}
				fresh = true
			case theirs.EndOffset() <= own.BaseOffset():
				l.fetched = rest
			case theirs.BaseOffset() >= own.EndOffset():
				return nil, theirs.CheckCRC()
			case theirs.BaseOffset() != own.BaseOffset() || theirs.EndOffset() != own.EndOffset() || theirs.ProducerID() != own.ProducerID():
				return nil, fmt.Errorf("the source has another batch at offset %d", own.BaseOffset())
			default:
				return theirs, theirs.CheckCRC()
			}
		}
	}
}

// fetch reads from an offset. The source fails the request if its log starts later.
func (l *sourceLog) fetch(ctx context.Context, from kafka.Offset) error {
	if l.conn == nil {
		leader, err := l.leader(ctx)
		if err == nil {
			l.conn, err = l.remote.cluster.Dial(ctx, leader)
		}
		if err != nil {
			return l.remote.cluster.Redact(err)
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, repairFetchBytes, -1
	requested := fetch.Add(req, fetch.Key{TopicPartition: l.name})
	requested.FetchOffset, requested.PartitionMaxBytes = int64(from), repairFetchBytes
	body, err := send(ctx, l.conn, source.Limit(req, source.LastNamedFetch))
	if err != nil {
		return l.remote.cluster.Redact(err)
	}
	topics := body.(*kmsg.FetchResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return errors.New("the source's response omits the partition")
	}
	p := &topics[0].Partitions[0]
	if code := errcode.Code(p.ErrorCode); code != errcode.None {
		return fmt.Errorf("fetch offset %d from the source: %w", from, code.Err())
	}
	if _, err := l.leader(ctx); err != nil { // The request named the topic, which may have been created again.
		return err
	}
	if limit := l.def.BytesPerSecond; limit > 0 {
		clock.Sleep(ctx, time.Duration(float64(len(p.RecordBatches))/float64(limit)*float64(time.Second)))
	}
	l.fetched = p.RecordBatches
	return l.awaitReplacements(ctx, kafka.Offset(p.HighWatermark))
}

// leader returns the leader of the source's partition, provided that the topic still has the mirrored ID.
func (l *sourceLog) leader(ctx context.Context) (kafka.Endpoint, error) {
	topics, err := l.remote.topics(ctx, []string{l.name.Topic})
	if err != nil {
		return kafka.Endpoint{}, err
	}
	if len(topics) != 1 || topics[0].ID != l.topic.SourceID || int(l.name.Partition) >= len(topics[0].Leaders) {
		return kafka.Endpoint{}, fmt.Errorf("the source does not report topic %s with the mirrored ID %s", l.name.Topic, l.topic.SourceID)
	}
	return topics[0].Leaders[l.name.Partition], nil
}

// awaitReplacements waits until the replica has committed all records in whose favor the source may have compacted. A failover must not find a key without
// either value.
func (l *sourceLog) awaitReplacements(ctx context.Context, sourceEnd kafka.Offset) error {
	if sourceEnd < l.EndOffset {
		return fmt.Errorf("the source's log ends at offset %d, before the mirrored records", sourceEnd)
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for l.local.HighWatermark() < sourceEnd {
		if !clock.Sleep(ctx, catchUpInterval) {
			return fmt.Errorf("the replica has not reached the source's offset %d: %w", sourceEnd, ctx.Err())
		}
	}
	// After a failover, those offsets would hold other records.
	current, due := l.syncer.view().repairOf(l.Broker, statetable.Partition{Topic: l.TopicID, Partition: l.Partition})
	if !due || current.RepairedReplica != l.RepairedReplica {
		return storage.ErrRewriteAborted
	}
	return nil
}

package syncer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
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

// checkCompaction fails if the replica is to retain history that the source may have compacted.
func (l *sourceLog) checkCompaction(ctx context.Context) error {
	if _, err := l.leader(ctx); err != nil {
		return l.remote.cluster.Redact(err)
	}
	var lagMs int64
	err := l.remote.configs(ctx, []core.SourceTopic{{Name: l.name.Topic}}, new(core.Findings), func(_ string, c core.SourceConfigs) {
		lagMs, _ = strconv.ParseInt(c[core.MinCompactionLag].Value, 10, 64)
	})
	if c := l.local.Config(); err == nil && (!c.Compacts() || c.MinCompactionLagMs > lagMs) {
		return errors.New("the topic retains more history here than at the source; compare it with `kvorum mirror verify`")
	}
	return err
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
			case !sameBatch(theirs, own):
				return nil, fmt.Errorf("the source has another batch at offset %d", own.BaseOffset())
			default:
				return theirs, theirs.CheckCRC()
			}
		}
	}
}

// fetch replaces l.fetched with the batches from an offset on, once the replica has committed all records in whose favor the source may have compacted them.
// A failover must not find a key without either value.
func (l *sourceLog) fetch(ctx context.Context, from kafka.Offset) error {
	records, sourceEnd, err := l.read(ctx, from, repairFetchBytes)
	if err != nil {
		return err
	}
	l.fetched = slices.Clone(records) // The connection reuses its buffer.
	if err := l.awaitOffset(ctx, sourceEnd); err != nil {
		return err
	}
	if err := l.checkHistory(ctx, sourceEnd); err != nil {
		return err
	}
	if _, err := l.leader(ctx); err != nil { // The requests named the topic, which may have been created again.
		return l.remote.cluster.Redact(err)
	}
	current, due := l.syncer.view().repairOf(l.Broker, statetable.Partition{Topic: l.TopicID, Partition: l.Partition})
	if !due || current.RepairedReplica != l.RepairedReplica {
		return storage.ErrRewriteAborted
	}
	return nil
}

// read returns the source's batches from an offset on, and its high watermark. The source fails the request if its log starts later.
func (l *sourceLog) read(ctx context.Context, from kafka.Offset, maxBytes int32) (records []byte, end kafka.Offset, _ error) {
	if l.conn == nil {
		leader, err := l.leader(ctx)
		if err == nil {
			l.conn, err = l.remote.cluster.Dial(ctx, leader)
		}
		if err != nil {
			return nil, 0, l.remote.cluster.Redact(err)
		}
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, maxBytes, -1
	requested := fetch.Add(req, fetch.Key{TopicPartition: l.name})
	requested.FetchOffset, requested.PartitionMaxBytes = int64(from), maxBytes
	var topics []kmsg.FetchResponseTopic
	for throttled := true; throttled && len(topics) == 0; { // A quota empties the response.
		body, err := send(ctx, l.conn, source.Limit(req, source.LastNamedFetch))
		if err != nil {
			return nil, 0, l.remote.cluster.Redact(err)
		}
		resp := body.(*kmsg.FetchResponse)
		topics = resp.Topics
		throttled = resp.ThrottleMillis > 0 && clock.Sleep(ctx, min(time.Duration(resp.ThrottleMillis)*time.Millisecond, catchUpTimeout))
	}
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return nil, 0, errors.New("the source's response omits the partition")
	}
	p := &topics[0].Partitions[0]
	if code := errcode.Code(p.ErrorCode); code != errcode.None {
		return nil, 0, fmt.Errorf("fetch offset %d from the source: %w", from, code.Err())
	}
	if limit := l.def.BytesPerSecond; limit > 0 {
		clock.Sleep(ctx, time.Duration(float64(len(p.RecordBatches))/float64(limit)*float64(time.Second)))
	}
	return p.RecordBatches, kafka.Offset(p.HighWatermark), nil
}

// checkHistory compares the batches before an offset. If the source has diverged, the replica has other records than those that have replaced the missing ones.
func (l *sourceLog) checkHistory(ctx context.Context, end kafka.Offset) error {
	records, _, err := l.read(ctx, end-1, 1)
	if err != nil {
		return err
	}
	slice, err := l.local.Read(end-1, 1, l.local.LogEnd(), true)
	if err != nil {
		return err
	}
	defer slice.Release()
	local, err := slice.AppendTo(nil)
	if err != nil {
		return err
	}
	theirs, _, theirErr := batch.Next(records)
	own, _, ownErr := batch.Next(local)
	if theirErr != nil || ownErr != nil || !sameBatch(theirs, own) || theirs.Count() == own.Count() && theirs.MaxTimestamp() != own.MaxTimestamp() {
		return fmt.Errorf("the source has another batch at offset %d", end-1)
	}
	return nil
}

// sameBatch compares what compaction preserves of a batch.
func sameBatch(a, b batch.View) bool {
	return a.BaseOffset() == b.BaseOffset() && a.EndOffset() == b.EndOffset() && a.ProducerID() == b.ProducerID()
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

// awaitOffset waits until the replica has committed the records below the source's high watermark.
func (l *sourceLog) awaitOffset(ctx context.Context, sourceEnd kafka.Offset) error {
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
	return nil
}

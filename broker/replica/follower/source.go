package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/rpc"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/protocol/listoffsets"
)

// DebuggingReplicaID lets a follower respond to ListOffsets (ListOffsetsRequest.DEBUGGING_REPLICA_ID).
const DebuggingReplicaID = -2

var noOffset = kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}

// Partition identifies a partition.
type Partition interface {
	Name() kafka.TopicPartition
	TopicID() kafka.TopicID
}

func keyOf(p Partition) fetch.Key { return fetch.Key{TopicPartition: p.Name(), TopicID: p.TopicID()} }

// Source is another broker's replica of a partition, usually the leader. It is not safe for concurrent use.
type Source struct {
	client    *Client
	partition Partition
	// epoch fences the requests: the broker rejects them unless it is in the same leader epoch.
	epoch kafka.LeaderEpoch
	send  func(context.Context, kmsg.Request) (kmsg.Response, error)
	link  Link // nil if the connection belongs to a fetcher
}

// Open connects to a broker's replica of a partition, for requests in one leader epoch. A request fails if the broker stays silent for
// FetchConfig.Timeout. The caller must close the Source.
func (c *Client) Open(ctx context.Context, broker kafka.BrokerID, p Partition, epoch kafka.LeaderEpoch) (*Source, error) {
	link, err := c.Dial(ctx, broker)
	if err != nil {
		return nil, err
	}
	return &Source{client: c, partition: p, epoch: epoch, link: link, send: func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := clock.WithIdleTimeout(ctx, c.Fetch.Timeout)
		defer cancel()
		return link.Do(ctx, req)
	}}, nil
}

// Close closes the connection.
func (s *Source) Close() { s.link.Close() }

// Fetch fetches this partition alone, without a session. It fetches as the replica whose log is replicaLog, or as a consumer if replicaLog is nil. The
// result is valid until the next request.
func (s *Source) Fetch(ctx context.Context, requested core.FetchRequest, replicaLog *storage.Log) (*kmsg.FetchResponseTopicPartition, error) {
	return s.fetchUpTo(ctx, requested, replicaLog, s.client.Fetch.MaxWait, s.client.Fetch.MaxBytes)
}

func (s *Source) fetchUpTo(
	ctx context.Context, requested core.FetchRequest, replicaLog *storage.Log, maxWait time.Duration, maxBytes int32,
) (*kmsg.FetchResponseTopicPartition, error) {
	c, req := s.client, kmsg.NewPtrFetchRequest()
	req.ReplicaID, requested.LogStart = -1, kafka.NoOffset
	if replicaLog != nil {
		epoch := c.BrokerEpoch()
		if epoch == kafka.NoBrokerEpoch {
			return nil, errcode.New(errcode.StaleBrokerEpoch, "the broker is not registered")
		}
		req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = int32(c.Self), int32(c.Self), int64(epoch)
		requested.LogStart = replicaLog.LogStart()
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(maxWait.Milliseconds()), c.Fetch.MinBytes, maxBytes
	Request{FetchRequest: requested, maxBytes: c.Fetch.MaxBytes}.Encode(fetch.Add(req, keyOf(s.partition)))
	resp, err := s.send(ctx, req)
	if err != nil {
		return nil, err
	}
	return OnlyPartition(resp)
}

// OnlyPartition extracts the single partition from a Fetch response.
func OnlyPartition(resp kmsg.Response) (*kmsg.FetchResponseTopicPartition, error) {
	response, ok := resp.(*kmsg.FetchResponse)
	if !ok || response.Version < minFetchVersion || response.ErrorCode == 0 && (len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1) {
		return nil, fmt.Errorf("invalid Fetch response: expected version %d or later and exactly one partition", minFetchVersion)
	}
	if err := errcode.Code(response.ErrorCode).Err(); err != nil {
		return nil, fmt.Errorf("fetch rejected: %w", err)
	}
	return &response.Topics[0].Partitions[0], nil
}

// ResponseOf converts a partition of a Fetch response into the input for the core. It ignores the error code.
func ResponseOf(p *kmsg.FetchResponseTopicPartition) core.FetchResponse {
	return core.FetchResponse{
		HighWatermark: kafka.Offset(p.HighWatermark), LogStart: kafka.Offset(p.LogStartOffset), Records: len(p.RecordBatches) > 0,
		Diverging: kafka.EpochOffset{Epoch: kafka.LeaderEpoch(p.DivergingEpoch.Epoch), Offset: kafka.Offset(p.DivergingEpoch.EndOffset)},
		Note:      core.NoteIn(&p.UnknownTags), ArrivalMs: core.ArrivalIn(&p.UnknownTags),
	}
}

// OutOfRange completes a response with OFFSET_OUT_OF_RANGE and the given note: it queries the leader's log start offset and log end offset. If the
// result does not have OutOfRange set, the leader did not report them.
func (s *Source) OutOfRange(ctx context.Context, note *deletion.Note) (core.FetchResponse, error) {
	a := core.FetchResponse{Diverging: noOffset, Note: note}
	end, ok, err := s.LogEnd(ctx)
	if err != nil || !ok {
		return a, err
	}
	// The local start of a tiered log is not its log start offset. Adopting it would make Apache Kafka delete the remote segments.
	start, ok, err := s.listOffset(ctx, listoffsets.Earliest)
	if err != nil || !ok {
		return a, err
	}
	a.OutOfRange, a.LogStart, a.LogEnd = true, start.Offset, end
	return a, nil
}

// LogEnd returns the leader's log end offset. ok is false if the leader did not report it.
func (s *Source) LogEnd(ctx context.Context) (end kafka.Offset, ok bool, err error) {
	found, ok, err := s.listOffset(ctx, listoffsets.Latest)
	return found.Offset, ok, err
}

// Starts returns the leader's log start offset and its local start offset.
func (s *Source) Starts(ctx context.Context) (logStart, localStart kafka.EpochOffset, err error) {
	if logStart, err = s.start(ctx, listoffsets.Earliest); err == nil {
		localStart, err = s.start(ctx, listoffsets.EarliestLocal)
	}
	return logStart, localStart, err
}

func (s *Source) start(ctx context.Context, which int64) (kafka.EpochOffset, error) {
	found, ok, err := s.listOffset(ctx, which)
	if err == nil && !ok {
		err = fmt.Errorf("the leader did not report the start offsets of %s", s.partition.Name())
	}
	return found, err
}

// Description is the state of another replica's log.
type Description struct {
	LogStart, LocalStart, End kafka.Offset
	// Tiered is true if the replica uses remote segments.
	Tiered bool
	// Note is nil if the replica did not send one.
	Note *deletion.Note
}

// Describe returns the state of the replica, which may be a follower. After an error, the result holds what the replica has reported until then.
func (s *Source) Describe(ctx context.Context) (d Description, err error) {
	list := func(timestamp int64) (kafka.Offset, bool, error) {
		found, note, err := s.listOffsetAs(ctx, DebuggingReplicaID, timestamp)
		d.Note = cmp.Or(note, d.Note)
		return found.Offset, found != noOffset, err
	}
	// Only a tiered replica reports this offset. The request comes first, because the local start offset stops moving once the replica is no longer tiered.
	if _, d.Tiered, err = list(listoffsets.EarliestPendingUpload); err != nil {
		return d, err
	}
	local, hasLocal, localErr := list(listoffsets.EarliestLocal)
	end, hasEnd, endErr := list(listoffsets.Latest)
	start, hasStart, startErr := list(listoffsets.Earliest)
	if !hasLocal || !hasEnd || !hasStart {
		return d, errors.Join(errors.New("the replica did not report its offsets"), localErr, endErr, startErr)
	}
	d.LogStart, d.LocalStart, d.End = start, local, end
	return d, nil
}

// listOffset sends ListOffsets as a follower. ok is false if the leader did not report the offset.
func (s *Source) listOffset(ctx context.Context, timestamp int64) (found kafka.EpochOffset, ok bool, err error) {
	found, _, err = s.listOffsetAs(ctx, s.client.Self, timestamp)
	return found, found != noOffset, err
}

// listOffsetAs sends ListOffsets with a replica ID. It returns noOffset if the broker did not report the offset.
func (s *Source) listOffsetAs(ctx context.Context, replica kafka.BrokerID, timestamp int64) (kafka.EpochOffset, *deletion.Note, error) {
	req := listoffsets.Request{Replica: &replica}
	req.Add(s.partition.Name(), s.epoch, timestamp)
	results, err := req.Send(ctx, s.send)
	switch r := results[s.partition.Name()]; {
	case err != nil:
		return noOffset, nil, err
	case r.Omitted:
		return noOffset, nil, errors.New("the ListOffsets response does not contain the partition")
	case r.Found():
		return kafka.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset}, core.NoteIn(&r.Tags), nil
	default:
		return noOffset, core.NoteIn(&r.Tags), nil
	}
}

// epochEnd sends OffsetForLeaderEpoch to the leader.
func (s *Source) epochEnd(ctx context.Context, epoch kafka.LeaderEpoch) (kafka.EpochOffset, error) {
	name := s.partition.Name()
	ends, err := rpc.EpochEnds(ctx, s.send, s.client.Self, map[kafka.TopicPartition]rpc.EpochQuery{name: {Current: s.epoch, Wanted: epoch}})
	end, found := ends[name]
	if !found {
		return noOffset, cmp.Or(err, errors.New("the OffsetForLeaderEpoch response does not contain the partition"))
	}
	return end.EpochOffset, end.Err
}

// LogSize returns the size of a broker's local log in bytes, or 0 if the broker does not report it. DescribeLogDirs needs DESCRIBE on the cluster,
// which replication does not need. A rejection must not prevent a repair copy, because the follower would then lack the records indefinitely.
func (c *Client) LogSize(ctx context.Context, broker kafka.BrokerID, name kafka.TopicPartition) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Fetch.Timeout)
	defer cancel()
	link, err := c.Dial(ctx, broker)
	if err != nil {
		return 0, err
	}
	defer link.Close()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: name.Topic, Partitions: []int32{int32(name.Partition)}}}
	resp, err := link.Do(ctx, req)
	if err != nil {
		return 0, err
	}
	response, ok := resp.(*kmsg.DescribeLogDirsResponse)
	if !ok {
		return 0, fmt.Errorf("unexpected response %T to DescribeLogDirs", resp)
	}
	for _, dir := range response.Dirs {
		for _, topic := range dir.Topics {
			for _, replica := range topic.Partitions {
				if topic.Topic == name.Topic && replica.Partition == int32(name.Partition) && !replica.IsFuture {
					return replica.Size, nil
				}
			}
		}
	}
	return 0, nil
}

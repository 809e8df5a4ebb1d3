package handler

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/share"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// shareFetch handles ShareFetch (key 78, versions 1 and 2; KafkaApis.handleShareFetchRequest).
//
// A share group member acquires records for a limited time, and acknowledges earlier records in the same request. Its share session (share.Sessions)
// lists the partitions to read. v2 adds the record limit and lock renewal (KIP-1206, KIP-1222). A renewal returns no records, because waiting for
// them could take longer than the renewed locks last.
func (h *Handlers) shareFetch(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*kmsg.ShareFetchRequest)
	c.ReleaseFrame() // the decoded request does not reference the frame, and it may wait a long time
	f := shareFetchOp{call: c, req: req, res: req.ResponseKind().(*kmsg.ShareFetchResponse), at: map[partitionKey]int{}}
	if err := f.begin(ctx); err != nil {
		f.res.ErrorCode = int16(errcode.CodeOf(err))
		return listener.Reply(f.res), nil
	}
	acks := f.acknowledge()
	var results []share.Result
	if !req.IsRenewAck {
		results = f.fetch(ctx)
	}
	f.buildResponse(ctx, results, acks)
	if req.ShareSessionEpoch == share.FinalEpoch {
		c.endShareSession(*req.GroupID, core.MemberID(*req.MemberID))
	}
	body := new(protocol.Body)
	protocol.AppendShareFetch(body, f.res, f.records)
	return listener.RawReply(body, func() {
		for i := range results {
			results[i].Records.Release()
		}
	}).Of(f.res), nil
}

// shareFetchOp is the state of one ShareFetch in progress.
type shareFetchOp struct {
	*call
	req      *kmsg.ShareFetchRequest
	res      *kmsg.ShareFetchResponse
	parts    []share.Part // the partitions to read
	rejected []shareRejection
	// order lists the partitions of the response, and at maps each partition to its index in order.
	order   []*kmsg.ShareFetchResponseTopicPartition
	topics  []kafka.TopicID
	sources []protocol.Source
	at      map[partitionKey]int
	records []protocol.Source
}

type shareRejection struct {
	id        kafka.TopicID
	partition kafka.PartitionID
	code      errcode.Code
}

// begin validates the request in the same order as Apache Kafka and determines the partitions to read.
func (f *shareFetchOp) begin(ctx context.Context) error {
	if err := f.shareMember(f.req.GroupID, f.req.MemberID); err != nil {
		return err
	}
	r := f.req
	wants := r.MaxBytes != 0 || r.MinBytes != 0 || r.MaxRecords != 0 || r.MaxWaitMillis != 0
	if r.IsRenewAck && wants || r.ShareAcquireMode < 0 || r.ShareAcquireMode > 1 {
		return errcode.InvalidRequest.Err()
	}
	var add, forget share.PartitionKeys
	acknowledges := false
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			p := &r.Topics[i].Partitions[j]
			add = append(add, share.NewPartitionKey(r.Topics[i].TopicID, p.Partition))
			acknowledges = acknowledges || len(p.AcknowledgementBatches) > 0
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forget = append(forget, share.NewPartitionKey(t.TopicID, p))
		}
	}
	if r.ShareSessionEpoch == share.InitialEpoch && acknowledges {
		return errcode.InvalidRequest.Err()
	}
	read, err := f.beginSession(ctx, add, forget)
	if err == nil {
		f.collect(read)
	}
	return err
}

// beginSession opens or updates the share session. If the session cache is full, it delays the request, because the client would retry immediately.
// It then tries again, because a client that reconnects can be faster than the cleanup of its old connection.
func (f *shareFetchOp) beginSession(ctx context.Context, add, forget share.PartitionKeys) (share.PartitionKeys, error) {
	r := f.req
	begin := func() (share.PartitionKeys, error) {
		return f.cfg.ShareSessions.Begin(*r.GroupID, core.MemberID(*r.MemberID), r.ShareSessionEpoch, uint64(f.Conn), f.owner(), add, forget)
	}
	read, err := begin()
	if errcode.CodeOf(err) != errcode.ShareSessionLimitReached {
		return read, err
	}
	start := f.cfg.Clock.Now()
	defer func() { f.Parked(f.cfg.Clock.Now().Sub(start)) }()
	delay := f.cfg.Clock.NewTimer(time.Duration(max(0, r.MaxWaitMillis)) * time.Millisecond)
	defer delay.Stop()
	select {
	case <-ctx.Done():
		return nil, err
	case <-delay.C():
		r.MaxWaitMillis = 0 // the delay has used up the wait
		return begin()
	}
}

// collect splits the session's partitions into readable and rejected ones.
func (f *shareFetchOp) collect(read share.PartitionKeys) {
	for _, p := range read {
		part := share.Part{ID: p.ID()}
		part.Partition = p.Number()
		if code := f.sharedPart(&part); code != errcode.None {
			f.rejected = append(f.rejected, shareRejection{p.ID(), p.Number(), code})
		} else {
			f.parts = append(f.parts, part)
		}
	}
}

// sharedPart checks that a partition exists and that the client may read it, and fills in its topic name.
func (c *call) sharedPart(p *share.Part) errcode.Code {
	topic := c.image.Topic(p.ID)
	switch {
	case topic == nil:
		return errcode.UnknownTopicID
	case !c.mayTopic(kmsg.ACLOperationRead, topic.Name):
		return errcode.TopicAuthorizationFailed
	case topic.Partition(p.Partition) == nil:
		return errcode.UnknownTopicOrPartition
	case c.isRedirected(topic.Name, p.Partition):
		return errcode.NotLeaderOrFollower
	}
	p.Topic = topic.Name
	return errcode.None
}

// acknowledge submits the acknowledgements in the request without waiting for their outcome.
func (f *shareFetchOp) acknowledge() shareAcks {
	a := shareAcks{call: f.call, renews: f.req.IsRenewAck}
	for _, t := range f.req.Topics {
		for _, p := range t.Partitions {
			if len(p.AcknowledgementBatches) > 0 {
				a.add(t.TopicID, p.Partition, acknowledgements(p.AcknowledgementBatches))
			}
		}
	}
	a.begin(*f.req.GroupID, core.MemberID(*f.req.MemberID))
	return a
}

func (f *shareFetchOp) fetch(ctx context.Context) []share.Result {
	r := f.req
	maxBytes := min(int(r.MaxBytes), f.cfg.Broker.FetchMaxBytes, f.MaxFetchBytes())
	return f.cfg.Shares.Fetch(ctx, share.Fetch{
		Group: *r.GroupID, Member: core.MemberID(*r.MemberID), MinBytes: min(int(r.MinBytes), maxBytes), MaxBytes: maxBytes,
		MaxWait: time.Duration(max(0, r.MaxWaitMillis)) * time.Millisecond, MaxRecords: int64(r.MaxRecords), BatchSize: int64(r.BatchSize),
		Strict: r.ShareAcquireMode == 1, Rotation: int(max(0, r.ShareSessionEpoch)), Waited: f.Parked,
	}, f.parts)
}

// buildResponse fills in the response. It includes partitions with records, errors or acknowledgements, and partitions that have not been reported to
// the member yet.
func (f *shareFetchOp) buildResponse(ctx context.Context, results []share.Result, acks shareAcks) {
	bytes := 0
	for i := range results {
		r, part := &results[i], &f.parts[i]
		p := f.partition(part.ID, part.Partition, errcode.CodeOf(r.Err), len(r.Acquired) > 0)
		if p == nil {
			continue
		}
		for _, d := range r.Acquired {
			p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
				FirstOffset: int64(d.First), LastOffset: int64(d.Last), DeliveryCount: d.Count,
			})
		}
		if n := r.Records.Len(); n > 0 {
			f.sources[len(f.sources)-1] = r.Records
			f.call.topics.of(part.Topic, f.image).BytesOut.Add(int64(n))
			bytes += n
		}
	}
	f.ChargeFetch(bytes)
	f.countShared(len(results), func(i int) (string, error) { return f.parts[i].Topic, results[i].Err },
		func(t *TopicCounts) (all, failed *atomic.Int64) { return &t.ShareFetches, &t.FailedShareFetches })
	for _, r := range f.rejected {
		f.partition(r.id, r.partition, r.code, false)
	}
	acks.each(ctx, func(id kafka.TopicID, partition kafka.PartitionID, err error) {
		p := f.add(id, partition)
		if code := errcode.CodeOf(err); code != errcode.None {
			p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage = int16(code), shareMessage(err)
		}
	})
	f.group()
	f.res.AcquisitionLockTimeoutMillis = int32(f.cfg.Shares.Settings(*f.req.GroupID).LockMs)
}

// partition adds a partition that was read to the response. It returns nil if the response can omit the partition.
func (f *shareFetchOp) partition(
	id kafka.TopicID, n kafka.PartitionID, code errcode.Code, records bool,
) *kmsg.ShareFetchResponseTopicPartition {
	if !f.cfg.ShareSessions.MustInclude(*f.req.GroupID, core.MemberID(*f.req.MemberID), share.NewPartitionKey(id, int32(n)), code != errcode.None, records) {
		return nil
	}
	p := f.add(id, n)
	p.ErrorCode = int16(code)
	if code != errcode.None {
		leader := f.sharedLeader(id, n, code)
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(leader.ID), int32(leader.Epoch)
		f.res.NodeEndpoints = withBroker(f.call, f.res.NodeEndpoints, leader.ID)
	}
	return p
}

// add returns the response entry of a partition, and creates it if necessary.
func (f *shareFetchOp) add(id kafka.TopicID, n kafka.PartitionID) *kmsg.ShareFetchResponseTopicPartition {
	k := partitionKey{id: id, partition: n}
	if i, ok := f.at[k]; ok {
		return f.order[i]
	}
	f.at[k] = len(f.order)
	p := kmsg.NewShareFetchResponseTopicPartition()
	p.Partition, p.AcquiredRecords = int32(n), []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{}
	f.order, f.topics, f.sources = append(f.order, &p), append(f.topics, id), append(f.sources, nil)
	return &p
}

// group groups the response partitions by topic.
func (f *shareFetchOp) group() {
	f.res.Topics = []kmsg.ShareFetchResponseTopic{}
	topicIndex := map[kafka.TopicID]int{}
	sources := [][]protocol.Source{}
	for i, p := range f.order {
		at, ok := topicIndex[f.topics[i]]
		if !ok {
			at = len(f.res.Topics)
			topicIndex[f.topics[i]] = at
			f.res.Topics = append(f.res.Topics, kmsg.ShareFetchResponseTopic{TopicID: f.topics[i]})
			sources = append(sources, nil)
		}
		f.res.Topics[at].Partitions = append(f.res.Topics[at].Partitions, *p)
		sources[at] = append(sources[at], f.sources[i])
	}
	f.records = slices.Concat(sources...)
}

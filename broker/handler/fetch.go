package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/repair"
	"kvorum/broker/replica"
	replicacore "kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// fetch handles Fetch (key 1, versions 4 to 18; KafkaApis.handleFetchRequest).
//
// It waits until MinBytes are available, a partition has an error, or the maximum wait time expires. Followers read up to the log end offset,
// read_committed consumers up to the last stable offset, and other consumers up to the high watermark.
//
//   - v5 adds the log start offset.
//   - v7 adds fetch sessions (KIP-227, see fetchsession.go).
//   - v9 adds leader epochs.
//   - v11 adds racks. A consumer may read from any replica, and may be redirected to one in its own rack (KIP-392).
//   - v12 reports where the fetcher's log diverges.
//   - v13 identifies topics by ID.
//   - v15 adds the follower's broker epoch.
//   - v16 reports the current leader and its endpoint (KIP-951).
func (h *Handlers) fetch(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*kmsg.FetchRequest)
	if repair.IsRangeRead(req) && c.mayReplicate() {
		return listener.Reply(h.cfg.Replicas.ServeRangeRead(req)), nil
	}
	replicates := (follower(req) >= 0 || isRepairCopy(req)) && c.mayReplicate()
	plan, code := h.sessions.begin(req, c.owner(), replicates, h.steady.Ms(h.cfg.Clock.Now()))
	offer, parks := protocol.OfferedParking(req)
	flushTime := protocol.FlushTimeIn(req)
	c.ReleaseFrame() // Only the values of tagged fields reference the frame, and the request may wait a long time.
	if code != errcode.None {
		res := req.ResponseKind().(*kmsg.FetchResponse)
		res.ErrorCode, res.Topics = int16(code), []kmsg.FetchResponseTopic{}
		return listener.Reply(res), nil
	}
	f := fetchOp{
		call: c, req: req, replicates: replicates, plan: plan, res: req.ResponseKind().(*kmsg.FetchResponse),
		flushTime: flushTime, fetchLists: fetchListPool.Get().(*fetchLists),
	}
	if parks && replicates {
		f.offer = &offer
	}
	if replicates && h.cfg.Redirects != nil {
		h.cfg.Redirects.RecordFetch(kafka.BrokerID(follower(req)), max(time.Duration(req.MaxWaitMillis)*time.Millisecond, offer.MaxWait))
	}
	f.read(ctx)
	f.redirectEmpty()
	if f.throttled() {
		f.drop()
		f.buildEmptyResponse()
	} else {
		f.buildResponse()
		f.allowParking()
	}
	protocol.AppendFetch(&f.body, f.res, f.records)
	return listener.RawReply(&f.body, f.release).Of(f.res), nil
}

// follower returns the replica ID in the request. It is negative for a consumer.
func follower(req *kmsg.FetchRequest) int32 {
	if req.Version >= 15 {
		return req.ReplicaState.ID
	}
	return req.ReplicaID
}

// isRepairCopy reports whether a request comes from a broker that copies one partition with the view of a consumer.
func isRepairCopy(req *kmsg.FetchRequest) bool {
	return len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1 && replicacore.NoteIn(&req.Topics[0].Partitions[0].UnknownTags) != nil
}

// fetchOp is the state of one Fetch in progress.
type fetchOp struct {
	*call
	req        *kmsg.FetchRequest
	replicates bool // the sender is an authorized follower or repair copy
	plan       fetchContext
	offer      *protocol.ParkingOffer // nil unless a follower lets the request be parked
	flushTime  time.Duration          // how long a follower needs to flush a response
	res        *kmsg.FetchResponse
	*fetchLists
	rejected     []rejection
	redirections []redirection
}

// rejection is a partition that is rejected without being read.
type rejection struct {
	of   *cachedPartition
	code errcode.Code
}

// redirection is a partition that the consumer must read from another broker.
type redirection struct {
	of     *cachedPartition
	leader replica.CurrentLeader
}

func (f *fetchOp) options() replica.FetchOptions {
	o := replica.FetchOptions{
		Replica: replica.Consumer, BrokerEpoch: kafka.NoBrokerEpoch, Isolation: replica.Isolation(f.req.IsolationLevel),
		MaxBytes: min(int(f.req.MaxBytes), f.cfg.Broker.FetchMaxBytes),
		MaxWait:  time.Duration(max(0, f.req.MaxWaitMillis)) * time.Millisecond,
		Waited:   f.Parked, Idle: f.plan.idleSet, AwaitRemote: true, ForClient: true,
	}
	if id := follower(f.req); id >= 0 {
		o.Replica, o.BrokerEpoch = kafka.BrokerID(id), kafka.BrokerEpoch(f.req.ReplicaState.Epoch)
		_, o.Faulty = protocol.Tagged(&f.req.UnknownTags, owntag.DiskStalled)
		o.FlushTime = f.flushTime
	}
	if o.Replica == replica.Consumer {
		o.AllowFollower, o.Rack, o.Listener = f.req.Version >= 11, f.req.Rack, f.Listener
		o.MaxBytes = min(o.MaxBytes, f.MaxFetchBytes())
	}
	// A follower can learn of a new topic before its leader does. It must retry promptly, because the first records wait for its fetch.
	if len(f.redirections) > 0 || f.replicates && len(f.rejected) > 0 {
		o.MaxWait, o.AwaitRemote = 0, false
	}
	o.MinBytes = min(int(f.req.MinBytes), o.MaxBytes)
	return o
}

// throttled charges the bytes read to a consumer's quota and reports whether the quota is exceeded. A throttled consumer gets an empty response with
// a throttle time and must fetch again. Followers are exempt from both this quota and the request quota.
func (f *fetchOp) throttled() bool {
	if f.replicates {
		f.Exempt()
		return false
	}
	return f.ThrottleFetch(f.bytes()) > 0
}

// bytes returns the total size of the records that were read.
func (f *fetchOp) bytes() (n int) {
	for i := range f.results {
		n += f.results[i].Records.Len()
	}
	return n
}

// buildEmptyResponse builds a response without partitions and leaves the session unchanged. It omits the ID of a newly created session, so the next
// request creates another one (FetchContext.getThrottledResponse).
func (f *fetchOp) buildEmptyResponse() {
	f.res.Topics = []kmsg.FetchResponseTopic{}
	s := f.plan.session
	if s == nil || !f.plan.incremental {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != f.plan.epoch {
		f.res.ErrorCode = int16(errcode.InvalidFetchSessionEpoch)
		return
	}
	f.res.SessionID = s.id
}

// read reads the partitions, waiting for data if necessary. Idle partitions that change during the wait are read for the same response.
func (f *fetchOp) read(ctx context.Context) {
	f.collect(f.plan.parts)
	o := f.options()
	if !f.park(ctx, &o) && (len(f.in) > 0 || o.Idle != nil && len(f.rejected) == 0) {
		if f.hidesPlaceholders(o) {
			f.fetchPastPlaceholders(ctx, o)
		} else {
			f.results = f.cfg.Replicas.Fetch(f.ShortWaitContext(ctx, o.MaxWait), o, f.in, f.results)
		}
	}
	if f.collect(f.plan.changedPartitions()); len(f.in) > len(f.results) {
		bytes := f.bytes()
		o.MaxWait, o.MaxBytes, o.HardMaxBytes = 0, max(0, o.MaxBytes-bytes), bytes > 0
		f.results = f.cfg.Replicas.Fetch(ctx, o, f.in[len(f.results):], f.results)
	}
}

// collect adds the readable partitions in parts to the read list and rejects the others.
func (f *fetchOp) collect(parts []*cachedPartition) {
	f.grow(len(parts))
	denied := follower(f.req) >= 0 && !f.replicates
	var t *image.Topic // the previous partition's topic, which is usually this one's too
	for _, p := range parts {
		in := p.want
		if denied {
			f.rejected = append(f.rejected, rejection{p, errcode.TopicAuthorizationFailed})
			continue
		}
		if !p.key.id.IsZero() {
			if t == nil || t.ID != p.key.id {
				t = f.image.Topic(p.key.id)
			}
			if t == nil {
				f.rejected = append(f.rejected, rejection{p, errcode.UnknownTopicID})
				continue
			}
			in.Topic = t.Name
		}
		if !f.replicates && !f.mayTopic(kmsg.ACLOperationRead, in.Topic) {
			f.rejected = append(f.rejected, rejection{p, errcode.TopicAuthorizationFailed})
			continue
		}
		if leader, redirected := f.redirected(in.Topic, in.Partition); redirected && !f.replicates {
			f.redirections = append(f.redirections, redirection{p, hintFor(leader)})
			continue
		}
		f.in, f.of = append(f.in, in), append(f.of, p)
	}
}

// buildResponse fills in the response. If another request has used the session in the meantime, the response contains only
// INVALID_FETCH_SESSION_EPOCH.
func (f *fetchOp) buildResponse() {
	f.res.Topics = []kmsg.FetchResponseTopic{}
	s := f.plan.session
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if f.plan.incremental && s.epoch != f.plan.epoch {
			f.res.ErrorCode = int16(errcode.InvalidFetchSessionEpoch)
			return
		}
		f.res.SessionID = s.id
	}
	for i := range f.results {
		f.count(&f.in[i], &f.results[i])
		if f.plan.incremental && s.upToDate(f.of[i], &f.results[i]) {
			s.markIdle(f.of[i], kafka.BrokerID(follower(f.req)), &f.results[i])
			continue
		}
		r := &f.results[i]
		p := f.partition(&f.in[i], r)
		if follower(f.req) >= 0 && r.Records.Len() > 0 {
			replicacore.SetSparseEnd(&f.res.UnknownTags, &p.UnknownTags, r.SparseEnd, f.in[i].Offset)
			replicacore.SetArrival(&p.UnknownTags, r.Records.ArrivalMs(), time.Now().UnixMilli())
		}
		f.put(f.of[i], p, &r.Records, r.Note)
	}
	for _, r := range f.rejected {
		f.put(r.of, emptyPartition(r.of.key.partition, r.code), nil, nil)
	}
	for _, r := range f.redirections {
		p := emptyPartition(r.of.key.partition, errcode.NotLeaderOrFollower)
		f.setLeaderHint(&p, r.leader)
		f.put(r.of, p, nil, nil)
	}
}

// count updates the topic metrics for one partition read. Bytes sent to followers are counted in package replica, as one total for all topics.
func (f *fetchOp) count(in *replica.FetchPartition, r *replica.FetchResult) {
	if r.Err != nil {
		if code := errcode.CodeOf(r.Err); code == errcode.UnknownTopicOrPartition || code == errcode.UnknownTopicID {
			return
		}
	}
	t := f.topics.of(in.Topic, f.image)
	t.FetchRequests.Add(1)
	switch {
	case r.Err != nil:
		t.FailedFetchRequests.Add(1)
	case follower(f.req) < 0:
		t.BytesOut.Add(int64(r.Records.Len()))
	}
}

// put adds a partition to the response, unless the fetch is incremental and the partition is unchanged.
func (f *fetchOp) put(of *cachedPartition, p kmsg.FetchResponseTopicPartition, records *storage.Slice, note *deletion.Note) {
	bytes := 0
	if records != nil {
		bytes = records.Len()
	}
	if s := f.plan.session; s != nil && !s.recordResponse(of, &p, bytes, note) && f.plan.incremental {
		return
	}
	if note != nil {
		replicacore.SetNote(&p.UnknownTags, *note)
	}
	var source protocol.Source
	if bytes > 0 {
		source = records
	}
	f.records = append(f.records, source)
	n := len(f.res.Topics)
	if n == 0 || f.res.Topics[n-1].Topic != of.key.topic || f.res.Topics[n-1].TopicID != of.key.id {
		f.res.Topics = append(f.res.Topics, kmsg.FetchResponseTopic{Topic: of.key.topic, TopicID: of.key.id})
		n++
	}
	t := &f.res.Topics[n-1]
	f.partitions = append(f.partitions, p)
	t.Partitions = f.partitions[len(f.partitions)-len(t.Partitions)-1:]
}

func emptyPartition(id kafka.PartitionID, code errcode.Code) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.ErrorCode = int32(id), int16(code)
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset, p.PreferredReadReplica = -1, -1, -1, -1
	switch code {
	case errcode.UnknownTopicID, errcode.UnknownTopicOrPartition, errcode.TopicAuthorizationFailed:
		// For errors that KafkaApis raises itself, Apache Kafka returns an empty list of aborted transactions instead of null.
		p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}
	return p
}

// partition converts the result of one read to a response partition, without the records.
func (f *fetchOp) partition(in *replica.FetchPartition, r *replica.FetchResult) kmsg.FetchResponseTopicPartition {
	if r.Err != nil {
		p := emptyPartition(in.Partition, errcode.CodeOf(r.Err))
		if errcode.Code(p.ErrorCode) == errcode.OffsetMovedToTieredStorage {
			p.HighWatermark, p.LastStableOffset, p.LogStartOffset = int64(r.HighWatermark), int64(r.LastStable), int64(r.LogStart)
		}
		f.setLeaderHint(&p, r.Leader)
		return p
	}
	p := emptyPartition(in.Partition, errcode.None)
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset = int64(r.HighWatermark), int64(r.LastStable), int64(r.LogStart)
	p.PreferredReadReplica = int32(r.Preferred)
	if r.Diverging.Epoch != kafka.NoEpoch {
		p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = int32(r.Diverging.Epoch), int64(r.Diverging.Offset)
	}
	if f.req.IsolationLevel == int8(replica.ReadCommitted) && follower(f.req) < 0 {
		p.AbortedTransactions = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, 0, len(r.Aborted))
		for _, a := range r.Aborted {
			p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{
				ProducerID: int64(a.Producer), FirstOffset: int64(a.First),
			})
		}
	}
	return p
}

// setLeaderHint adds the current leader and its endpoint to the response, from v16.
func (f *fetchOp) setLeaderHint(p *kmsg.FetchResponseTopicPartition, leader replica.CurrentLeader) {
	code := errcode.Code(p.ErrorCode)
	if f.req.Version < 16 || code != errcode.NotLeaderOrFollower && code != errcode.FencedLeaderEpoch {
		return
	}
	p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = int32(leader.ID), int32(leader.Epoch)
	f.res.Brokers = withBroker(f.call, f.res.Brokers, leader.ID)
	_, _, alive := f.alive(leader.ID)
	if software, _ := f.Software(); alive && software == franzSoftware && leader.ID != f.cfg.Self {
		// franz-go ignores the hint with FENCED_LEADER_EPOCH. It refreshes its metadata instead, and waits for franzMetadataMinAge if the response is stale.
		p.ErrorCode = int16(errcode.NotLeaderOrFollower)
	}
}

package handler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// adminClient is the client ID that may write to internal topics (AdminUtils.ADMIN_CLIENT_ID).
const adminClient = "__admin_client"

// produce handles Produce (key 0, versions 3 to 13; KafkaApis.handleProduceRequest).
//
// Each partition is accepted or rejected independently. acks=-1 waits for the ISR until the request times out, and acks=1 waits only for the leader.
// acks=0 gets no response. Instead, the broker closes the connection after an error, so that the client looks up the leader again.
//
// v5 adds the log start offset, v8 adds per-record errors, v10 reports the current leader and its endpoint, and v13 identifies topics by ID. zstd is
// rejected before v7. The first batch of a transaction in a partition waits for verification by the transaction coordinator. From v12, the
// coordinator also adds the partition to the transaction (KIP-890).
func (h *Handlers) produce(ctx context.Context, c *call) (listener.Response, error) {
	req := c.Body.(*kmsg.ProduceRequest)
	p := produceOp{call: c, req: req, res: req.ResponseKind().(*kmsg.ProduceResponse), produceLists: produceListPool.Get().(*produceLists)}
	defer p.release()
	p.collect()
	p.join(ctx, h)
	start := h.cfg.Clock.Now()
	p.results = h.cfg.Replicas.Produce(ctx, p.options(start), p.in, p.results)
	if len(p.results) > 0 {
		c.Waited(p.results[0].Waited)
		end := h.cfg.Clock.Now()
		h.produceLatency.Observe(end.Sub(start))
		if p.in[0].Topic != kafka.RemoteMetadataTopic { // Uploads write to this topic, and must not count as client load.
			h.cfg.Scheduler.Produced(end, p.recordBytes, end.Sub(start))
		}
	}
	err := p.buildResponse()
	switch {
	case req.Acks != 0:
		return listener.Reply(p.res), nil
	case err != nil:
		return listener.Response{}, fmt.Errorf("produce with acks=0: %w", err)
	default:
		return listener.NoReply(), nil
	}
}

// produceOp is the state of one Produce in progress. The response is laid out first, in request order.
type produceOp struct {
	*call
	req *kmsg.ProduceRequest
	res *kmsg.ProduceResponse
	*produceLists
	rejected error // the error of a partition that was rejected before the append
	// recordBytes is the size of the batches in in.
	recordBytes int

	// joining lists the transactional batches, with their indexes into in.
	joining       []joining
	transactional bool // the request has transactional batches, including rejected ones
}

func (p *produceOp) options(now time.Time) replica.ProduceOptions {
	return replica.ProduceOptions{
		Acks: p.req.Acks, Timeout: time.Duration(max(0, p.req.TimeoutMillis)) * time.Millisecond,
		InternalTopics: p.clientID() == adminClient,
		NowMs:          now.UnixMilli(),
		Appended:       p.appended,
	}
}

// appended is called after the append and before the wait for replicas. From then on, the producer's next Produce request may be processed. All other
// requests must wait, because they may depend on what consumers can see.
func (p *produceOp) appended() {
	p.ReleaseFrame()
	p.AllowPipelining(isProduce)
}

func isProduce(r *listener.Request) bool { return r.Key == protocol.KeyProduce }

// collect builds the list of appends and rejects the other partitions. It checks only that each partition has a single v2 batch. The log validates
// the contents of the batch.
func (p *produceOp) collect() {
	n := 0
	for i := range p.req.Topics {
		n += len(p.req.Topics[i].Partitions)
	}
	p.grow(n)
	p.res.Topics = make([]kmsg.ProduceResponseTopic, len(p.req.Topics))
	for i := range p.req.Topics {
		requested, out := &p.req.Topics[i], &p.res.Topics[i]
		out.Topic, out.TopicID = requested.Topic, requested.TopicID
		out.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(requested.Partitions))
		name, rejected := p.topic(requested)
		for j := range requested.Partitions {
			in, to := &requested.Partitions[j], &out.Partitions[j]
			to.Default()
			to.Partition, to.BaseOffset = in.Partition, -1
			v, err := batch.SingleBatch(in.Records, p.req.Version)
			if err == nil && v.Transactional() {
				p.transactional = true
			}
			if rejected != nil {
				err = rejected
			} else if leader, redirected := p.redirected(name, kafka.PartitionID(in.Partition)); redirected {
				err = errcode.NotLeaderOrFollower.Err()
				p.setLeaderHint(to, hintFor(leader))
			}
			if err != nil {
				p.rejected = err
				to.ErrorCode = int16(errcode.CodeOf(err)) // no message, as in Apache Kafka
				continue
			}
			if v.Transactional() {
				p.joining = append(p.joining, joining{len(p.in), p.beginning(v)})
			}
			p.in = append(p.in, replica.ProducePartition{
				TopicPartition: kafka.TopicPartition{Topic: name, Partition: kafka.PartitionID(in.Partition)},
				TopicID:        requested.TopicID, Records: in.Records,
			})
			p.at = append(p.at, to)
			p.recordBytes += len(in.Records)
		}
	}
	if id := p.req.TransactionID; p.transactional && (id == nil || !p.may(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTransactionalId, *id)) {
		p.rejectAll(errcode.TransactionalIDAuthorizationFailed)
	}
}

// rejectAll fails all partitions with code and discards the collected appends.
func (p *produceOp) rejectAll(code errcode.Code) {
	p.reset()
	p.joining, p.rejected = nil, code.Err()
	for i := range p.res.Topics {
		for j := range p.res.Topics[i].Partitions {
			p.res.Topics[i].Partitions[j].ErrorCode = int16(code)
		}
	}
}

// topic returns the topic's name, or an error if the client cannot write to the topic.
func (p *produceOp) topic(requested *kmsg.ProduceRequestTopic) (string, error) {
	name := requested.Topic
	if p.req.Version >= 13 {
		t := p.image.Topic(requested.TopicID)
		if t == nil {
			return "", errcode.UnknownTopicID.Err()
		}
		name = t.Name
	}
	if !p.mayTopic(kmsg.ACLOperationWrite, name) {
		return "", errcode.TopicAuthorizationFailed.Err()
	}
	return name, nil
}

// buildResponse fills in the results of the appends. If any partition failed, it returns one of the errors.
func (p *produceOp) buildResponse() (failed error) {
	failed = p.rejected
	for i := range p.results {
		r, to := &p.results[i], p.at[i]
		p.count(&p.in[i], r)
		if r.Err == nil {
			to.BaseOffset, to.LogAppendTime, to.LogStartOffset = int64(r.First), r.LogAppendTimeMs, int64(r.LogStart)
			continue
		}
		// Without a known successor, this broker may still commit the records. REQUEST_TIMED_OUT tells the producer that the outcome is unknown.
		if leader, redirected := p.redirected(p.in[i].Topic, p.in[i].Partition); redirected && leader.ID != kafka.NoLeader {
			r.Err, r.Leader = errcode.NotLeaderOrFollower.Err(), leader
		}
		failed = r.Err
		p.fail(to, r.Err)
		if to.ErrorRecords != nil {
			to.LogStartOffset = p.logStart(p.in[i].TopicPartition)
		}
		if errcode.CodeOf(r.Err) == errcode.NotLeaderOrFollower {
			p.setLeaderHint(to, r.Leader)
		}
	}
	return failed
}

// count updates the topic metrics for one append. Topics that this broker does not host get no counters. A batch that was appended but not
// acknowledged in time counts as bytes in, because it is in the log.
func (p *produceOp) count(in *replica.ProducePartition, r *replica.ProduceResult) {
	code := errcode.None
	if r.Err != nil {
		code = errcode.CodeOf(r.Err)
	}
	if code == errcode.UnknownTopicOrPartition || code == errcode.UnknownTopicID || code == errcode.InvalidTopicException {
		return
	}
	t := p.topics.of(in.Topic, p.image)
	t.ProduceRequests.Add(1)
	switch code {
	case errcode.None, errcode.RequestTimedOut, errcode.NotEnoughReplicasAfterAppend:
		t.BytesIn.Add(int64(len(in.Records)))
		if !r.Duplicate && code == errcode.None {
			t.MessagesIn.Add(int64(r.Last - r.First + 1))
		}
	case errcode.MessageTooLarge, errcode.RecordListTooLarge:
		t.BytesRejected.Add(int64(len(in.Records)))
		t.FailedProduceRequests.Add(1)
	default:
		t.FailedProduceRequests.Add(1)
	}
}

// fail sets the error of a partition. As in Apache Kafka, rejected batches get an error message. The only other errors with a message are a full disk and a
// read-only topic.
func (p *produceOp) fail(to *kmsg.ProduceResponseTopicPartition, err error) {
	code, text := errcode.From(err)
	to.ErrorCode = int16(code)
	if _, readOnly := errors.AsType[*mirroring.ReadOnlyError](err); readOnly || err == replica.ErrFull {
		to.ErrorMessage = text
	}
	rejection, ok := errors.AsType[*batch.Rejection](err)
	if !ok {
		return
	}
	if code == errcode.InvalidRecord || code == errcode.InvalidTimestamp {
		to.ErrorMessage = text // Apache Kafka sends a message only for these codes
	}
	for _, r := range rejection.Records {
		to.ErrorRecords = append(to.ErrorRecords, kmsg.ProduceResponseTopicPartitionErrorRecord{
			RelativeOffset: r.Index, ErrorMessage: &r.Message,
		})
	}
}

// logStart returns the log start offset of a partition, or -1 if the replica no longer exists.
func (p *produceOp) logStart(tp kafka.TopicPartition) int64 {
	found, err := p.cfg.Replicas.Lookup(tp)
	if err != nil {
		return int64(kafka.NoOffset)
	}
	return int64(found.Log().LogStart())
}

// setLeaderHint adds the current leader and its endpoint to the response, from v10 (KIP-951).
func (p *produceOp) setLeaderHint(to *kmsg.ProduceResponseTopicPartition, leader replica.CurrentLeader) {
	if p.req.Version < 10 {
		return
	}
	to.CurrentLeader.LeaderID, to.CurrentLeader.LeaderEpoch = int32(leader.ID), int32(leader.Epoch)
	p.res.Brokers = withBroker(p.call, p.res.Brokers, leader.ID)
}

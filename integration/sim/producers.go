package sim

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const producerCount = 4

// topics lists the simulated topics. The first has min.insync.replicas=2, for which the fault bound is stated. The second topic's min.insync.replicas
// changes during the run.
var topics = []string{"steady", "changing"}

const partitionsPerTopic = 2

// names returns the partitions that producers write to.
func names() []kafka.TopicPartition {
	var all []kafka.TopicPartition
	for _, t := range topics {
		for id := range partitionsPerTopic {
			all = append(all, kafka.TopicPartition{Topic: t, Partition: kafka.PartitionID(id)})
		}
	}
	return all
}

// allPartitions returns every partition that can exist, including internal ones.
func allPartitions() []kafka.TopicPartition {
	return append(names(), offsetsPartition, transactionsPartition, sharesPartition)
}

// names returns the partitions that exist in this run.
func (w *World) names() []kafka.TopicPartition {
	all := names()
	if w.plan.Groups {
		all = append(all, offsetsPartition)
	}
	if w.plan.Transactions {
		all = append(all, transactionsPartition)
	}
	if w.plan.Shares {
		all = append(all, sharesPartition)
	}
	return all
}

func (w *World) topics() []string {
	var all []string
	for _, name := range w.names() {
		if name.Partition == 0 {
			all = append(all, name.Topic)
		}
	}
	return all
}

// client is an idempotent producer with acks=all and one in-flight request per partition.
type client struct {
	id           kafka.ProducerID
	perPartition []*partitionClient
}

// partitionClient is a client's state for one partition.
type partitionClient struct {
	name    kafka.TopicPartition
	next    int32 // next sequence number
	batch   []byte
	count   int32
	waiting waiting
	// epoch is the latest leader epoch that the client has seen. The client never returns to the leader of an older epoch (KIP-320).
	epoch kafka.LeaderEpoch
	// recent holds the last acknowledged batches, which a client with several requests in flight may send again.
	recent []sentBatch
}

// sentBatch is an acknowledged batch.
type sentBatch struct {
	records         []byte
	sequence, count int32
}

// maxInFlight is max.in.flight.requests.per.connection of an idempotent producer.
const maxInFlight = 5

func newClient(id kafka.ProducerID) *client {
	p := &client{id: id}
	for _, name := range names() {
		p.perPartition = append(p.perPartition, &partitionClient{name: name})
	}
	return p
}

// act sends a partition's next batch or retries the current one.
func (p *client) act(w *World) {
	l := p.perPartition[w.rnd.IntN(len(p.perPartition))]
	to := l.leader(w)
	if to == nil || l.batch == nil && w.healing {
		return
	}
	if l.batch == nil && w.plan.FullStops && len(l.recent) > 0 && w.chance(4) {
		p.repeat(w, l, to, l.recent[w.rnd.IntN(len(l.recent))])
		return
	}
	if l.batch == nil {
		p.fill(w, l)
	}
	l.produce(w, to, func(at kafka.Offset, err error) {
		if sent := (sentBatch{l.batch, l.next, l.count}); p.onResponse(w, l.name, to, sent, at, err) {
			l.recent = append(l.recent[max(0, len(l.recent)+1-maxInFlight):], sent)
			l.next, l.batch = l.next+l.count, nil
			w.event("acknowledged")
		}
	})
}

// repeat sends an earlier batch again, as if its response had been lost. The leader must return its original offset.
func (p *client) repeat(w *World, l *partitionClient, to *broker, sent sentBatch) {
	records := slices.Clone(sent.records)
	l.request(w, to, func(q *partition, respond func(kafka.Offset, error)) { q.produce(records, respond) }, func(at kafka.Offset, err error) {
		if p.onResponse(w, l.name, to, sent, at, err) {
			w.event("earlier batch deduplicated")
		}
	})
}

// leader returns the destination of the next request. It returns nil while a request is outstanding or no leader is known.
func (l *partitionClient) leader(w *World) *broker {
	if l.waiting.busy(w.now) {
		return nil
	}
	leader, epoch := w.leaderOf(l.name)
	if leader == kafka.NoLeader || epoch < l.epoch {
		return nil
	}
	l.epoch = epoch
	return w.brokers[leader]
}

// produce sends the current batch.
func (l *partitionClient) produce(w *World, to *broker, onResponse func(kafka.Offset, error)) {
	records := append([]byte(nil), l.batch...)
	l.request(w, to, func(q *partition, respond func(kafka.Offset, error)) { q.produce(records, respond) }, onResponse)
}

// request sends an append request and handles its response, unless the response arrives too late.
func (l *partitionClient) request(w *World, to *broker, what func(q *partition, respond func(kafka.Offset, error)), onResponse func(kafka.Offset, error)) {
	call := l.waiting.begin(w.now)
	w.send(outside, to.node(), func() {
		q, instance := to.partition(l.name), to.starts
		if q != nil && q.onAbandonedBranch() {
			return
		}
		respond := func(at kafka.Offset, err error) {
			if to.starts != instance {
				return
			}
			if err != nil && q != nil && q.deposed() {
				// The current leader may have the state that this one lacks. Clients cannot detect this, as in Apache Kafka.
				err = errcode.New(errcode.NotLeaderOrFollower, "error from a stale leader: %v", err)
			}
			w.send(to.node(), outside, func() {
				if l.waiting.done(call) {
					onResponse(at, err)
				}
			})
		}
		if q == nil {
			respond(0, errcode.New(errcode.UnknownTopicOrPartition, "replica not found"))
			return
		}
		what(q, respond)
	})
}

// fill builds the next batch. It has a few records of random size whose values contain the producer ID and sequence number.
func (p *client) fill(w *World, l *partitionClient) {
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(p.id, 0, l.next, false)
	l.count = 1 + w.rnd.Int32N(3)
	for i := range l.count {
		value := make([]byte, 16+w.rnd.IntN(200))
		binary.BigEndian.PutUint64(value, uint64(p.id))
		binary.BigEndian.PutUint64(value[8:], uint64(l.next+i))
		b.Add(w.now, nil, value)
	}
	l.batch = b.AppendTo(nil, 0, kafka.NoEpoch)
}

// onResponse checks the response to a batch and reports whether it is an acknowledgement.
func (p *client) onResponse(w *World, name kafka.TopicPartition, from *broker, sent sentBatch, at kafka.Offset, err error) bool {
	switch errcode.CodeOf(err) {
	case errcode.None:
		w.oracle.acknowledged(w, name, at, p.id, sent.sequence, sent.count)
	case errcode.OutOfOrderSequenceNumber, errcode.InvalidProducerEpoch, errcode.CorruptMessage, errcode.DuplicateSequenceNumber:
		w.fail("Idempotence", "producer %d, with one request in flight, got %v from broker %d for sequence %d of %s; %s",
			p.id, err, from.id, sent.sequence, name, w.describe())
	default:
		w.event("produce retried")
	}
	return err == nil
}

// leaderOf looks up a partition's leader on a random live broker, as a Metadata request does.
func (w *World) leaderOf(name kafka.TopicPartition) (kafka.BrokerID, kafka.LeaderEpoch) {
	return w.leaderBy(w.brokers[w.rnd.IntN(brokerCount)], name)
}

// leaderBy returns a partition's leader according to the given broker.
func (w *World) leaderBy(b *broker, name kafka.TopicPartition) (kafka.BrokerID, kafka.LeaderEpoch) {
	p := partitionIn(b.replay.Image(), name)
	if !b.up || p == nil {
		return kafka.NoLeader, kafka.NoEpoch
	}
	return p.Leader, p.LeaderEpoch
}

// createTopics creates the topics and waits for the responses.
func (w *World) createTopics() {
	created := map[string]bool{}
	next := 0
	w.runUntil("CreateTopics responses", func() bool {
		if next++; next%64 == 1 {
			for _, name := range w.topics() {
				if c := w.activeController(); c != nil && !created[name] {
					w.callController(outside, c, w.createTopic(name), func(r kmsg.Response) {
						if resp, ok := r.(*kmsg.CreateTopicsResponse); ok {
							created[name] = resp.Topics[0].ErrorCode == 0 || errcode.Code(resp.Topics[0].ErrorCode) == errcode.TopicAlreadyExists
						}
					})
				}
			}
		}
		all := true
		for _, name := range w.topics() {
			all = all && created[name]
		}
		return all
	})
}

func (w *World) createTopic(name string) kmsg.Request {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitionsPerTopic, brokerCount
	if !slices.Contains(topics, name) {
		t.NumPartitions = 1
	}
	c := kmsg.NewCreateTopicsRequestTopicConfig()
	value := "2"
	if w.plan.FullStops && name == topics[1] {
		value = "1" // the default
	}
	c.Name, c.Value = "min.insync.replicas", &value
	t.Configs = append(t.Configs, c)
	req.Topics = append(req.Topics, t)
	return req
}

func alterMinISR(topic string, to int) kmsg.Request {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	value := fmt.Sprint(to)
	c.Name, c.Value = "min.insync.replicas", &value
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return req
}

// minISROf returns a topic's min.insync.replicas in an image.
func minISROf(im *image.Image, topic string) int {
	if v, ok := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, "min.insync.replicas"); ok {
		return int(v[0] - '0')
	}
	return 1
}

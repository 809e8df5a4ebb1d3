package records

import (
	"encoding/binary"
	"slices"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const producerCount = 4

// producer is an idempotent producer with acks=all and one in-flight request per partition.
type producer struct {
	id           kafka.ProducerID
	perPartition []*partitionClient
}

// partitionClient is a client's state for one partition.
type partitionClient struct {
	cluster.Client
	next  int32 // next sequence number
	batch []byte
	count int32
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

func newProducer(id kafka.ProducerID) *producer {
	p := &producer{id: id}
	for _, name := range cluster.DataPartitions() {
		p.perPartition = append(p.perPartition, &partitionClient{Client: cluster.Client{Name: name}})
	}
	return p
}

// act sends a partition's next batch or retries the current one.
func (p *producer) act(w *Workload) {
	l := p.perPartition[w.Rand.IntN(len(p.perPartition))]
	to := l.Leader(w.World)
	if to == nil || l.batch == nil && w.Healing {
		return
	}
	if l.batch == nil && w.Plan.FullStops && len(l.recent) > 0 && w.Chance(4) {
		p.repeat(w, l, to, l.recent[w.Rand.IntN(len(l.recent))])
		return
	}
	if l.batch == nil {
		p.fill(w, l)
	}
	l.produce(w, to, func(at kafka.Offset, err error) {
		if sent := (sentBatch{l.batch, l.next, l.count}); p.onResponse(w, l.Name, to, sent, at, err) {
			l.recent = append(l.recent[max(0, len(l.recent)+1-maxInFlight):], sent)
			l.next, l.batch = l.next+l.count, nil
			w.Event("acknowledged")
		}
	})
}

// repeat sends an earlier batch again, as if its response had been lost. The leader must return its original offset.
func (p *producer) repeat(w *Workload, l *partitionClient, to *cluster.Broker, sent sentBatch) {
	records := slices.Clone(sent.records)
	l.Request(w.World, to, func(q *cluster.Replica, respond func(kafka.Offset, error)) { q.Produce(records, respond) }, func(at kafka.Offset, err error) {
		if p.onResponse(w, l.Name, to, sent, at, err) {
			w.Event("earlier batch deduplicated")
		}
	})
}

// produce sends the current batch.
func (l *partitionClient) produce(w *Workload, to *cluster.Broker, onResponse func(kafka.Offset, error)) {
	records := append([]byte(nil), l.batch...)
	l.Request(w.World, to, func(q *cluster.Replica, respond func(kafka.Offset, error)) { q.Produce(records, respond) }, onResponse)
}

// fill builds the next batch. It has a few records of random size whose values contain the producer ID and sequence number.
func (p *producer) fill(w *Workload, l *partitionClient) {
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(p.id, 0, l.next, false)
	l.count = 1 + w.Rand.Int32N(3)
	for i := range l.count {
		value := make([]byte, 16+w.Rand.IntN(200))
		binary.BigEndian.PutUint64(value, uint64(p.id))
		binary.BigEndian.PutUint64(value[8:], uint64(l.next+i))
		b.Add(w.Now, nil, value)
	}
	l.batch = b.AppendTo(nil, 0, kafka.NoEpoch)
}

// onResponse checks the response to a batch and reports whether it is an acknowledgement.
func (p *producer) onResponse(w *Workload, name kafka.TopicPartition, from *cluster.Broker, sent sentBatch, at kafka.Offset, err error) bool {
	switch errcode.CodeOf(err) {
	case errcode.None:
		w.CheckAcknowledged(name, at, p.id, sent.sequence, sent.count)
	case errcode.OutOfOrderSequenceNumber, errcode.InvalidProducerEpoch, errcode.CorruptMessage, errcode.DuplicateSequenceNumber:
		w.Failf("Idempotence", "producer %d, with one request in flight, got %v from broker %d for sequence %d of %s; %s",
			p.id, err, from.ID, sent.sequence, name, w.Describe())
	default:
		w.Event("produce retried")
	}
	return err == nil
}

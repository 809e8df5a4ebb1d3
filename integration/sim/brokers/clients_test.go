//go:build linux

package brokers

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/history"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

const (
	requestTimeout = 3 * time.Second
	retryPause     = 200 * time.Millisecond
)

// client sends one request at a time.
type client struct {
	w     *world
	conns map[kafka.BrokerID]*link.Conn
}

func (w *world) newClient() *client { return &client{w: w, conns: map[kafka.BrokerID]*link.Conn{}} }

func (c *client) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

func send[R kmsg.Response](ctx context.Context, c *client, to kafka.BrokerID, req kmsg.Request) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn := c.conns[to]
	if conn == nil {
		conn, err = link.Open(ctx, endpointOf(to), link.Options{Dial: c.w.dialer.Dial, ClientID: "client", Peer: "node", MaxResponse: 1 << 24, Negotiate: true})
		if err != nil {
			return resp, err
		}
		c.conns[to] = conn
	}
	body, err := conn.Do(ctx, req)
	if err != nil {
		conn.Close()
		delete(c.conns, to)
		return resp, err
	}
	return body.(R), nil
}

// produce writes to a topic until ctx is done, as an idempotent producer with acks=all. Like a real client, it retries each batch until it is acknowledged,
// and stays with a former leader until a request fails.
func (w *world) produce(ctx context.Context, t *topic, random *rand.Rand) {
	c, producer := w.newClient(), &history.Producer{Name: "the producer"}
	defer c.close()
	id, leader := kafka.ProducerID(random.Int32()), w.leader(t)
	for sequence := int32(0); w.pace(ctx, random); {
		b, ids := batch.NewBuilder(batch.Compression{}), make([]history.ID, 1+random.IntN(3))
		b.SetProducer(id, 0, sequence, false)
		for i := range ids {
			r := history.Record{Key: fmt.Sprint("key-", random.IntN(30)), Timestamp: time.Now()}
			if !t.compacted() || random.IntN(8) > 0 {
				r.Value = slices.Repeat([]byte{byte(random.Int())}, 1+random.IntN(400))
			}
			ids[i] = t.history.Sending(r, producer, nil)
			b.Add(r.Timestamp.UnixMilli(), []byte(r.Key), r.Value, batch.Header{Key: "id", Value: binary.BigEndian.AppendUint64(nil, uint64(ids[i]))})
		}
		records := b.AppendTo(nil, 0, -1)
		base, err := c.append(ctx, leader, t, records)
		for ; err != nil; base, err = c.append(ctx, leader, t, records) {
			if errors.Is(err, errcode.OutOfOrderSequenceNumber.Err()) {
				w.failf("%s: broker %d has forgotten acknowledged batches before sequence %d", t.name, leader, sequence)
			}
			if !clock.Sleep(ctx, retryPause) {
				return
			}
			leader = w.leader(t)
		}
		for i, id := range ids {
			t.history.Acknowledged(id, base+history.Offset(i))
		}
		sequence += int32(len(ids))
	}
}

// pace waits for the time of a producer's next batch, and returns false if ctx is done first. The load is light except just before a crash, which keeps the
// run cheap.
func (w *world) pace(ctx context.Context, random *rand.Rand) bool {
	burst := *w.burst.Load()
	select {
	case <-ctx.Done():
		return false
	case <-burst:
		return clock.Sleep(ctx, time.Duration(random.IntN(10_000))*time.Microsecond)
	case <-time.After(time.Duration(random.IntN(2000)) * time.Millisecond):
		return true
	}
}

func (c *client) append(ctx context.Context, to kafka.BrokerID, t *topic, records []byte) (history.Offset, error) {
	if to == kafka.NoLeader {
		return 0, errcode.LeaderNotAvailable.Err()
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(requestTimeout.Milliseconds()/2)
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}
	resp, err := send[*kmsg.ProduceResponse](ctx, c, to, req)
	if err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return history.Offset(p.BaseOffset), errcode.Code(p.ErrorCode).Err()
}

// consume reads a topic until ctx is done. It reads from followers too, and sometimes starts again from offset 0.
func (w *world) consume(ctx context.Context, t *topic, random *rand.Rand) {
	c := w.newClient()
	defer c.close()
	for position := history.Offset(0); clock.Sleep(ctx, time.Duration(random.IntN(2000))*time.Millisecond); {
		from := w.machines[random.IntN(len(w.machines))].id
		reader := fmt.Sprint("a consumer of broker ", from)
		if random.IntN(10) == 0 {
			position = 0
		}
		got, err := c.fetch(ctx, from, t, position)
		if err != nil {
			continue
		}
		for _, r := range got.Records {
			t.history.Skipped(reader, position, r.Offset, time.Now())
			t.history.Consumed(reader, r)
			position = r.Offset + 1
		}
		t.history.Skipped(reader, position, got.End, time.Now())
		position = max(position, got.End)
	}
}

// fetch reads from an offset, or from the replica's log start offset if that is higher. The result ends at the consumer's next position.
func (c *client) fetch(ctx context.Context, from kafka.BrokerID, t *topic, offset history.Offset) (history.Scan, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = int64(offset), 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := send[*kmsg.FetchResponse](ctx, c, from, req)
	if err != nil {
		return history.Scan{}, err
	} else if err := errcode.Code(resp.ErrorCode).Err(); err != nil {
		return history.Scan{}, err
	}
	got := resp.Topics[0].Partitions[0]
	if errcode.Code(got.ErrorCode) == errcode.OffsetOutOfRange {
		if start, err := c.logStart(ctx, from, t); err == nil && start > offset {
			return c.fetch(ctx, from, t, start)
		}
	}
	if err := errcode.Code(got.ErrorCode).Err(); err != nil {
		return history.Scan{}, err
	}
	scan := history.Scan{Start: offset, End: offset}
	for data := got.RecordBatches; len(data) > 0; {
		var v batch.View
		if v, data, err = batch.Next(data); err == nil {
			err = v.CheckCRC()
		}
		if err != nil {
			c.w.failf("%s: broker %d has served a corrupt batch after offset %d: %v", t.name, from, scan.End, err)
			return scan, err
		}
		scan.Records = append(scan.Records, slices.DeleteFunc(recordsOf(v), func(r history.Record) bool { return r.Offset < offset })...)
		scan.End = max(scan.End, history.Offset(v.EndOffset()))
	}
	return scan, nil
}

// debuggingReplica is the replica ID with which a follower too responds to ListOffsets.
const debuggingReplica = -2

func (c *client) logStart(ctx context.Context, of kafka.BrokerID, t *topic) (history.Offset, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -2 // earliest
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplica
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := send[*kmsg.ListOffsetsResponse](ctx, c, of, req)
	if err != nil {
		return 0, err
	}
	got := resp.Topics[0].Partitions[0]
	return history.Offset(got.Offset), errcode.Code(got.ErrorCode).Err()
}

func recordsOf(v batch.View) (records []history.Record) {
	for it := v.Records(); it.Next(); {
		r := it.Record()
		record := history.Record{
			Offset: history.Offset(it.Offset()), Key: string(r.Key), Value: r.Value, Timestamp: time.UnixMilli(v.BaseTimestamp() + r.TimestampDelta),
		}
		for _, id := range r.Headers() {
			record.ID = history.ID(binary.BigEndian.Uint64(id))
		}
		records = append(records, record)
	}
	return records
}

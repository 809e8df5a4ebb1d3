package mirroring_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/mirrors"
	"kvorum/admin/setaside"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

const topic = "orders"

// site is a cluster with the topic, which may become the destination of the mirror "m".
type site struct {
	*kvorumtest.Cluster
	t     *testing.T
	ctx   context.Context
	admin *admin.Cluster
}

// startSite creates the topic unless it is to have no partitions.
func startSite(t *testing.T, brokers, partitions int) *site {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	s := &site{Cluster: kvorumtest.StartCluster(t, brokers), t: t, ctx: ctx}
	var err error
	s.admin, err = admin.Connect(ctx, admin.Access{Brokers: []string{s.Bootstrap}, Timeout: 30 * time.Second})
	s.must(err)
	t.Cleanup(func() { s.admin.Close() })
	if partitions == 0 {
		return s
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: int32(partitions), ReplicationFactor: int16(brokers)}}
	resp, err := req.RequestWith(ctx, s.client())
	s.must(err)
	s.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Bootstrap), kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(10*time.Millisecond))...)
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) produce(c *kgo.Client, values ...string) {
	s.t.Helper()
	for _, v := range values {
		s.must(c.ProduceSync(s.ctx, kgo.StringRecord(v)).FirstErr())
	}
}

// openTransaction returns a producer that has written a value in a transaction.
func (s *site) openTransaction(value string) *kgo.Client {
	c := s.client(kgo.TransactionalID(value), kgo.TransactionTimeout(5*time.Minute))
	s.must(c.BeginTransaction())
	s.produce(c, value)
	return c
}

// expect reads committed records, which it describes as OFFSET=VALUE.
func (s *site) expect(want ...string) {
	s.t.Helper()
	c := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for len(got) < len(want) && s.ctx.Err() == nil {
		c.PollFetches(s.ctx).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d=%s", r.Offset, r.Value)) })
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("consumed %v, want %v", got, want)
	}
}

func (s *site) alter(c mirror.Change) {
	s.t.Helper()
	c.Mirror = "m"
	s.must(mirrors.Alter(s.ctx, s.admin, c))
}

// mirrorFrom makes the topic a mirror topic.
func (s *site) mirrorFrom(source string, partitions int, paused bool) {
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source}, Topics: topic}, Paused: paused})
	s.alter(mirror.Change{Action: mirror.Adopt, Sources: []mirror.SourceTopic{{Name: topic, Partitions: partitions}}})
}

// await waits until a partition has a state and a high watermark. kafka.NoOffset matches any.
func (s *site) await(id int, state mirror.State, highWatermark kafka.Offset) mirrors.Partition {
	s.t.Helper()
	var p mirrors.Partition
	for ; s.ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if m, err := mirrors.Get(s.ctx, s.admin, "m"); err == nil && len(m.TopicStatuses) > 0 {
			if p = m.TopicStatuses[0].Partitions[id]; p.State == state && (highWatermark == kafka.NoOffset || p.HighWatermark == highWatermark) {
				return p
			}
		}
	}
	s.t.Fatalf("partition %d is not %s at offset %d: %+v", id, state, highWatermark, p)
	return p
}

func TestInvalidBatchStopsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	corrupt, oversized, legacy, misplaced := batches(5), batches(5), batches(5), batches(5)
	corrupt[3] = bytes.Replace(corrupt[3], []byte("value"), []byte("VALUE"), 1)
	oversized[3] = nil
	legacy[3][16] = 1   // the magic byte
	misplaced[3][2] = 1 // the base offset, which the checksum does not cover
	source := startOldSource(t, topic, batches(5), corrupt, oversized, legacy, misplaced)
	s := startSite(t, 1, 5)
	s.mirrorFrom(source.listener.Addr().String(), 5, false)
	for i, want := range []string{"checksum", "exceeds the limit", "only message format v2", "beyond the source's high watermark"} {
		if p := s.await(i+1, mirror.StateInvalidBatch, 3); !strings.Contains(p.Error, want) {
			t.Errorf("partition %d stopped with %q, want %q", i+1, p.Error, want)
		}
	}
	source.replace(0, append(source.logs[0], batches(8)[5:]...))
	s.await(0, mirror.StateMirroring, 8)

	source.replace(2, append(oversized[:3:3], batches(5)[3:]...))
	s.alter(mirror.Change{Action: mirror.Resume})
	s.await(2, mirror.StateMirroring, 5)
	s.await(1, mirror.StateInvalidBatch, 3)
}

func TestFailoverAbortsTransactionsAndForgetsProducers(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 3, 1)
	source.produce(source.client(), "a", "b") // Each cluster's first producer has the same ID.
	source.openTransaction("open")
	s.mirrorFrom(source.Bootstrap, 1, false)
	if p := s.await(0, mirror.StateMirroring, 3); p.OpenTransactions != 1 || p.LagRecords != 0 {
		t.Errorf("status %+v, want one open transaction and no lag", p)
	}
	err := s.client(kgo.DisableIdempotentWrite()).ProduceSync(s.ctx, kgo.StringRecord("early")).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("producing to a mirror topic returned %v, want POLICY_VIOLATION", err)
	}

	s.must(source.Close())
	s.alter(mirror.Change{Action: mirror.Failover})
	stop := s.await(0, mirrors.StatePromoted, kafka.NoOffset).Stop
	if stop.EndOffset != 3 || stop.SourceEndOffset != 3 || len(stop.Aborted) != 1 || stop.Aborted[0].FirstOffset != 2 {
		t.Errorf("stop point %+v, want offset 3 and the transaction at offset 2", stop)
	}
	s.produce(s.client(), "c", "d")
	s.expect("0=a", "1=b", "4=c", "5=d")
}

func TestDivergedPartitionIsTruncatedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 3, 1)
	atSource := source.client()
	source.produce(atSource, "a", "b")
	s.mirrorFrom(source.Bootstrap, 1, false)
	s.await(0, mirror.StateMirroring, 2)
	s.alter(mirror.Change{Action: mirror.Failover})
	s.await(0, mirrors.StatePromoted, kafka.NoOffset)
	s.produce(s.client(), "only here", "also only here")
	source.produce(atSource, "c", "d", "e", "f")

	s.alter(mirror.Change{Action: mirror.Delete})
	s.mirrorFrom(source.Bootstrap, 1, false)
	s.await(0, mirror.StateDiverged, 4)
	s.Stop(3) // This replica misses the truncation.
	p := s.await(0, mirror.StateDiverged, 4)
	if *p.DivergedAt != 2 {
		t.Fatalf("diverged at offset %d, want 2", *p.DivergedAt)
	}
	s.expect("0=a", "1=b", "2=only here", "3=also only here")
	s.alter(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: topic, Offset: 2, LeaderEpoch: &p.LeaderEpoch}}})
	s.await(0, mirror.StateMirroring, 6)
	s.expect("0=a", "1=b", "2=c", "3=d", "4=e", "5=f")
	s.must(s.Start(s.ctx, 3))
	for aside, err := setaside.List(s.ctx, s.admin); err != nil || len(aside.Copies) != 3; aside, err = setaside.List(s.ctx, s.admin) {
		if time.Sleep(10 * time.Millisecond); s.ctx.Err() != nil {
			t.Fatalf("set aside: %+v, %v; want a copy on each of the 3 replicas", aside, err)
		}
	}
}

// A coordinator must finish its transactions although one of their topics has become read-only.
func TestMarkersForMirrorTopics(t *testing.T) {
	t.Parallel()
	for _, paused := range []bool{true, false} {
		t.Run(fmt.Sprint("paused=", paused), func(t *testing.T) {
			t.Parallel()
			s := startSite(t, 1, 1)
			producer := s.openTransaction("open")
			s.mirrorFrom(startSite(t, 1, 1).Bootstrap, 1, paused)
			s.must(producer.EndTransaction(s.ctx, kgo.TryCommit))
			// The next producer with this ID gets a producer ID only after the markers have been written.
			_, _, err := s.client(kgo.TransactionalID("open")).ProducerID(s.ctx)
			s.must(err)
			if paused { // the old source of a planned reversal
				s.expect("0=open")
			} else if p := s.await(0, mirror.StateDiverged, kafka.NoOffset); p.EndOffset != 1 {
				t.Errorf("the log ends at offset %d, want 1 and no marker", p.EndOffset)
			}
		})
	}
}

// A mirror starts wherever the source's log starts when the topic is created. Records that are deleted later are a gap, even in an empty partition.
func TestGapStopsThePartition(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 2), startSite(t, 1, 0)
	producer := source.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produceAndDelete := func(partition int32) {
		for range 3 {
			source.must(producer.ProduceSync(source.ctx, &kgo.Record{Partition: partition, Value: []byte("deleted")}).FirstErr())
		}
		var upTo kadm.Offsets
		upTo.AddOffset(topic, partition, 3, -1)
		_, err := kadm.NewClient(producer).DeleteRecords(source.ctx, upTo)
		source.must(err)
	}
	produceAndDelete(0)
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source.Bootstrap}, Topics: topic}})
	s.await(0, mirror.StateMirroring, 3)
	s.await(1, mirror.StateMirroring, 0)

	s.alter(mirror.Change{Action: mirror.Pause})
	s.await(1, mirror.StatePaused, 0)
	produceAndDelete(1)
	s.alter(mirror.Change{Action: mirror.Resume})
	if p := s.await(1, mirror.StateGap, 0); !strings.Contains(p.Error, "offsets 0 to 2") {
		t.Errorf("the partition stopped with %q, want the deleted offsets", p.Error)
	}
	s.alter(mirror.Change{Action: mirror.Resume, AcceptGaps: []mirror.PartitionOffset{{Topic: topic, Partition: 1}}})
	s.await(1, mirror.StateMirroring, 3)
	source.must(producer.ProduceSync(source.ctx, &kgo.Record{Partition: 1, Value: []byte("a")}).FirstErr())
	s.expect("3=a")
}

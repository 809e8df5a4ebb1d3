package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/core"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/clock"
	"kvorum/internal/testminio"
)

// expiringTopic has a retention of a few seconds, so that the faults also interrupt remote deletions.
const expiringTopic = "expiring"

// retainedTopics are the topics of the workloads. They keep all records.
var retainedTopics = []string{recordsTopic, ordersTopic, copiesTopic}

var tieredTopics = slices.Concat(retainedTopics, []string{expiringTopic})

// bucketFault is a state of the S3 service.
type bucketFault struct {
	fault testminio.Fault
	delay time.Duration
}

var bucketFaults = []bucketFault{
	{fault: testminio.Down}, {fault: testminio.Throttled}, {fault: testminio.Denied}, {fault: testminio.HungUploads}, {fault: testminio.LostResponses},
	{testminio.Healthy, 300 * time.Millisecond},
}

// tieredTestbed is the reference cluster on loopback addresses, with MinIO behind a proxy.
type tieredTestbed struct {
	*copiers
	shell  *cluster.Shell
	client *tiering.Client
	store  *tiering.Store
	proxy  *testminio.Proxy

	// awaitStall leaves the next hung uploads to the brokers' stall timeout, which is one minute. Other hung uploads are reset when their round ends.
	awaitStall     bool
	stopBackground func()
	replayed       map[history.Position]string // belongs to replay until stopBackground returns
}

// TestTieredFaults combines a fault of the S3 service with a fault of the nodes in each round, under the load of TestReferenceFaults. Producers must be
// served while the service fails. Every acknowledged record must be read back from remote storage, once and in order, and the bucket must hold exactly the
// segments of the catalog.
func TestTieredFaults(t *testing.T) {
	s := startTieredTestbed(t)
	nodeFaults := []func() (string, func()){s.killNode, s.pauseNode, s.moveLeaders, s.killNode, s.moveLeaders}
	rounds, offset := number(t, "KVORUM_ROUNDS", len(bucketFaults)), s.random.IntN(len(nodeFaults)*len(bucketFaults))
	s.awaitStall = rounds >= 20
	for round := range rounds { // The lengths of the lists are coprime, so all combinations occur.
		s.playRound(bucketFaults[(offset+round)%len(bucketFaults)], nodeFaults[(offset+round)%len(nodeFaults)])
	}
	s.finish()
	s.load.finish()
	s.stopBackground()
	s.awaitInSync()

	segments := s.awaitAllRemote()
	s.load.check(s.ctx, t)
	s.check()
	s.checkReplayed()
	s.shell.Must(s.ctx, "kvorum storage remote verify --checksums node-1/server.properties")
	for _, topic := range tieredTopics {
		s.shell.Must(s.ctx, "kvorum topic delete --purge "+topic)
	}
	for _, topic := range tieredTopics {
		s.client.AwaitSegments(s.store, topic, tiering.None)
	}
	_, _, records := s.load.history.Counts()
	t.Logf("%s%d records acknowledged in %d rounds, %d replayed during the faults; %d remote segments, no orphans",
		s.report(), records, rounds, len(s.replayed), segments)
}

func startTieredTestbed(t *testing.T) *tieredTestbed {
	t.Helper()
	store := tiering.StartMinIO(t)
	proxy, base := testminio.StartProxy(t, store.URL), newTestbed(t)
	d := cluster.FormatReference(base.ctx, t, cluster.Binary(t), nil)
	for _, n := range d.Nodes {
		n.AddProperties(t, store.Properties(tiering.Prompt, tiering.CatalogOn(numBrokers), map[string]string{
			tiering.EndpointProperty: proxy.URL, "rsm.config.chunk.size": "16384",
		}))
	}
	base.startDeployment(d)
	base.startLoad()
	s := &tieredTestbed{copiers: startCopiers(base), shell: d.Shell, store: store, proxy: proxy, replayed: map[history.Position]string{}}
	s.client = tiering.Connect(t, base.load.options()...)
	create(s.ctx, t, s.admin, partitions, numBrokers, map[string]*string{"retention.ms": new("4000")}, expiringTopic)
	for _, topic := range tieredTopics {
		s.client.SetConfigs(topic, map[string]string{"remote.storage.enable": "true", "segment.ms": "1500", "local.retention.ms": "1500"})
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var background sync.WaitGroup
	background.Go(func() { s.replay(ctx) })
	background.Go(func() { s.produceExpiring(ctx) })
	s.stopBackground = func() {
		cancel()
		background.Wait()
	}
	t.Cleanup(s.stopBackground)
	s.partition(recordsTopic, 0).AwaitOffset(tiering.EarliestLocal, "leave zero", func(start int64) bool { return start > 0 })
	return s
}

func (s *tieredTestbed) partition(topic string, index int32) tiering.Partition {
	return tiering.Partition{Client: s.client, Topic: topic, Index: index}
}

// playRound injects the node fault once a request has met the bucket fault. The round ends when the brokers have copied another segment, so that the next
// fault finds them working.
func (s *tieredTestbed) playRound(bucket bucketFault, choose func() (what string, do func())) {
	s.t.Helper()
	kind := string(bucket.fault)
	if bucket.delay > 0 {
		kind = "slow"
	}
	what, do := choose()
	s.inject(kind, what, func() {
		s.proxy.Set(bucket.fault, bucket.delay)
		defer s.proxy.Set(testminio.Healthy, 0)
		s.await("a request meets the fault", func(context.Context) error {
			if s.proxy.Affected() == 0 {
				return errors.New("the brokers send none")
			}
			return nil
		})
		time.Sleep(s.upTo(500 * time.Millisecond))
		do()
		ended := time.Now()
		s.await("a record is acknowledged while the bucket fails", func(context.Context) error {
			if written := s.load.written.Load(); !written.After(ended) {
				return fmt.Errorf("the last one was sent at %v", written)
			}
			return nil
		})
		if bucket.fault == testminio.HungUploads && s.awaitStall {
			s.awaitStall = false
		} else {
			s.proxy.ResetUploads()
		}
	})
	s.awaitInSync()
	s.awaitCopy()
}

// awaitCopy waits until the highest remote offset of any partition of recordsTopic rises.
func (s *tieredTestbed) awaitCopy() {
	s.t.Helper()
	seen := map[int32]int64{}
	s.await("a segment is copied", func(ctx context.Context) error {
		for index := range int32(partitions) {
			last, err := s.partition(recordsTopic, index).ListOffset(ctx, tiering.LatestTiered)
			if before, ok := seen[index]; err == nil && ok && last.Offset > before {
				return nil
			} else if err == nil {
				seen[index] = last.Offset
			}
		}
		return fmt.Errorf("the highest remote offsets remain %v", seen)
	})
}

func (s *tieredTestbed) killNode() (string, func()) {
	n := s.any()
	return "kill " + n.String(), func() {
		n.Kill()
		n.Start(s.t)
		n.WaitReady(s.ctx, s.t)
	}
}

func (s *tieredTestbed) pauseNode() (string, func()) {
	n, length := s.any(), s.upTo(s.longest())
	return "pause " + n.String(), func() {
		n.Pause()
		time.Sleep(length)
		n.Resume()
	}
}

// moveLeaders gives one partition of each topic another leader.
func (s *tieredTestbed) moveLeaders() (string, func()) {
	index := s.random.Int32N(partitions)
	return fmt.Sprint("move the leaders of partition ", index), func() {
		for _, topic := range tieredTopics {
			p := s.partition(topic, index)
			var leader int32
			s.await(p.String()+" is described", func(ctx context.Context) error {
				described, _, err := p.Describe(ctx)
				leader = max(0, described.Leader)
				return err
			})
			p.Reassign(leader%numBrokers+1, (leader+1)%numBrokers+1, (leader+2)%numBrokers+1)
		}
	}
}

func (s *tieredTestbed) produceExpiring(ctx context.Context) {
	producer := s.copiers.client(kgo.DefaultProduceTopic(expiringTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.AllowIdempotentProduceCancellation())
	defer producer.Close()
	for clock.Sleep(ctx, 100*time.Millisecond) {
		producer.ProduceSync(ctx, kgo.StringRecord("expiring"))
	}
}

// replay repeatedly reads recordsTopic from a random old offset. It must get consecutive offsets and no error that stops or resets a consumer.
func (s *tieredTestbed) replay(ctx context.Context) {
	random := rand.New(rand.NewPCG(uint64(number(s.t, "KVORUM_SEED", 1)), 6))
	for clock.Sleep(ctx, 200*time.Millisecond) {
		p := s.partition(recordsTopic, random.Int32N(partitions))
		local, err := p.ListOffset(ctx, tiering.EarliestLocal)
		if err != nil || local.Offset <= 0 {
			continue
		}
		if err := s.replayFrom(ctx, p, random.Int64N(local.Offset)); err != nil {
			s.t.Errorf("replay %s: %v", p, err)
			return
		}
	}
}

func (s *tieredTestbed) replayFrom(ctx context.Context, p tiering.Partition, next int64) error {
	consumer := p.Consumer(next)
	defer consumer.Close()
	for until := next + 200; next < until && ctx.Err() == nil; {
		fetches := consumer.PollRecords(ctx, 200)
		for _, failure := range fetches.Errors() {
			if protocol, ok := errors.AsType[*kerr.Error](failure.Err); ok && !protocol.Retriable {
				return fmt.Errorf("offset %d: %w", next, failure.Err)
			}
		}
		for r := range fetches.RecordsAll() {
			at := history.Position{Partition: r.Partition, Offset: r.Offset}
			if before, ok := s.replayed[at]; r.Offset != next || ok && before != string(r.Value) {
				return fmt.Errorf("got %q at offset %d, want offset %d; an earlier read got %q", r.Value, r.Offset, next, before)
			}
			s.replayed[at] = string(r.Value)
			next++
		}
	}
	return nil
}

// checkReplayed compares the records that replay got during the faults with the final log.
func (s *tieredTestbed) checkReplayed() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, recoveryTimeout)
	defer cancel()
	final := (&traffic{}).observe(ctx, s.t, s.addresses[0]).Records
	for at, value := range s.replayed {
		if final[at] != value {
			s.t.Fatalf("%+v held %q during the faults, and now holds %q", at, value, final[at])
		}
	}
}

// awaitAllRemote waits until no record is local, no copy is unfinished, and the bucket agrees with the catalog. It returns the number of segments.
func (s *tieredTestbed) awaitAllRemote() (segments int) {
	s.t.Helper()
	for _, topic := range retainedTopics {
		for index := range int32(partitions) {
			p := s.partition(topic, index)
			end := p.Offset(tiering.Latest)
			p.AwaitOffset(tiering.EarliestLocal, fmt.Sprint("reach the end offset ", end), func(start int64) bool { return start >= end })
			if start := p.Offset(tiering.Earliest); start != 0 {
				s.t.Errorf("the log start offset of %s has moved to %d", p, start)
			}
		}
		segments += len(s.client.AwaitSegments(s.store, topic, allFinished))
	}
	s.client.AwaitSegments(s.store, expiringTopic, tiering.None)
	return segments
}

func allFinished(segments []tiering.Segment) error {
	if i := slices.IndexFunc(segments, func(s tiering.Segment) bool { return s.State != core.CopyFinished }); i >= 0 {
		return fmt.Errorf("a segment of %v is unfinished: %+v", segments[i].Partition, segments[i].Segment)
	}
	return nil
}

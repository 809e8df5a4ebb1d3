package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/remote/core"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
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
	// multipart makes the round start a multipart upload, and directs the node fault at the uploader.
	multipart bool
}

var bucketFaults = []bucketFault{
	{fault: testminio.HungParts, multipart: true}, {fault: testminio.Down}, {fault: testminio.Throttled},
	{fault: testminio.Healthy, delay: 300 * time.Millisecond}, {fault: testminio.HungUploads}, {fault: testminio.Denied},
	{fault: testminio.LostResponses, multipart: true},
}

// nodeFault prepares a fault of a host. do returns when the fault has ended.
type nodeFault func(host int) (what string, do func())

// tieredTestbed is the reference cluster with MinIO behind a proxy. The proxy listens on the loopback interface of each host, so that a deposed leader
// still reaches the bucket during a network partition.
type tieredTestbed struct {
	*copiers
	client    *tiering.Client
	bulk      *tiering.Topic
	store     *tiering.Store
	proxy     *testminio.Proxy
	transport *http.Transport // for the test's own requests to MinIO

	// awaitStall holds the faults whose next hung uploads are left to the brokers' stall timeout, which is one minute. Other hung uploads are reset when
	// their round ends.
	awaitStall     map[testminio.Fault]bool
	stopBackground func()
	replayed       map[history.Position]string // belongs to replay until stopBackground returns
}

// TestTieredFaults combines a fault of the S3 service with a fault of the nodes in each round, under the load of TestReferenceFaults. Producers must be
// served while the service fails. Every acknowledged record must be read back from remote storage, once and in order, and the bucket must hold exactly the
// segments of the catalog and no incomplete multipart upload.
func TestTieredFaults(t *testing.T) {
	s := startTieredTestbed(t)
	nodeFaults := []nodeFault{s.killNode, s.cutLink, s.moveLeaders, s.isolateNode, s.pauseNode, s.killNode}
	// The batches of .ci/soak continue each other's sequence. The default seed starts by killing the broker whose multipart upload hangs.
	rounds, offset := number(t, "KVORUM_ROUNDS", len(bucketFaults)), number(t, "KVORUM_SEED", 1)-1
	s.awaitStall = map[testminio.Fault]bool{testminio.HungUploads: rounds >= 20, testminio.HungParts: rounds >= 20}
	for round := range rounds { // The lengths of the lists are coprime, so all combinations occur.
		s.playRound(bucketFaults[(offset+round)%len(bucketFaults)], nodeFaults[(offset+round)%len(nodeFaults)])
	}
	s.finish()
	s.load.finish()
	s.stopBackground()
	s.awaitInSync()

	segments := s.awaitAllRemote()
	s.awaitIncompleteUploads(false)
	s.bulk.Verify(0)
	s.load.check(s.ctx, t)
	s.check()
	s.checkReplayed()
	s.shell.Must(s.ctx, "kvorum storage remote verify --checksums node-1/server.properties")
	all := append([]string{bulkTopic}, tieredTopics...)
	for _, topic := range all {
		s.shell.Must(s.ctx, "kvorum topic delete --purge "+topic)
	}
	for _, topic := range all {
		s.client.AwaitSegments(s.store, topic, tiering.None)
	}
	_, _, records := s.load.history.Counts()
	t.Logf("%s%d records acknowledged in %d rounds, %d replayed during the faults; %d remote segments, %d multipart uploads, no orphans",
		s.report(), records, rounds, len(s.replayed), segments, len(s.proxy.MultipartKeys()))
}

func startTieredTestbed(t *testing.T) *tieredTestbed {
	t.Helper()
	store := tiering.StartMinIO(t)
	proxy, base := testminio.StartProxy(t, store.URL), newTestbed(t)
	d := cluster.FormatReference(base.ctx, t, cluster.Binary(t), base.createHosts(numBrokers, nil))
	for host, n := range d.Nodes {
		proxy.Serve(t, base.network.Listen(host, strings.TrimPrefix(proxy.URL, "http://")))
		n.AddProperties(t, store.Properties(tiering.Prompt, tiering.CatalogOn(numBrokers), map[string]string{
			tiering.EndpointProperty: proxy.URL, "rsm.config.chunk.size": "16384", "rsm.config.storage.s3.multipart.upload.part.size": fmt.Sprint(partBytes),
		}))
	}
	base.startDeployment(d)
	base.startLoad()
	s := &tieredTestbed{copiers: startCopiers(base), store: store, proxy: proxy, replayed: map[history.Position]string{}}
	s.client = tiering.Connect(t, base.load.bootstrap, base.load.options()...)
	s.transport = &http.Transport{}
	t.Cleanup(s.transport.CloseIdleConnections)
	s.bulk = s.client.CreateTopic(bulkTopic, map[string]string{"segment.bytes": fmt.Sprint(bulkSegmentBytes)}, 1, 2, 3)
	cluster.CreateTopic(s.ctx, t, s.admin, partitions, numBrokers, map[string]*string{"retention.ms": new("4000")}, expiringTopic)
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
func (s *tieredTestbed) playRound(bucket bucketFault, choose nodeFault) {
	s.t.Helper()
	kind := string(bucket.fault)
	if bucket.delay > 0 {
		kind = "slow"
	}
	host, requests := s.random.IntN(numBrokers), 1+s.random.IntN(3) // The number of requests varies the timing of the node fault.
	if bucket.multipart {
		host, requests = int(s.leader(s.bulk.Partition))-1, 1
	}
	what, do := choose(host)
	s.inject(kind, what, func() {
		s.proxy.Set(bucket.fault, bucket.delay)
		defer s.proxy.Set(testminio.Healthy, 0)
		if bucket.multipart {
			s.bulk.Produce(bulkSegmentRecords)
		}
		s.await("requests meet the fault", func(context.Context) error {
			if affected := s.proxy.Affected(); affected < requests {
				return fmt.Errorf("the brokers have sent %d of %d", affected, requests)
			}
			return nil
		})
		if bucket.fault == testminio.HungParts {
			s.awaitIncompleteUploads(true)
		}
		do()
		ended := time.Now()
		s.await("a record is acknowledged while the bucket fails", func(context.Context) error {
			if written := s.load.written.Load(); !written.After(ended) {
				return fmt.Errorf("the last one was sent at %v", written)
			}
			return nil
		})
		if s.awaitStall[bucket.fault] {
			s.awaitStall[bucket.fault] = false
		} else {
			s.proxy.ResetUploads()
		}
	})
	s.awaitInSync()
	s.awaitCopy()
	s.awaitBulkCopied()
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

func (s *tieredTestbed) killNode(host int) (string, func()) {
	n := s.nodes[host]
	return "kill " + n.String(), func() {
		n.Kill()
		cluster.StartReady(s.ctx, s.t, n)
	}
}

func (s *tieredTestbed) pauseNode(host int) (string, func()) {
	n, length := s.nodes[host], s.upTo(s.longest())
	return "pause " + n.String(), func() {
		n.Pause()
		time.Sleep(length)
		n.Resume()
	}
}

// cutLink drops the packets that a node sends to another node.
func (s *tieredTestbed) cutLink(host int) (string, func()) {
	to, length := (host+1+s.random.IntN(numBrokers-1))%numBrokers, s.upTo(s.longest())
	return fmt.Sprintf("cut from %s to %s", s.nodes[host], s.nodes[to]), func() {
		s.network.Cut(host, to)
		time.Sleep(length)
		s.network.Heal()
	}
}

// isolateNode cuts a node off from the other nodes and the clients until it is fenced.
func (s *tieredTestbed) isolateNode(host int) (string, func()) {
	return "isolate " + s.nodes[host].String(), func() {
		s.cutOff(host)
		s.await("the isolated broker is fenced", func(ctx context.Context) error {
			ids, err := peer.Brokers(ctx, s.addresses[(host+1)%numBrokers])
			if err == nil && slices.Contains(ids, int32(host+1)) {
				err = fmt.Errorf("the metadata lists the brokers %v", ids)
			}
			return err
		})
		s.network.Heal()
	}
}

// moveLeaders gives one partition of each topic another leader.
func (s *tieredTestbed) moveLeaders(int) (string, func()) {
	index, moved := s.random.Int32N(partitions), []tiering.Partition{s.bulk.Partition}
	for _, topic := range tieredTopics {
		moved = append(moved, s.partition(topic, index))
	}
	return fmt.Sprint("move the leaders of partition ", index), func() {
		for _, p := range moved {
			leader := s.leader(p)
			p.Reassign(leader%numBrokers+1, (leader+1)%numBrokers+1, (leader+2)%numBrokers+1)
		}
	}
}

func (s *tieredTestbed) leader(p tiering.Partition) (id int32) {
	s.t.Helper()
	s.await(p.String()+" has a leader", func(ctx context.Context) error {
		described, _, err := p.Describe(ctx)
		if id = described.Leader; err == nil && id < 0 {
			err = kerr.LeaderNotAvailable
		}
		return err
	})
	return id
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
	final := readRecords(ctx, s.t, s.addresses[0])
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
	segments += len(s.client.AwaitSegments(s.store, bulkTopic, allFinished))
	s.client.AwaitSegments(s.store, expiringTopic, tiering.None)
	return segments
}

func allFinished(segments []tiering.Segment) error {
	if i := slices.IndexFunc(segments, func(s tiering.Segment) bool { return s.State != core.CopyFinished }); i >= 0 {
		return fmt.Errorf("a segment of %v is unfinished: %+v", segments[i].Partition, segments[i].Segment)
	}
	return nil
}

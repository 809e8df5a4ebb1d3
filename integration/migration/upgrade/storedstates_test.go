//go:build processes

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

// The releases that have changed the on-disk formats. The first two have no version number.
const (
	firstRelease  = "9c5ee7c"
	secondRelease = "9e5e26f"
	v090          = "0.9.0"
	v0100         = "0.10.0"
)

// storedReleases lists the archives in testdata, oldest first.
var storedReleases = []string{firstRelease, secondRelease, v090, v0100}

// flushedTopic has flush.messages=1, so that it uses the write-ahead log.
const flushedTopic = "flushed"

// states lists what a stored cluster contains, in the order in which it is written and checked. The archives are never recorded again, so the write function of
// a state must not change. To cover a new format, add a state. A check also resolves any health finding that its state causes.
var states = []struct {
	since        string
	write, check func(*storedCluster)
}{
	{secondRelease, writeRecovery, checkRecovery},
	{v090, writeSetAside, checkSetAside},
	{secondRelease, writeAddedVoter, checkAddedVoter},
	{firstRelease, writeLog, checkLog},
	{firstRelease, writeDeletions, checkDeletions},
	{secondRelease, writeSecurity, checkSecurity},
	{secondRelease, writeTransactions, checkTransactions},
	{secondRelease, writeGroups, checkGroups},
	{secondRelease, writeRetained, checkRetained},
	{v090, writeMirror, checkMirror},
	{v090, writeControllerEntries, checkControllerEntries},
	{v090, writeTiered, checkTiered},
	{v0100, writeScrub, checkScrub},
	{firstRelease, writeFlushed, checkFlushed}, // This state is last, so that its records are still in the write-ahead log at the crash.
}

// writeRecovery loses and recovers the quorum. Since 0.10.0, that also puts a retention hold on the topic, without which its records would expire.
func writeRecovery(s *storedCluster) {
	s.create("recovered")
	s.produce("recovered", 0, 3)
	cluster.Kill(s.Controllers...)
	s.Must(s.ctx, "kvorum quorum recover execute --to new --brokers "+strings.Join(s.Bootstrap(), ","))
	for _, n := range s.Controllers {
		s.NoError(os.RemoveAll(n.DataDir()))
		s.run(n, "kvorum storage format -c server.properties --import ../new/1 --import ../new/2 --import ../new/3")
	}
	cluster.StartReady(s.ctx, s.t, s.Controllers...)
	s.succeed("kvorum cluster config set log.retention.bytes=-1") // It succeeds once a broker follows the new quorum.
	if s.since(v0100) {
		s.succeed("kvorum topic alter-config recovered --set retention.ms=1")
	}
}

func checkRecovery(s *storedCluster) {
	s.expect("recovered", 0, 3)
	if s.since(v0100) {
		s.Await(s.ctx, "kvorum topic retention-hold list -o json", `"quorum-recovery"`)
		s.succeed("kvorum topic retention-hold release recovered --yes")
		s.awaitRange("recovered", 3, 3)
	}
}

// writeSetAside elects a replica that lacks two committed records.
func writeSetAside(s *storedCluster) {
	ahead, behind := s.Brokers[0], s.Brokers[1]
	s.create("diverged")
	s.produce("diverged", 0, 1)
	behind.Stop(s.t)
	s.produce("diverged", 1, 3)
	ahead.Stop(s.t)
	cluster.StartReady(s.ctx, s.t, behind)
	s.succeed("kvorum partitions elect --unclean --topics diverged")
	s.produce("diverged", 1, 2)
	cluster.StartReady(s.ctx, s.t, ahead)
	s.Await(s.ctx, "kvorum partitions set-aside list", "diverged-0")
}

func checkSetAside(s *storedCluster) {
	s.expect("diverged", 0, 2)
	const id = `$(kvorum partitions set-aside list | awk '$3 == "diverged-0" { print $1 }')`
	s.Await(s.ctx, "kvorum partitions set-aside export "+id+" -f '<%o %v>'", "<1 diverged-1><2 diverged-2>")
	s.Must(s.ctx, "kvorum partitions set-aside delete --yes "+id)
}

// writeAddedVoter adds a combined node to the quorum, which raises the quorum to level 2.
func writeAddedVoter(s *storedCluster) {
	meta, err := nodedir.ReadMeta(s.Nodes[0].DataDir())
	s.NoError(err)
	s.add(combinedRole)
	added := s.Nodes[maxNodes-1]
	s.run(added, "kvorum storage format -c server.properties --no-initial-controllers --cluster-id="+meta.ClusterID)
	cluster.StartReady(s.ctx, s.t, added)
	s.succeed(fmt.Sprint("kvorum quorum add ", added.ID))
}

func checkAddedVoter(s *storedCluster) {
	s.Await(s.ctx, `kvorum quorum status | awk '$2 == "leader" || $2 == "follower" { printf "<%s>", $1 }'`, "<1><2><3><6>")
}

// writeLog gives a topic a closed segment, with its indexes and a producer snapshot, and a committed offset.
func writeLog(s *storedCluster) {
	s.create("orders")
	s.produce("orders", 0, 15)
	s.commit(group, "orders", committedOffset)
}

func checkLog(s *storedCluster) {
	records := s.expect("orders", 0, 15)
	if retry, next := s.produceAs(records[0], 14), s.produceAs(records[0], 15); retry != 14 || next != 15 {
		s.t.Errorf("the producer's retry has offset %d and its next batch offset %d, want 14 and 15", retry, next)
	}
	s.produce("orders", 16, 25)
	if all := s.expect("orders", 0, 25); all[16].ProducerID <= all[0].ProducerID {
		s.t.Errorf("a new producer has the ID %d, although %d was in use", all[16].ProducerID, all[0].ProducerID)
	}
	found, err := s.Admin().ListOffsetsAfterMilli(s.ctx, records[4].Timestamp.UnixMilli(), "orders")
	if got := found["orders"][0]; err != nil || got.Offset != 4 {
		s.t.Errorf("the timestamp of offset 4 leads to %+v, %v", got, err)
	}
	s.expectOffset(group, "orders", committedOffset)
	s.Await(s.ctx, "kvorum topic describe orders -o json", segmentBytes)
	cluster.SameBytes(s.ctx, s.t, cluster.DataDirs(s.Brokers[:2]...), "orders", 1)
}

// writeDeletions deletes records with DeleteRecords, by retention and by compaction.
func writeDeletions(s *storedCluster) {
	s.create("trimmed")
	s.create("expired", "retention.bytes=200000")
	s.create("compacted", "cleanup.policy=compact")
	for _, topic := range []string{"trimmed", "expired", "compacted"} {
		s.produce(topic, 0, 15)
	}
	s.Must(s.ctx, "kvorum topic trim trimmed --offset 3")
	s.awaitFirstSegmentBelow("expired", 0)
	s.awaitFirstSegmentBelow("compacted", 200_000)
}

func checkDeletions(s *storedCluster) {
	if s.since(v090) {
		s.expect("trimmed", 3, 15)
	} else {
		s.expect("trimmed", 0, 15) // These releases had not yet stored the log start offset when they crashed.
	}
	s.expect("expired", segmentRecords, 15)
	s.awaitRange("compacted", 0, 15)
	s.expectCommitted("compacted", offsetRange(segmentRecords-1, 15))
}

// transact writes a record in a transaction of a new producer, and leaves the transaction open.
func (s *storedCluster) transact(offset int64) *kgo.Client {
	s.t.Helper()
	producer := s.newProducer(kgo.TransactionalID("writer"), kgo.TransactionTimeout(15*time.Minute))
	s.NoError(producer.BeginTransaction())
	s.produceAt(producer, transactionsTopic, offset)
	return producer
}

// writeTransactions writes an aborted, a committed and an open transaction. Their markers have the odd offsets.
func writeTransactions(s *storedCluster) {
	s.create(transactionsTopic)
	s.NoError(s.transact(0).EndTransaction(s.ctx, kgo.TryAbort))
	s.NoError(s.transact(2).EndTransaction(s.ctx, kgo.TryCommit))
	s.transact(4)
}

func checkTransactions(s *storedCluster) {
	s.NoError(s.transact(6).EndTransaction(s.ctx, kgo.TryCommit)) // The open transaction is aborted now, unless it has timed out already.
	records := s.expectCommitted(transactionsTopic, []int64{2, 6})
	if before, after := records[0], records[1]; after.ProducerID != before.ProducerID || after.ProducerEpoch <= before.ProducerEpoch {
		s.t.Errorf("the transactional ID had producer %d in epoch %d, and now has %d in epoch %d", before.ProducerID, before.ProducerEpoch, after.ProducerID,
			after.ProducerEpoch)
	}
}

// writeGroups lets a share group and a group of the consumer protocol read three of five records.
func writeGroups(s *storedCluster) {
	s.create("jobs")
	s.produce("jobs", 0, 3)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "sharing",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(s.ctx, s.NewClient())
	s.NoError(err)
	s.NoError(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	consumer := s.NewClient(kgo.ConsumeTopics("jobs"), kgo.ConsumerGroup("consuming"), kgo.ServerSideBalancer(), kgo.DisableAutoCommit())
	s.NoError(consumer.CommitRecords(s.ctx, cluster.Consume(s.ctx, s.t, consumer, 3)...))
	consumer.Close()
	member := s.NewClient(kgo.ConsumeTopics("jobs"), kgo.ShareGroup("sharing"), kgo.FetchMaxWait(100*time.Millisecond))
	for _, r := range cluster.Consume(s.ctx, s.t, member, 3) {
		r.Ack(kgo.AckAccept)
	}
	s.NoError(member.FlushAcks(s.ctx))
	member.Close()
	s.produce("jobs", 3, 5)
}

func checkGroups(s *storedCluster) {
	s.expect("jobs", 0, 5)
	s.expectOffset("consuming", "jobs", 3)
	described, err := s.Admin().DescribeConsumerGroups(s.ctx, "consuming")
	s.NoError(errors.Join(err, described.Error())) // A group of the classic protocol is an error.
	s.expectFrom(s.NewClient(kgo.ConsumeTopics("jobs"), kgo.ShareGroup("sharing"), kgo.FetchMaxWait(100*time.Millisecond)), offsetRange(3, 5))
}

// writeRetained deletes a topic that has a committed offset.
func writeRetained(s *storedCluster) {
	s.create("retained")
	s.produce("retained", 0, 3)
	s.commit(group, "retained", 2)
	s.Must(s.ctx, "kvorum topic delete retained")
	s.Await(s.ctx, "kvorum topic deleted", "retained ")
}

func checkRetained(s *storedCluster) {
	s.succeed("kvorum topic restore retained")
	s.expect("retained", 0, 3)
	s.expectOffset(group, "retained", 2)
}

// writeMirror mirrors two topics, promotes one and pauses the other. The source is not stored.
func writeMirror(s *storedCluster) {
	source := newStoredCluster(s.t, s.binary, firstRelease) // The source needs none of the later configs.
	source.add(combinedRole)
	source.format()
	source.start()
	defer source.stop()
	s.succeed("kvorum mirror create old --replicas 2 --topics 'mirrored|promoted' --source " + source.Brokers[0].Client)
	for _, topic := range []string{"mirrored", "promoted"} {
		source.create(topic)
		source.produce(topic, 0, 3)
	}
	s.expect("mirrored", 0, 3)
	s.expect("promoted", 0, 3)
	s.Must(s.ctx, "kvorum mirror promote old --yes --topics promoted && kvorum mirror pause old")
}

func checkMirror(s *storedCluster) {
	if s.since(v0100) {
		if offset := s.produceAs(s.expect("promoted", 0, 3)[0], 0); offset != 3 {
			s.t.Errorf("a new producer with a mirrored producer's ID was acknowledged offset %d, want 3", offset)
		}
	} else {
		s.produce("promoted", 4, 5) // The promotion has appended an empty batch as a barrier.
		s.expectCommitted("promoted", []int64{0, 1, 2, 4})
	}
	s.expect("mirrored", 0, 3)
	if err := s.newProducer().ProduceSync(s.ctx, recordAt("mirrored", 3)).FirstErr(); err == nil {
		s.t.Error("the mirror topic has accepted a record")
	}
	s.Await(s.ctx, "kvorum mirror list", "paused")
	s.Must(s.ctx, "kvorum mirror failover old --yes")
}

// writeControllerEntries stores a guardrail and the state of the balancer.
func writeControllerEntries(s *storedCluster) {
	s.Must(s.ctx, "kvorum guardrail set protected --topics orders --protect-deletion --description 'orders must stay'")
	s.Must(s.ctx, "kvorum cluster balancer pause --reason 'planned work'")
	s.succeed("kvorum cluster maintenance start --broker 6")
}

func checkControllerEntries(s *storedCluster) {
	s.Await(s.ctx, "kvorum topic delete orders --yes", "orders must stay")
	s.Await(s.ctx, "kvorum cluster balancer status", "planned work")
	s.Await(s.ctx, "kvorum cluster balancer status", "maintenance of broker 6")
}

// writeTiered leaves the first segment of a topic only in the bucket, and waits for a backup that has all states before it.
func writeTiered(s *storedCluster) {
	s.create("tiered", "remote.storage.enable=true", "local.retention.bytes=1")
	s.produce("tiered", 0, 15)
	s.awaitFirstSegmentBelow("tiered", 0)
	s.Await(s.ctx, "kvorum cluster restore --dry-run --from "+s.bucketURL(s.prefix), "tiered")
}

func checkTiered(s *storedCluster) {
	s.expect("tiered", 0, 15)
	s.succeed("kvorum storage remote verify --checksums " + s.bucketURL(s.prefix))
}

func writeScrub(s *storedCluster) { s.succeed("kvorum cluster scrub") }

func checkScrub(s *storedCluster) {
	if cluster.Logged(s.t, "cannot read the scrub state", s.Brokers...) > 0 {
		s.t.Error("a broker has discarded its scrub state")
	}
}

func writeFlushed(s *storedCluster) {
	s.create(flushedTopic, "flush.messages=1")
	s.produce(flushedTopic, 0, 5)
}

func checkFlushed(s *storedCluster) { s.expect(flushedTopic, 0, 5) }

// succeed repeats a command line until it exits with status 0.
func (s *storedCluster) succeed(line string) {
	s.t.Helper()
	s.Eventually(line, func(ctx context.Context) error {
		_, err := s.Run(ctx, line)
		return err
	})
}

//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

// faults lists what the torture test does not inject or observe, each with the cutover that follows it. Each fault starts and ends with an idle source
// and with all nodes running.
var faults = []struct {
	name    string
	inject  func(*round)
	cutover cutover
}{
	{"the source hangs", (*round).suspendSource,
		cutover{failover: true, lagging: true, sourceDown: true, victim: allNodes, step: markerAppended, reverse: true}},
	{"the source throttles the mirror", (*round).throttle, cutover{victim: theCommand, step: metadataAppended, reverse: true}},
	{"an unclean leader has a shorter log", func(r *round) { r.electUncleanly(lostRecords-1, false) }, cutover{victim: oneNode, step: metadataAppended}},
	{"an unclean leader has a log of the same length", func(r *round) { r.electUncleanly(lostRecords, true) }, cutover{victim: nothing}},
	{"an unclean leader has a longer log", func(r *round) { r.electUncleanly(lostRecords+1, true) },
		cutover{failover: true, victim: theCommand, step: metadataAppended}},
	{"the source topic is recreated", (*round).recreateTopic, cutover{failover: true, victim: oneNode, step: metadataAppended}},
	{"retention overtakes the mirror", (*round).expireRecords, cutover{victim: nothing}},
	{"the credentials expire", (*round).expireCredentials, cutover{victim: allNodes, step: metadataAppended}},
}

// suspendSource leaves the connections open, so the only sign of the fault is a growing lag.
func (r *round) suspendSource() {
	const lagMs = 1000
	r.underLoad(func() {
		for _, b := range r.source.brokers {
			b.Pause()
			defer b.Resume()
		}
		r.awaitStatus(r.topic, "a growing lag", func(partitions []mirrors.Partition) bool { return partitions[0].LagMs > lagMs })
	})
	r.source.awaitReplicas()
}

func (r *round) throttle() {
	user := mirrorUser
	alter := func(op kadm.AlterClientQuotaOp) {
		op.Key = "consumer_byte_rate"
		r.source.Eventually("the quota of "+user, func(ctx context.Context) error {
			entry := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{op}}
			results, err := r.source.Admin().AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
			if err != nil {
				return err
			}
			return results[0].Err
		})
	}
	r.underLoad(func() {
		alter(kadm.AlterClientQuotaOp{Value: 50_000})
		producer := r.source.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		r.awaitStatus(r.topic, "throttling", func(partitions []mirrors.Partition) bool {
			for range 15 { // Together, the batches exceed the quota even on a slow machine. A single batch above the quota could never be fetched.
				r.source.produce(producer, &kgo.Record{Topic: r.topic, Value: make([]byte, 10_000)})
			}
			return slices.ContainsFunc(partitions, func(p mirrors.Partition) bool { return p.Throttled })
		})
		r.destination.awaitBeyond(r.topic, r.destination.ends(r.topic))
		alter(kadm.AlterClientQuotaOp{Remove: true})
	})
}

const lostRecords = 2

// electUncleanly makes the source lose mirrored records of partition 0, and writes other records at their offsets. A paused mirror sees only the
// rewritten log, and never the shorter one.
func (r *round) electUncleanly(rewritten int, paused bool) {
	const stale, current = 0, 1
	s := r.source
	s.setConfigs(r.topic, map[string]string{"min.insync.replicas": "1"})
	s.Eventually("the reassignment of partition 0", func(ctx context.Context) error {
		responses, err := s.Admin().AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{r.topic: {0: {s.ids[current], s.ids[stale]}}})
		d, describeErr := s.describe(ctx, r.topic)
		if replicas := d.Partitions[0].Replicas; len(replicas) != 2 {
			err = errors.Join(err, fmt.Errorf("the replicas are %v", replicas))
		}
		return errors.Join(err, describeErr, responses.Error())
	})
	write := func(n int) {
		producer := s.NewClient()
		for range n {
			s.produce(producer, newRecords(r.topic, 1)[0])
		}
	}
	divergence := s.ends(r.topic)[0].Offset
	s.brokers[stale].Kill()
	write(lostRecords)
	mirrored := r.awaitCaughtUp()
	if paused {
		r.pause()
	}
	s.brokers[current].Kill()
	s.start(s.brokers[stale])
	s.Eventually("an unclean election", func(ctx context.Context) error {
		_, err := s.Admin().ElectLeaders(ctx, kadm.ElectLiveReplica, kadm.TopicsSet{r.topic: {0: {}}})
		d, describeErr := s.describe(ctx, r.topic)
		if leader := d.Partitions[0].Leader; leader != s.ids[stale] {
			return errors.Join(fmt.Errorf("the leader is %d", leader), err, describeErr)
		}
		return nil
	})
	write(rewritten)
	s.recover()
	if paused {
		r.expect(0, "resume")
	}
	r.checkStopped(1, mirror.StateDiverged, mirrored)
	if at := r.awaitState(r.topic, 1, mirror.StateDiverged)[0].DivergedAt; at == nil || int64(*at) != divergence {
		r.t.Fatalf("the status does not report the divergence at offset %d", divergence)
	}
	r.expect(0, "resume", "--truncate", "--yes")
	r.awaitCaughtUp()
}

// recreateTopic gives the new topic longer logs than the old one had, so that the mirror's offsets are valid in it.
func (r *round) recreateTopic() {
	r.retained, r.sourceLost = r.awaitCaughtUp(), true
	r.group.awaitOffsets(r.destination)
	r.source.deleteTopic(r.topic)
	r.source.createTopic(r.topic, roundPartitions, nil)
	r.source.write(r.topic, 50)
	r.checkStopped(roundPartitions, mirror.StateSourceRecreated, r.retained)
}

func (r *round) pause() {
	r.expect(0, "pause")
	r.awaitState(r.topic, roundPartitions, mirror.StatePaused)
}

// expireRecords lets the source delete records of every partition while the mirror is paused. That includes the partition that is still empty.
func (r *round) expireRecords() {
	mirrored := r.awaitCaughtUp()
	r.pause()
	r.source.appendSentinels(r.topic, roundPartitions)
	r.source.write(r.topic, 5)
	r.source.setConfigs(r.topic, map[string]string{"retention.ms": "1"})
	r.source.awaitLogs(r.topic, make([]partitionLog, roundPartitions), checkIdentical)
	r.source.setConfigs(r.topic, map[string]string{"retention.ms": "-1"})
	r.source.awaitConfig(r.topic, "retention.ms", "-1")
	r.source.appendSentinels(r.topic, roundPartitions)
	r.expect(0, "resume")
	r.checkStopped(roundPartitions, mirror.StateGap, mirrored)
	r.expect(0, "resume", "--accept-gap", "--yes")
	r.destination.awaitLogs(r.topic, r.source.logs(r.topic), func(source, skipped partitionLog) error {
		return checkIdentical(source, skipped[max(0, len(skipped)-len(source)):])
	})
	for p, skipped := range r.destination.logs(r.topic) {
		n := mirrored[p].shared(skipped)
		r.retained[p] = skipped[:len(skipped)-1]
		// An empty batch may take the last offset of the gap.
		if added := r.retained[p][n:]; n != len(mirrored[p]) || len(added) > 1 || len(added) == 1 && added[0].NumRecords != 0 {
			r.t.Fatalf("partition %d has %s after %d of its %d earlier batches", p, skipped.from(n), n, len(mirrored[p]))
		}
	}
}

// expireCredentials changes the password at the source, which makes the mirror's next reauthentication fail.
func (r *round) expireCredentials() {
	r.underLoad(func() {
		r.source.credentials = r.source.issuePassword("the-next-password", r.source.trustedCA())
		r.awaitState(r.topic, loadedPartitions, mirror.StateRetrying)
		r.expect(0, "update", r.credentials())
	})
}

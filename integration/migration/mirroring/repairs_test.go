//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/mirrors"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/mirror"
)

const (
	keyedTopic  = "keyed"
	purgedTopic = "purged"
)

// repairs has two reference clusters, each with its mirror of the other. Each topic has a group with the same name.
type repairs struct {
	t              *testing.T
	east, west     *site
	toWest, toEast *link
	groups         map[string]*group
}

// TestRepairsReachEveryReplica runs the procedures that remove a mirror's records, and makes each replica the leader afterward.
func TestRepairsReachEveryReplica(t *testing.T) {
	testtier.Soak(t)
	start := func(name string) *site {
		s := startReference(t, name, map[string]string{"log.cleaner.backoff.ms": "100"})
		s.credentials = s.issuePassword(mirrorPassword, s.trustedCA())
		s.allowConsuming()
		s.allowDescribingConfigs()
		s.allow(kadm.NewACLs().Clusters().Operations(kadm.OpDescribe))
		return s
	}
	r := &repairs{t: t, east: start("east"), west: start("west"), groups: map[string]*group{}}
	r.toWest = &link{name: "dr", source: r.east, destination: r.west, createFlags: "--acls --replicas 3 --follow-log-start " + purgedTopic}
	r.toEast = &link{name: "dr", source: r.west, destination: r.east}
	r.toWest.logStatusOnFailure()
	r.toEast.logStatusOnFailure()
	for topic, policy := range map[string]string{keyedTopic: "compact", purgedTopic: "delete"} {
		r.east.createTopic(topic, loadedPartitions, map[string]string{"cleanup.policy": policy})
		for range 4 {
			r.east.write(topic, 2)
		}
		r.groups[topic] = newGroup(topic, topic)
		r.groups[topic].commitAt(r.east, 2)
	}
	r.east.put("deleted", "mirrored")
	r.east.put("displaced", "mirrored")
	r.toWest.create(keyedTopic + "|" + purgedTopic)
	for topic := range r.groups {
		r.west.awaitLogs(topic, r.east.logs(topic), checkIdentical)
	}
	r.followLogStart()
	r.recopySuspect()
	r.failBack()
	r.swapBack()
}

func (r *repairs) followLogStart() {
	retained := r.east.logs(purgedTopic)
	r.east.trim(purgedTopic, 4)
	r.toWest.awaitStatus(purgedTopic, "the group's offset as the log start offset", func(partitions []mirrors.Partition) bool {
		return !slices.ContainsFunc(partitions, func(p mirrors.Partition) bool { return p.StartOffset != 2 })
	})
	for p := range retained {
		retained[p] = slices.DeleteFunc(retained[p], func(b batch) bool { return b.endOffset() <= 2 })
	}
	r.west.checkReplicas(purgedTopic, retained)
	r.groups[purgedTopic].commitAt(r.east, 6)
	r.checkMirror(r.toWest, purgedTopic)
}

// recopySuspect lets the mirror miss a tombstone, and repairs the partition while its former leader is down.
func (r *repairs) recopySuspect() {
	r.toWest.expect(0, "pause")
	r.toWest.awaitState(keyedTopic, loadedPartitions, mirror.StatePaused)
	r.west.setConfigs(keyedTopic, map[string]string{"min.compaction.lag.ms": "1"}) // Otherwise the replicas would repair themselves.
	r.east.setConfigs(keyedTopic, map[string]string{"delete.retention.ms": "1"})
	r.east.produce(r.east.client, &kgo.Record{Topic: keyedTopic, Key: []byte("deleted")})
	r.east.compactAway("deleted=")
	r.west.leader(keyedTopic, 0).Kill()
	r.toWest.repeat("resume")
	r.toWest.awaitStatus(keyedTopic, "a suspect partition without lag", func(p []mirrors.Partition) bool {
		return p[0].State == mirror.StateSuspect && p[0].LagRecords == 0
	})
	r.toWest.expect(statusProblem, "verify", r.toWest.credentials(), "--topics", keyedTopic)
	r.east.setConfigs(keyedTopic, map[string]string{"delete.retention.ms": "86400000"})
	r.toWest.repeat("resume", "--recopy --yes")
	r.west.awaitLogs(keyedTopic, r.east.logs(keyedTopic), checkIdentical)
	r.west.recover()
	r.checkMirror(r.toWest, keyedTopic)
}

// failBack reverses one topic at a time, after the old source has lost records below the recovery points.
func (r *repairs) failBack() {
	r.toWest.expect(0, "failover", "--yes")
	r.east.put("displaced", "diverged")
	r.east.compactAway("displaced=mirrored")
	r.east.write(purgedTopic, 2)
	r.east.trim(purgedTopic, 10)
	for _, topic := range []string{keyedTopic, purgedTopic} {
		r.west.write(topic, 1)
		r.groups[topic].commitAt(r.west, 9)
		if out := r.toWest.reverseTopic(topic); !strings.Contains(out, "COPIED AGAIN") {
			r.t.Fatalf("%s is not copied again:\n%s", topic, out)
		}
		r.east.leader(topic, 0).Kill()
		r.east.recover()
		r.checkMirror(r.toEast, topic)
	}
}

// swapBack reverses each topic a second time.
func (r *repairs) swapBack() {
	for _, topic := range []string{keyedTopic, purgedTopic} {
		r.toEast.reverseTopic(topic)
		r.east.write(topic, 1)
		r.groups[topic].commitAt(r.east, 10)
		r.checkMirror(r.toWest, topic)
	}
}

// checkMirror checks all replicas of a topic, and that the mirror owns the topic's group. Only an owned group receives a new ACL.
func (r *repairs) checkMirror(l *link, topic string) {
	r.t.Helper()
	acl := fmt.Sprint("User:app", serials.Add(1))
	l.source.command("acl create --operation read --allow " + acl + " group:" + topic)
	l.destination.checkReplicas(topic, l.source.logs(topic))
	r.groups[topic].awaitOffsets(l.destination)
	l.destination.command("acl list group:" + topic + " | grep -w " + acl)
	l.repeat("status")
	l.repeat("verify", l.credentials(), "--topics", topic)
}

func (l *link) reverseTopic(topic string) string {
	l.destination.t.Helper()
	return l.expect(0, "reverse", "--yes --topics", topic, "--source-config", l.source.adminFile, "--reverse-config", l.destination.credentials)
}

// command repeats a kvorum command until it succeeds.
func (s *site) command(line string) {
	s.t.Helper()
	s.Eventually(line, func(ctx context.Context) error {
		_, err := s.shell.Run(ctx, "kvorum "+line)
		return err
	})
}

func (s *site) trim(topic string, offset int) {
	s.t.Helper()
	s.command(fmt.Sprintf("topic trim %s --offset %d --yes", topic, offset))
}

// put writes a record to partition 0 of keyedTopic.
func (s *site) put(key, value string) {
	s.t.Helper()
	s.produce(s.client, &kgo.Record{Topic: keyedTopic, Key: []byte(key), Value: []byte(value)})
}

// compactAway compacts keyedTopic until it has no record that starts with a text of the form KEY=VALUE.
func (s *site) compactAway(text string) {
	s.t.Helper()
	s.setConfigs(keyedTopic, map[string]string{"segment.ms": "20", "min.cleanable.dirty.ratio": "0"})
	s.Eventually("the compaction of "+text, func(ctx context.Context) error {
		s.put(fmt.Sprint("tick", serials.Add(1)), "1") // The keys are distinct, so that further compaction changes nothing.
		out, err := s.shell.Run(ctx, "kvorum topic consume "+keyedTopic+" -o :end -f '%k=%v;'")
		if strings.Contains(out, text) {
			return errors.New("the record remains")
		}
		return err
	})
	s.setConfigs(keyedTopic, map[string]string{"segment.ms": "604800000", "min.cleanable.dirty.ratio": "1"})
}

// checkReplicas makes each broker the leader of all partitions of a topic, and compares the batches that it serves.
func (s *site) checkReplicas(topic string, want []partitionLog) {
	s.t.Helper()
	s.awaitLogs(topic, want, checkIdentical)
	for i, leader := range s.ids {
		var assignments kadm.AlterPartitionAssignmentsReq
		var partitions kadm.TopicsSet
		for p := range int32(len(want)) {
			assignments.Assign(topic, p, slices.Concat(s.ids[i:], s.ids[:i]))
			partitions.Add(topic, p)
		}
		s.Eventually(fmt.Sprintf("broker %d to lead %s", leader, topic), func(ctx context.Context) error {
			_, assignErr := s.Admin().AlterPartitionAssignments(ctx, assignments)
			_, electErr := s.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, partitions)
			d, err := s.describe(ctx, topic)
			for _, p := range d.Partitions {
				if p.Leader != leader {
					err = fmt.Errorf("broker %d leads partition %d", p.Leader, p.Partition)
				}
			}
			return errors.Join(assignErr, electErr, err)
		})
		s.awaitLogs(topic, want, checkIdentical)
	}
}

//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

const (
	sharersGroup = "sharers"
	lettersTopic = "dlq.jobs"
	// deliveries is the delivery count limit in the unsecured clusters.
	deliveries = 3
	// defaultDeliveries is the default of group.share.delivery.count.limit.
	defaultDeliveries = 5
	// sharedLock is the record lock duration.
	sharedLock = 3 * time.Second
)

// shares is a share group whose members accept, release, reject and renew records, as described in ShareMembers.java.
type shares struct {
	*groups
	history *history.Shares
	begun   atomic.Bool // set when a Java member has started
}

// TestSharesSurviveFailovers kills, pauses and restarts the coordinator of a share group, which also leads some of its partitions and their state,
// while members join and leave. Each record must be accepted or dead-lettered, and must not be delivered again afterwards.
func TestSharesSurviveFailovers(t *testing.T) {
	testtier.Soak(t) // TestSharesChangeCoordinators runs for every change.
	peer.Require(t, peer.V44)
	c := startCombinedReference(t.Context(), t)
	s := startShares(t, groupNodes, c.clientConfig, defaultDeliveries)
	s.failOver(func() *cluster.Node { return s.coordinator(c.nodes, sharersGroup) }, s.progress)
	s.finish()
	s.check("failovers")
}

func shareProperties() map[string]string {
	p := groupProperties()
	maps.Copy(p, map[string]string{
		"group.share.min.record.lock.duration.ms": "1000", "group.share.record.lock.duration.ms": fmt.Sprint(sharedLock.Milliseconds()),
		"group.share.delivery.count.limit": fmt.Sprint(deliveries), "share.coordinator.state.topic.num.partitions": fmt.Sprint(coordinatorParts),
	})
	return p
}

// startShares creates the topics, configures the group, starts its members, and waits until they make progress.
func startShares(t *testing.T, replicas int, c clientConfig, deliveryLimit int) *shares {
	t.Helper()
	g, writing, working := newGroups(t, replicas, c, jobsTopic, lettersTopic)
	s := &shares{groups: g, history: history.NewShares(deliveryLimit)}
	s.enableDeadLetters()
	s.configure(kmsg.ConfigResourceTypeTopic, lettersTopic, "errors.deadletterqueue.group.enable", "true")
	s.configure(kmsg.ConfigResourceTypeGroupConfig, sharersGroup, "share.auto.offset.reset", "earliest")
	s.configure(kmsg.ConfigResourceTypeGroupConfig, sharersGroup, "errors.deadletterqueue.topic.name", lettersTopic)
	s.programs = append(s.programs, peer.Require(t, peer.V44).Follow(t, s.parseMemberOutput, filepath.Join("programs", "ShareMembers.java"),
		append([]string{strings.Join(c.bootstrap, ","), jobsTopic, sharersGroup, "2"}, c.java...)...))
	s.await("the Java members have started", func(context.Context) error { // The JVM starts slowly on a busy machine.
		if !s.begun.Load() {
			return errors.New("no output yet")
		}
		return nil
	})
	for member := range 2 {
		s.running.Go(func() { s.franz(working, member) })
	}
	s.writing.Go(func() { s.write(writing) })
	s.await("all members make progress", func(context.Context) error {
		if done := s.confirmed(); len(done) < 4 {
			return fmt.Errorf("confirmed acknowledgements by member: %v", done)
		}
		return nil
	})
	return s
}

// confirmed returns the number of confirmed acknowledgements of each member, summed over its sessions.
func (s *shares) confirmed() map[string]int {
	out := map[string]int{}
	_, by := s.history.Counts()
	for member, n := range by {
		name, _, _ := strings.Cut(member, "-")
		out[name] += n
	}
	return out
}

// enableDeadLetters upgrades share.version to 2, which enables dead-letter topics.
func (s *shares) enableDeadLetters() {
	s.t.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", MaxVersionLevel: 2, UpgradeType: 1}}
	s.await("share.version is 2", func(ctx context.Context) error {
		a, err := req.RequestWith(ctx, s.adminClient)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(a.ErrorCode)
	})
}

// configure sets a config of a topic or a group.
func (s *shares) configure(kind kmsg.ConfigResourceType, name, key, value string) {
	s.t.Helper()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, name
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}
	s.await(fmt.Sprintf("%s of %s is set", key, name), func(ctx context.Context) error {
		a, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).RequestWith(ctx, s.adminClient)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(a.Resources[0].ErrorCode)
	})
}

// write produces jobs, most of which members will accept. ShareMembers.java explains the letters. The pattern has an odd length, so that each
// partition gets every kind of job.
func (s *shares) write(ctx context.Context) {
	client := s.client(kgo.AllowIdempotentProduceCancellation(), kgo.DefaultProduceTopic(jobsTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	for ctx.Err() == nil {
		var records []*kgo.Record
		for _, letter := range "aaraaanaajaaraaxa" {
			records = append(records, kgo.StringRecord(string(letter)))
		}
		client.ProduceSync(ctx, records...) // A failed record may still be in the log, and is then consumed too.
		time.Sleep(2 * jobsPause)
	}
}

// parseMemberOutput records one output line of the Java members.
func (s *shares) parseMemberOutput(line string) {
	if line == "begun" {
		s.begun.Store(true)
		return
	}
	words := strings.Fields(line)
	if len(words) != 7 {
		s.t.Errorf("invalid member output %q", line)
		return
	}
	var numbers [7]int64
	for _, i := range []int{1, 2, 3, 5, 6} {
		n, err := strconv.ParseInt(words[i], 10, 64)
		if err != nil {
			s.t.Errorf("invalid member output %q", line)
			return
		}
		numbers[i] = n
	}
	d := history.Delivery{Member: words[0], At: history.Position{Partition: int32(numbers[1]), Offset: numbers[2]}, Count: int(numbers[3]),
		Ack: history.AckType(words[4]), Polled: time.UnixMicro(numbers[5])}
	if numbers[6] != 0 {
		d.Confirmed = time.UnixMicro(numbers[6])
	}
	s.history.Delivered(d)
}

// progress returns a condition that holds once the group has finished every record that existed when the condition was first checked.
func (s *shares) progress() func(context.Context) error {
	var ends kadm.ListedOffsets
	return func(ctx context.Context) (err error) {
		if ends == nil {
			if ends, err = s.endOffsets(ctx, jobsTopic); err != nil {
				return err
			}
		}
		group := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: sharersGroup}
		resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{group}}).RequestWith(ctx, s.adminClient)
		if err != nil {
			return err
		}
		at := map[int32]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{}
		for _, g := range resp.Groups {
			err = errors.Join(err, kerr.ErrorForCode(g.ErrorCode))
			for _, topic := range g.Topics {
				for _, p := range topic.Partitions {
					at[p.Partition] = p
					err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		}
		ends.Each(func(end kadm.ListedOffset) {
			// The stored start offset may not advance until the next state write. Until then, only the lag shows that the records are finished.
			if p, known := at[end.Partition]; !known || p.StartOffset < end.Offset && p.Lag != 0 {
				err = errors.Join(err, fmt.Errorf("start offset %d, end offset %d in partition %d, lag %d", p.StartOffset, end.Offset, end.Partition, p.Lag))
			}
		})
		return err
	}
}

// finish stops the producer, waits until all records are finished, and stops the members.
func (s *shares) finish() {
	s.t.Helper()
	s.stopProducing()
	s.writing.Wait()
	s.await("the share group has finished all records", s.progress())
	s.stopConsuming()
	for _, p := range s.programs {
		p.Stop()
	}
	s.running.Wait()
}

// check compares the delivery history with the end offsets and the dead-letter topic.
func (s *shares) check(what string) {
	s.t.Helper()
	ends := map[int32]int64{}
	s.await("the end offsets are listed", func(ctx context.Context) error {
		listed, err := s.admin.ListEndOffsets(ctx, jobsTopic)
		listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
		return errors.Join(err, listed.Error())
	})
	letters := s.letters()
	violations := s.history.Check(ends, letters)
	for _, v := range violations[:min(len(violations), 20)] {
		s.t.Error(v)
	}
	records := int64(0)
	for _, end := range ends {
		records += end
	}
	acks, _ := s.history.Counts()
	s.t.Logf("%s: %d records acknowledged, of which %d were dead-lettered; acknowledgements by type %v, confirmed by member %v; %d violations",
		what, records, len(letters), acks, s.confirmed(), len(violations))
}

// letters reads the dead-letter topic.
func (s *shares) letters() (out []history.DeadLetter) {
	s.t.Helper()
	client := s.client(kgo.ConsumeTopics(lettersTopic), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	left := int64(0)
	s.await("the end offsets of the dead-letter topic are listed", func(ctx context.Context) error {
		listed, err := s.admin.ListEndOffsets(ctx, lettersTopic)
		left = 0
		listed.Each(func(o kadm.ListedOffset) { left += o.Offset })
		return errors.Join(err, listed.Error())
	})
	s.await("all dead letters are read", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		for _, r := range client.PollFetches(ctx).Records() {
			out = append(out, s.letter(r))
		}
		if int64(len(out)) < left {
			return fmt.Errorf("%d of %d", len(out), left)
		}
		return nil
	})
	return out
}

func (s *shares) letter(r *kgo.Record) (l history.DeadLetter) {
	s.t.Helper()
	l.Written = r.Timestamp
	for _, h := range r.Headers {
		value := string(h.Value)
		n, err := strconv.ParseInt(value, 10, 64)
		switch strings.TrimPrefix(h.Key, "__dlq.errors.") {
		case "partition":
			l.At.Partition = int32(n)
		case "offset":
			l.At.Offset = n
		case "delivery.count":
			l.Count = int(n)
		case "message":
			l.Rejected, err = strings.Contains(value, "rejected"), nil
		default:
			err = nil
		}
		if err != nil {
			s.t.Errorf("invalid dead-letter header %s=%s", h.Key, value)
		}
	}
	return l
}

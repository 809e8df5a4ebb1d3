package robustness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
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
)

const (
	sharersGroup = "sharers"
	lettersTopic = "dlq.jobs"
	// deliveries is how often a record is given out.
	deliveries = 3
	// defaultDeliveries is the default of group.share.delivery.count.limit.
	defaultDeliveries = 5
	// sharedLock is how long a member has a record.
	sharedLock = 3 * time.Second
)

// shares are a share group whose members accept, release, reject and renew: see ShareMembers.java.
type shares struct {
	*groups
	history *history.Shares
	begun   atomic.Bool // by a member of Java's
}

// TestShares kills, pauses and restarts nodes, most often one that leads what a share group reads, its
// state or the group itself, under members that come and go: each record is accepted or becomes a dead
// letter, and none comes again after that. 30 s for one round.
func TestShares(t *testing.T) {
	peer.Require(t, peer.V44)
	runShareFaults(t, startCombined(t.Context(), t, shareProperties()), deliveries)
}

// TestReferenceShares is TestShares on the reference cluster.
func TestReferenceShares(t *testing.T) {
	peer.Require(t, peer.V44)
	runShareFaults(t, startCombinedReference(t.Context(), t), defaultDeliveries)
}

func runShareFaults(t *testing.T, c combined, deliveryLimit int) {
	s := startShares(t, groupNodes, c.clientConfig, deliveryLimit)
	rounds := groupRounds(t)
	kinds := map[string]int{}
	for round := range rounds {
		kind := s.fault(c.nodes, s.leader(c.nodes))
		kinds[kind]++
		s.await(fmt.Sprintf("the share group goes on after a %s, round %d", kind, round+1), s.progress())
	}
	s.finish()
	s.check(fmt.Sprintf("%d rounds %v", rounds, kinds))
}

func shareProperties() map[string]string {
	p := groupProperties()
	maps.Copy(p, map[string]string{
		"group.share.min.record.lock.duration.ms": "1000", "group.share.record.lock.duration.ms": fmt.Sprint(sharedLock.Milliseconds()),
		"group.share.delivery.count.limit": fmt.Sprint(deliveries), "share.coordinator.state.topic.num.partitions": fmt.Sprint(coordinatorParts),
	})
	return p
}

// startShares makes the topics and the group, starts its members, and waits until they work.
func startShares(t *testing.T, replicas int, c clientConfig, deliveryLimit int) *shares {
	t.Helper()
	g, writing, working := newGroups(t, replicas, c, jobsTopic, lettersTopic)
	s := &shares{groups: g, history: history.NewShares(deliveryLimit)}
	s.raise()
	s.configure(kmsg.ConfigResourceTypeTopic, lettersTopic, "errors.deadletterqueue.group.enable", "true")
	s.configure(kmsg.ConfigResourceTypeGroupConfig, sharersGroup, "share.auto.offset.reset", "earliest")
	s.configure(kmsg.ConfigResourceTypeGroupConfig, sharersGroup, "errors.deadletterqueue.topic.name", lettersTopic)
	s.programs = append(s.programs, peer.Require(t, peer.V44).Follow(t, s.heard, filepath.Join("programs", "ShareMembers.java"),
		append([]string{strings.Join(c.bootstrap, ","), jobsTopic, sharersGroup, "2"}, c.java...)...))
	s.await("Java has started", func(context.Context) error { // which takes long beside others' work
		if !s.begun.Load() {
			return errors.New("it says nothing")
		}
		return nil
	})
	for member := range 2 {
		s.running.Go(func() { s.franz(working, member) })
	}
	s.writing.Go(func() { s.write(writing) })
	s.await("all members work", func(context.Context) error {
		if done := s.confirmed(); len(done) < 4 {
			return fmt.Errorf("only %v do", done)
		}
		return nil
	})
	return s
}

// confirmed is how many answers of each member were taken, in all its lives.
func (s *shares) confirmed() map[string]int {
	out := map[string]int{}
	_, by := s.history.Counts()
	for member, n := range by {
		name, _, _ := strings.Cut(member, "-")
		out[name] += n
	}
	return out
}

// raise lets the cluster have dead letters.
func (s *shares) raise() {
	s.t.Helper()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", MaxVersionLevel: 2, UpgradeType: 1}}
	s.await("share.version is 2", func(ctx context.Context) error {
		a, err := req.RequestWith(ctx, s.asking)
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
		a, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}).RequestWith(ctx, s.asking)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(a.Resources[0].ErrorCode)
	})
}

// write writes jobs, most of which are to be accepted; ShareMembers.java has the letters. Their number is odd, so that each
// partition gets some of every kind.
func (s *shares) write(ctx context.Context) {
	client := s.client(kgo.AllowIdempotentProduceCancellation(), kgo.DefaultProduceTopic(jobsTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	for ctx.Err() == nil {
		var records []*kgo.Record
		for _, fate := range "aaraaanaajaaraaxa" {
			records = append(records, kgo.StringRecord(string(fate)))
		}
		client.ProduceSync(ctx, records...) // one that fails may be there, and is read then
		time.Sleep(2 * jobsPause)
	}
}

// heard takes what the Java members print.
func (s *shares) heard(line string) {
	if line == "begun" {
		s.begun.Store(true)
		return
	}
	words := strings.Fields(line)
	if len(words) != 7 {
		s.t.Errorf("a member says %q", line)
		return
	}
	var numbers [7]int64
	for _, i := range []int{1, 2, 3, 5, 6} {
		n, err := strconv.ParseInt(words[i], 10, 64)
		if err != nil {
			s.t.Errorf("a member says %q", line)
			return
		}
		numbers[i] = n
	}
	d := history.Delivery{Member: words[0], At: history.Position{Partition: int32(numbers[1]), Offset: numbers[2]}, Count: int(numbers[3]),
		Answer: history.Answer(words[4]), Polled: time.UnixMicro(numbers[5])}
	if numbers[6] != 0 {
		d.Confirmed = time.UnixMicro(numbers[6])
	}
	s.history.Delivered(d)
}

// leader is the node that leads a partition of the jobs, of the groups or of the shares' state.
func (s *shares) leader(nodes []*cluster.Node) (n *cluster.Node) {
	s.t.Helper()
	topic := []string{jobsTopic, "__consumer_offsets", "__share_group_state"}[s.random.IntN(3)]
	partition := int32(s.random.IntN(coordinatorParts))
	s.await("there is a leader of "+topic, func(ctx context.Context) error {
		topics, err := s.admin.ListTopics(ctx, topic)
		leader := topics[topic].Partitions[partition].Leader
		i := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.ID == leader })
		if err != nil || i < 0 {
			return errors.Join(err, fmt.Errorf("it is node %d", leader))
		}
		n = nodes[i]
		return nil
	})
	return n
}

// progress asks whether the group has finished everything that was there when it was asked first.
func (s *shares) progress() func(context.Context) error {
	var ends kadm.ListedOffsets
	return func(ctx context.Context) (err error) {
		if ends == nil {
			if ends, err = s.admin.ListEndOffsets(ctx, jobsTopic); err != nil || ends.Error() != nil {
				ends = nil
				return errors.Join(err, errors.New("where the topic ends is not known"))
			}
		}
		group := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: sharersGroup}
		resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{group}}).RequestWith(ctx, s.asking)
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
			// What is finished behind the start is known by the lag alone until something else is written.
			if p, known := at[end.Partition]; !known || p.StartOffset < end.Offset && p.Lag != 0 {
				err = errors.Join(err, fmt.Errorf("the group is at %d of %d in partition %d, %d behind", p.StartOffset, end.Offset, end.Partition, p.Lag))
			}
		})
		return err
	}
}

// finish ends what is written, waits until everything is finished, and ends the members.
func (s *shares) finish() {
	s.t.Helper()
	s.full()
	s.writing.Wait()
	s.await("the share group has finished everything", s.progress())
	s.done()
	for _, p := range s.programs {
		p.Stop()
	}
	s.running.Wait()
}

// check compares what the members did with what is there.
func (s *shares) check(what string) {
	s.t.Helper()
	ends := map[int32]int64{}
	s.await("the end is known", func(ctx context.Context) error {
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
	answers, _ := s.history.Counts()
	s.t.Logf("%s: %d records acknowledged, of which %d are dead letters; answers %v, confirmed ones by member %v; %d violations",
		what, records, len(letters), answers, s.confirmed(), len(violations))
}

// letters reads the dead-letter topic.
func (s *shares) letters() (out []history.DeadLetter) {
	s.t.Helper()
	client := s.client(kgo.ConsumeTopics(lettersTopic), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	left := int64(0)
	s.await("where the dead letters end is known", func(ctx context.Context) error {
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
			s.t.Errorf("a dead letter has the header %s=%s", h.Key, value)
		}
	}
	return l
}

package core

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/share"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// shareHarness is a harness with a fake share coordinator that completes its tasks on demand.
type shareHarness struct {
	*harness
	image *image.Image
	tasks []share.Initialize
}

func newShareHarness(t testing.TB) *shareHarness {
	s := &shareHarness{harness: newHarness(t), image: image.Empty()}
	s.config.Share.AssignmentMs = 0
	s.nowMs = 1_000_000
	return s
}

// topic creates a topic or adds partitions to it.
func (s *shareHarness) topic(name string, id kafka.TopicID, from, partitions int) {
	s.t.Helper()
	d, at := image.NewDelta(s.image), s.image.At().Offset+1
	var records []record.Record
	if from == 0 {
		records = append(records, &record.TopicRecord{Name: name, TopicID: id})
	}
	for n := from; n < partitions; n++ {
		p := record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = id, kafka.PartitionID(n), []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
		records = append(records, p)
	}
	for _, r := range records {
		if err := d.ReplayAt(at, r); err != nil {
			s.t.Fatal(err)
		}
	}
	s.image = d.Apply(image.Position{Offset: at})
	s.config.Topics = s.config.Topics.Next(d.Changes(s.image))
}

func (s *shareHarness) roundTrip(q kmsg.Request) kmsg.Response {
	s.t.Helper()
	_, out := s.request("golden", q)
	for _, task := range out.Tasks {
		if i, ok := task.(share.Initialize); ok {
			s.tasks = append(s.tasks, i)
		}
	}
	switch a := out.Replies[0].Response.(type) {
	case *share.Altered:
		s.tasks = append(s.tasks, a.Initialize)
		return a.AlterShareGroupOffsetsResponse
	case *share.Deleting:
		for _, p := range a.Partitions {
			a.Topics = append(a.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: p.Name, TopicID: p.ID})
		}
		s.step(GroupEvent{q.(*kmsg.DeleteShareGroupOffsetsRequest).GroupID, share.StateDeleted(a.Partitions)})
		return a.DeleteShareGroupOffsetsResponse
	default:
		return a.(kmsg.Response)
	}
}

// finishTasks completes the share coordinator's pending tasks.
func (s *shareHarness) finishTasks() {
	for _, task := range s.tasks {
		var done share.Initialized
		for _, from := range task.From {
			done = append(done, from.Part)
		}
		s.step(GroupEvent{task.Group, done})
	}
	s.tasks = nil
}

// normalize sorts every list in a response whose order is arbitrary in Apache Kafka.
func normalize(r kmsg.Response) kmsg.Response {
	switch r := r.(type) {
	case *kmsg.ShareGroupHeartbeatResponse:
		if r.Assignment != nil {
			slices.SortFunc(r.Assignment.TopicPartitions, func(a, b kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition) int {
				return bytes.Compare(a.TopicID[:], b.TopicID[:])
			})
		}
	case *kmsg.ShareGroupDescribeResponse:
		r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ShareGroupDescribeResponseGroup) bool { return g.GroupID == "" })
		slices.SortFunc(r.Groups, func(a, b kmsg.ShareGroupDescribeResponseGroup) int { return strings.Compare(a.GroupID, b.GroupID) })
		for _, g := range r.Groups {
			slices.SortFunc(g.Members, func(a, b kmsg.ShareGroupDescribeResponseGroupMember) int {
				return strings.Compare(a.MemberID, b.MemberID)
			})
			for _, m := range g.Members {
				slices.Sort(m.SubscribedTopicNames)
				slices.SortFunc(m.Assignment.TopicPartitions, func(a, b kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) int {
					return bytes.Compare(a.TopicID[:], b.TopicID[:])
				})
			}
		}
	case *kmsg.AlterShareGroupOffsetsResponse:
		slices.SortFunc(r.Topics, func(a, b kmsg.AlterShareGroupOffsetsResponseTopic) int { return strings.Compare(a.Topic, b.Topic) })
	case *kmsg.DeleteShareGroupOffsetsResponse:
		slices.SortFunc(r.Topics, func(a, b kmsg.DeleteShareGroupOffsetsResponseTopic) int {
			return strings.Compare(a.Topic, b.Topic)
		})
	}
	return r
}

// Recorded requests get the same responses as from Apache Kafka's coordinator.
func TestShareGroupResponsesMatchApacheKafka(t *testing.T) {
	f, err := os.Open("testdata/apache-4.4.0/share-requests.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	s, raised := newShareHarness(t), map[string]int32{}
	s.config.Share.Heartbeat.MinMs = s.config.Share.Heartbeat.MaxMs // Apache Kafka never shortens the heartbeat interval
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var name string
		var key, version int16
		var partitions int
		var request, respond []byte
		if lines.Text() == "rest" {
			s.finishTasks()
			continue
		}
		if n, _ := fmt.Sscanf(lines.Text(), "topic %s %x %d", &name, &request, &partitions); n == 3 {
			s.topic(name, kafka.TopicID(request), 0, partitions)
			continue
		}
		if _, err := fmt.Sscanf(lines.Text(), "%d %d %x %x", &key, &version, &request, &respond); err != nil {
			t.Fatal(err)
		}
		q := kmsg.RequestForKey(key)
		q.SetVersion(version)
		if err := q.ReadFrom(request); err != nil {
			t.Fatal(err)
		}
		theirs := q.ResponseKind()
		if err := theirs.ReadFrom(respond); err != nil {
			t.Fatal(err)
		}
		var ours kmsg.Response
		switch q := q.(type) {
		case *kmsg.DescribeShareGroupOffsetsRequest, *kmsg.ListGroupsRequest:
			continue // these requests are not for a single group
		case *kmsg.ShareGroupHeartbeatRequest:
			if len(q.MemberID) > 36 {
				continue // the handler rejects this request
			}
			if err := share.Check(q); err != nil {
				ours = share.ErrorResponse(err)
			} else {
				ours = s.roundTrip(q)
			}
		case *kmsg.DeleteGroupsRequest:
			for _, id := range q.Groups {
				s.roundTrip(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: id})
			}
			ours = s.roundTrip(q)
		case *kmsg.ShareGroupDescribeRequest:
			a := kmsg.NewPtrShareGroupDescribeResponse()
			for _, id := range slices.DeleteFunc(q.GroupIDs, func(id string) bool { return id == "" }) {
				g := s.state.DescribeShare(&s.config, id)
				if g.ErrorCode == 0 {
					g.GroupEpoch -= raised[id]
				}
				a.Groups = append(a.Groups, g)
			}
			ours = a
		case *kmsg.AlterShareGroupOffsetsRequest:
			if ours = s.roundTrip(q); len(s.tasks[len(s.tasks)-1].From) > 0 {
				raised[q.GroupID]++ // Apache Kafka's next release also bumps the epoch; see TestAlterShareOffsetsBumpsEpoch
			}
		default:
			ours = s.roundTrip(q)
		}
		ours.SetVersion(version)
		if a, b := normalize(ours).AppendTo(nil), normalize(theirs).AppendTo(nil); !bytes.Equal(a, b) {
			t.Errorf("%s %s:\ngot %s\nApache Kafka returned %s", kmsg.NameForKey(key), text(q), text(ours), text(theirs))
		}
	}
}

func text(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// The reason for a share group's rebalance describes the topic change.
func TestReasonsOfShareGroups(t *testing.T) {
	s := newShareHarness(t)
	id := kafka.TopicID{1}
	s.topic("orders", id, 0, 2)
	q := kmsg.NewPtrShareGroupHeartbeatRequest()
	q.GroupID, q.MemberID, q.SubscribedTopicNames = "g", "m", []string{"orders"}
	beat := func() {
		q.MemberEpoch, q.SubscribedTopicNames = s.roundTrip(q).(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch, nil
		s.finishTasks()
	}
	beat()
	beat()
	s.topic("orders", id, 2, 3)
	beat()
	if want := "topics changed: orders now has 3 partitions"; !strings.Contains(s.reasons("g"), want) {
		t.Errorf("got reasons\n%s\nwant them to contain %s", s.reasons("g"), want)
	}
}

// TestAlterShareOffsetsBumpsEpoch checks that each request uses a new epoch. A writer that read the state of one request then cannot overwrite the
// state of the next (KAFKA-20910).
func TestAlterShareOffsetsBumpsEpoch(t *testing.T) {
	s := newShareHarness(t)
	s.topic("orders", kafka.TopicID{1}, 0, 1)
	last := int32(0)
	for range 3 {
		s.roundTrip(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 5}},
		}}})
		if now := s.tasks[0].Epoch; now <= last {
			t.Errorf("got epoch %d, want more than %d", now, last)
		} else {
			last = now
		}
		s.finishTasks()
	}
}

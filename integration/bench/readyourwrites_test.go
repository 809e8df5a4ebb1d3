package bench

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/batch"
)

// TestReadYourWrites creates a topic through one Apache Kafka broker, immediately requests its metadata from another broker, and produces to its
// leader. It runs on kvorum's controllers with and without the wait for metadata propagation, and on Apache Kafka's controllers, which do not wait.
func TestReadYourWrites(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	const row = "UNKNOWN_TOPIC_OR_PARTITION immediately after CreateTopics with replication factor %d, Metadata + Produce"
	run := func(s side, row, wait string, allRounds bool) {
		t.Run(string(s)+"/wait="+wait, func(t *testing.T) {
			if !allRounds { // The other rows serve only for comparison.
				testtier.Manual(t, "KVORUM_BENCH")
			}
			o := cluster.Options{Size: 3}
			if s == kvorum {
				o.Properties = map[string]string{"kvorum.metadata.propagation.max.wait.ms": wait}
			}
			kit := requireApache(t)
			q := s.format(t, o)
			q.Start(t.Context(), t)
			var conns []*broker.Conn
			for _, n := range q.Brokers(t.Context(), t, kit.StartDriver(t), map[string]string{"auto.create.topics.enable": "false"}, kit, kit, kit) {
				conns = append(conns, dial(t, n.Listener))
			}
			limit := 2 * time.Minute
			if full && allRounds {
				limit = time.Hour // long enough for all rounds
			}
			for _, replicas := range []int16{1, 3} {
				r := readYourWrites(t, conns, replicas, limit)
				note(t, s, fmt.Sprintf(row, replicas), 0, fmt.Sprintf("%d + %d of %d", r.metadata, r.produce, len(r.creations)))
				t.Logf("retriable Produce errors from a leader that was not ready: %v", r.others)
				noteSpread(t, s, fmt.Sprintf("CreateTopics latency with replication factor %d, maximum propagation wait %s ms", replicas, wait),
					r.creations)
			}
		})
	}
	run(kvorum, row, "1000", true)
	run(kvorum, row+", without the wait", "0", false)
	run(apache, row, "none", false)
}

// readYourWritesResult is the result of creating topics and using them immediately.
type readYourWritesResult struct {
	metadata, produce int             // UNKNOWN_TOPIC_OR_PARTITION responses
	others            map[string]int  // other Produce errors
	creations         []time.Duration // CreateTopics latency of each round
}

// readYourWrites counts the Metadata and Produce responses in which a broker did not know a new topic yet. conns are the connections to brokers 11,
// 12 and 13. The run ends early after the time limit, but not before 50 rounds.
func readYourWrites(t *testing.T, conns []*broker.Conn, replicas int16, limit time.Duration) readYourWritesResult {
	t.Helper()
	out := readYourWritesResult{others: map[string]int{}}
	started := time.Now()
	for rounds := 0; rounds < sizes.rounds && (rounds < 50 || time.Since(started) < limit); rounds++ {
		topic := name()
		requested := time.Now()
		for {
			err := createReplicated(conns[rounds%3], topic, 1, replicas, requestTimeout)
			if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
				break
			}
			// A broker or the active controller can be briefly unavailable after a pause.
			if time.Since(requested) > 2*requestTimeout {
				t.Fatalf("create a topic: %v", err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		out.creations = append(out.creations, time.Since(requested))
		leader, code := lookupLeader(t, conns[(rounds+1)%3], topic)
		if code != 0 {
			out.metadata++
			leader = int32(11 + (rounds+1)%3) // fall back to the broker that received the Metadata request
		}
		switch code = produce(t, conns[leader-11], topic); code {
		case 0:
		case kerr.UnknownTopicOrPartition.Code:
			out.produce++
		default:
			out.others[kerr.TypedErrorForCode(code).Message]++
		}
	}
	return out
}

// metadata requests the metadata of a topic from a broker.
func metadata(t *testing.T, c *broker.Conn, name string) kmsg.MetadataResponseTopic {
	t.Helper()
	req, resp := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataResponse()
	req.Version, req.AllowAutoTopicCreation = 12, false
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	req.Topics = append(req.Topics, topic)
	if err := c.Call(req, resp, requestTimeout); err != nil {
		t.Fatal(err)
	}
	if len(resp.Topics) != 1 {
		t.Fatalf("the Metadata response has %d topics, want 1", len(resp.Topics))
	}
	return resp.Topics[0]
}

// lookupLeader returns the leader of a topic's only partition according to a broker, or an error code.
func lookupLeader(t *testing.T, c *broker.Conn, name string) (leader int32, code int16) {
	t.Helper()
	topic := metadata(t, c, name)
	if topic.ErrorCode != 0 {
		return -1, topic.ErrorCode
	}
	p := topic.Partitions[0]
	if p.Leader < 11 || p.Leader > 13 {
		return -1, kerr.UnknownTopicOrPartition.Code
	}
	return p.Leader, 0
}

// produce writes one record with acks=1, so that the result depends only on whether the leader knows the topic.
func produce(t *testing.T, c *broker.Conn, name string) (code int16) {
	t.Helper()
	req, resp := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
	req.Version, req.Acks, req.TimeoutMillis = 9, 1, int32(requestTimeout.Milliseconds())
	topic, part := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	topic.Topic, part.Records = name, batch.AppendData(nil, 0, kafka.LeaderEpoch(0), time.Now().UnixMilli(), [][]byte{[]byte("record")})
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	if err := c.Call(req, resp, requestTimeout); err != nil {
		t.Fatal(err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		t.Fatalf("the Produce response has %d topics, want one topic with one partition", len(resp.Topics))
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

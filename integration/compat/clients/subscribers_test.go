//go:build processes

package clients

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// subscription describes a group consumer that runs until the test ends, and collects its records. Without a valid committed offset, the consumer
// starts at the earliest offset.
type subscription struct {
	bootstrap, group string
	topics           []string

	mu      sync.Mutex
	records map[string][]string // "OFFSET VALUE" by topic
}

// addLine adds a line of the form "TOPIC OFFSET VALUE".
func (s *subscription) addLine(line string) {
	topic, record, _ := strings.Cut(line, " ")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[topic] = append(s.records[topic], record)
}

func (s *subscription) add(topic string, offset int64, value []byte) {
	s.addLine(fmt.Sprintf("%s %d %s", topic, offset, value))
}

func (s *subscription) received(topic string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.records[topic])
}

func (s *subscription) arguments(first ...string) []string {
	return slices.Concat(first, []string{s.bootstrap, s.group}, s.topics)
}

// subscribers maps each client's name to the function that starts its consumer.
var subscribers = map[string]func(*testing.T, *subscription){
	"franz-go":            inBackground(subscribeFranz),
	"kafka-go":            inBackground(subscribeSegment),
	"sarama":              inBackground(subscribeSarama),
	"kafka-python-2.0.2":  kafkaPython("kafka-python==2.0.2"),
	"kafka-python-3.0.12": kafkaPython("kafka-python==3.0.12"),
	"librdkafka": func(t *testing.T, s *subscription) {
		peer.Follow(t, s.addLine, peer.Python(t), s.arguments(program(t, "follow.py"), "librdkafka")...)
	},
	"kafkajs": func(t *testing.T, s *subscription) {
		peer.Follow(t, s.addLine, "env", s.arguments("NODE_PATH="+nodeModules(t), "node", program(t, "follow.js"))...)
	},
	"java": func(t *testing.T, s *subscription) {
		peer.Require(t, peer.V43).Follow(t, s.addLine, program(t, "Follow.java"), s.arguments()...)
	},
}

func kafkaPython(requirement string) func(*testing.T, *subscription) {
	return func(t *testing.T, s *subscription) {
		python := peer.Python(t)
		dir, err := peer.Installed(requirement, nil, func(dir string) error {
			return peer.Install(filepath.Join(filepath.Dir(python), "pip"), "install", "-q", "--target", dir, requirement, "six==1.16.0")
		})
		testtier.Needs(t, requirement, err)
		peer.Follow(t, s.addLine, python, s.arguments(program(t, "follow.py"), dir)...)
	}
}

func inBackground(consume func(context.Context, *subscription) error) func(*testing.T, *subscription) {
	return func(t *testing.T, s *subscription) {
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() {
			if err := consume(t.Context(), s); t.Context().Err() == nil {
				t.Errorf("%s has stopped: %v", s.group, err)
			}
		})
	}
}

func subscribeFranz(ctx context.Context, s *subscription) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap), kgo.ConsumerGroup(s.group), kgo.ConsumeTopics(s.topics...), kgo.FetchMaxWait(time.Second/2))
	if err != nil {
		return err
	}
	defer client.Close()
	for err == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { s.add(r.Topic, r.Offset, r.Value) })
		err = fetches.Err()
	}
	return err
}

func subscribeSegment(ctx context.Context, s *subscription) error {
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{s.bootstrap}, GroupID: s.group, GroupTopics: s.topics, MaxWait: time.Second})
	defer r.Close()
	for {
		m, err := r.FetchMessage(ctx)
		if err != nil {
			return err
		}
		if len(m.Key) > 0 { // Only a transaction marker has a key. Its value depends on the coordinator.
			m.Value = []byte("marker")
		}
		s.add(m.Topic, m.Offset, m.Value)
	}
}

func subscribeSarama(ctx context.Context, s *subscription) error {
	cfg := sarama.NewConfig()
	cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup([]string{s.bootstrap}, s.group, cfg)
	if err != nil {
		return err
	}
	defer group.Close()
	return group.Consume(ctx, s.topics, s)
}

func (*subscription) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*subscription) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (s *subscription) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		s.add(m.Topic, m.Offset, m.Value)
	}
	return nil
}

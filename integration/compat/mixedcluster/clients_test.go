//go:build processes

package mixedcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	segment "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
)

// scenarioRecords is the number of records that each client produces and consumes.
const scenarioRecords = 30

// createByFranz creates a topic with franz-go and prints the outcome.
func (s *scenario) createByFranz(topic string, partitions int32) {
	_, err := s.Admin().CreateTopic(s.ctx, partitions, 3, nil, topic)
	s.NoError(err)
	_, err = s.Admin().CreateTopic(s.ctx, partitions, 3, nil, topic)
	s.printf("franz-go creates %s: ok; again: %v", topic, err)
}

// deleteByFranz deletes a topic with franz-go.
func (s *scenario) deleteByFranz(topic string) {
	_, err := s.Admin().DeleteTopic(s.ctx, topic)
	s.NoError(err)
	s.printf("franz-go deletes %s: ok", topic)
}

// createBySegment creates a topic with kafka-go and prints the outcome.
func (s *scenario) createBySegment(topic string, partitions int) {
	client := &segment.Client{Addr: segment.TCP(s.bootstrap...), Timeout: scenarioTimeout}
	req := &segment.CreateTopicsRequest{Topics: []segment.TopicConfig{{Topic: topic, NumPartitions: partitions, ReplicationFactor: 3}}}
	resp, err := client.CreateTopics(s.ctx, req)
	s.NoError(err)
	s.NoError(resp.Errors[topic])
	resp, err = client.CreateTopics(s.ctx, req)
	s.NoError(err)
	s.printf("kafka-go creates %s: ok; again: %v", topic, errors.Is(resp.Errors[topic], segment.TopicAlreadyExists))
}

// stepClients has each client produce to its own topic and consume it in a group. The Java client also produces in a transaction.
func (s *scenario) stepClients() {
	s.java("produce", peer.Args{"topic": "java", "prefix": "plain", "count": scenarioRecords})
	s.java("produce", peer.Args{"topic": "java", "prefix": "transaction", "count": scenarioRecords,
		"properties": map[string]string{"transactional.id": "tx"}})
	var consumed struct{ Values []string }
	s.NoError(s.do("consume", peer.Args{
		"topic": "java", "group": "java-group", "count": 2 * scenarioRecords,
		"properties": map[string]string{"isolation.level": "read_committed"},
	}, &consumed))
	s.consumed("java", consumed.Values, append(named("plain"), named("transaction")...))
	s.toolSorted(peer.ConsumerGroups, "--describe", "--group", "java-group")
	s.franz()
	s.segment()
}

// named returns the values prefix-0, prefix-1 and so on.
func named(prefix string) []string {
	var out []string
	for i := range scenarioRecords {
		out = append(out, fmt.Sprintf("%s-%d", prefix, i))
	}
	return out
}

// consumed prints the number of consumed records, and fails the test if they differ from the produced records.
func (s *scenario) consumed(client string, got, want []string) {
	s.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.Errorf("%s produced\n%s\nbut consumed\n%s", client, strings.Join(want, " "), strings.Join(got, " "))
	}
	s.printf("%s wrote and read %d records in a group", client, len(got))
}

// franz produces idempotently and consumes in a group with franz-go.
func (s *scenario) franz() {
	ctx, cancel := context.WithTimeout(s.ctx, scenarioTimeout)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap...), kgo.DefaultProduceTopic("franz"))
	s.NoError(err)
	defer producer.Close()
	for _, value := range named("franz") {
		s.NoError(producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.bootstrap...), kgo.ConsumerGroup("franz-group"), kgo.ConsumeTopics("franz"))
	s.NoError(err)
	defer consumer.Close()
	var values []string
	for len(values) < scenarioRecords {
		fetches := consumer.PollFetches(ctx)
		s.NoError(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	s.NoError(consumer.CommitUncommittedOffsets(ctx))
	s.consumed("franz-go", values, named("franz"))
}

// segment produces and consumes in a group with kafka-go.
func (s *scenario) segment() {
	ctx, cancel := context.WithTimeout(s.ctx, scenarioTimeout)
	defer cancel()
	writer := &segment.Writer{Addr: segment.TCP(s.bootstrap...), Topic: "segment", RequiredAcks: segment.RequireAll,
		BatchTimeout: time.Millisecond}
	var messages []segment.Message
	for _, value := range named("segment") {
		messages = append(messages, segment.Message{Value: []byte(value)})
	}
	s.NoError(writer.WriteMessages(ctx, messages...))
	s.NoError(writer.Close())
	reader := segment.NewReader(segment.ReaderConfig{Brokers: s.bootstrap, Topic: "segment", GroupID: "segment-group",
		StartOffset: segment.FirstOffset, MaxWait: 100 * time.Millisecond})
	defer func(c io.Closer) { s.NoError(c.Close()) }(reader)
	var values []string
	for len(values) < scenarioRecords {
		m, err := reader.ReadMessage(ctx)
		s.NoError(err)
		values = append(values, string(m.Value))
	}
	s.consumed("kafka-go", values, named("segment"))
}
